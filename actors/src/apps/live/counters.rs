//! Counts the messages, calls and instances of one kind of live actors on this node.
//!
//! Every message changes some of these numbers. So each thread counts for itself, and a reader adds the counts up.

use crate::shared::meters::{CALL, Histogram};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use thread_local::ThreadLocal;

/// After a thread has checked the limit on messages, it may use this fraction of the remaining room before it checks
/// again. So each thread can exceed the limit by a thousandth at most.
const UNCHECKED_SHARE: u64 = 1024;

/// The counters of one kind.
#[derive(Default)]
pub(super) struct Counters {
    threads: ThreadLocal<ThreadCounts>,
    /// The messages whose method has returned, and whose reply is still being computed.
    pub late: AtomicU64,
    /// The pending tells that are in an outbox, or are being sent to the next owner. They do not count toward
    /// `messages_max`.
    pub outgoing: AtomicU64,
    /// The number of the next ask that an actor of this kind makes.
    pub asks: AtomicU64,
    /// Actors whose start hook has ended and whose stop hook has not.
    pub started: AtomicU64,
    /// The panics in this kind's methods and hooks.
    pub panics: AtomicU64,
    /// The number of always-running actors (`singleton.rs`) that have not yet tried to start.
    pub unstarted_singletons: AtomicU64,
}

/// A message is *pending* while it is queued, running or being forwarded. It may begin and end on different threads.
///
/// The alignment keeps the counts of two threads on separate cache lines.
#[derive(Default)]
#[repr(align(128))]
struct ThreadCounts {
    begun: OwnCount,
    ended: OwnCount,
    /// The value of `begun` at which this thread checks the limit again.
    check_at: AtomicU64,
    ok: OwnCount,
    failed: OwnCount,
    /// The calls that have taken no measurable time, and are not in `durations`.
    instant: OwnCount,
    durations: Mutex<Histogram>,
}

/// A count that only one thread raises, so it needs no atomic addition.
#[derive(Default)]
struct OwnCount(AtomicU64);

impl OwnCount {
    /// Adds one, and returns the earlier value.
    #[inline]
    fn raise(&self) -> u64 {
        let earlier = self.0.load(Ordering::Relaxed);
        self.0.store(earlier + 1, Ordering::Release);
        earlier
    }
}

/// The outcomes and durations of the methods that have returned. Late replies have their outcomes in `State::events`.
pub(super) struct Calls {
    pub ok: u64,
    pub failed: u64,
    pub durations: Histogram,
}

impl Counters {
    /// Counts a pending message. Returns false if that exceeds `max`, and counts it even then.
    #[inline]
    pub fn begin_message(&self, max: u64) -> bool {
        let local = self.threads.get_or_default();
        let earlier = local.begun.raise();
        earlier < local.check_at.load(Ordering::Relaxed) || self.check_limit(local, earlier, max)
    }

    fn check_limit(&self, local: &ThreadCounts, earlier: u64, max: u64) -> bool {
        // In this order, a pause between the two sums makes the result too low, and so refuses no message wrongly.
        let begun = self.sum(|counts| &counts.begun);
        let pending = begun.saturating_sub(self.sum(|counts| &counts.ended));

        let room = max.checked_sub(pending.saturating_sub(self.outgoing.load(Ordering::Relaxed)));
        local.check_at.store(earlier + room.unwrap_or(0) / UNCHECKED_SHARE, Ordering::Relaxed);
        room.is_some()
    }

    /// Counts a pending message that has another limit.
    pub fn begin_unlimited_message(&self) {
        self.threads.get_or_default().begun.raise();
    }

    #[inline]
    pub fn end_message(&self) {
        self.threads.get_or_default().ended.raise();
    }

    /// Returns the number of pending messages. It is zero only if there was a moment without any.
    pub fn pending(&self) -> u64 {
        // In this order, each message that is counted as ended is also counted as begun.
        let ended = self.sum(|counts| &counts.ended);
        self.sum(|counts| &counts.begun) - ended
    }

    fn sum(&self, count: fn(&ThreadCounts) -> &OwnCount) -> u64 {
        self.threads.iter().map(|counts| count(counts).0.load(Ordering::Acquire)).sum()
    }

    /// Records a method that has returned. `is_ok` is `None` if it replies late.
    #[inline]
    pub fn note_call(&self, is_ok: Option<bool>, duration: Duration) {
        let local = self.threads.get_or_default();
        if let Some(is_ok) = is_ok {
            if is_ok { &local.ok } else { &local.failed }.raise();
        }
        if duration.is_zero() {
            local.instant.raise();
        } else {
            local.durations.lock().observe(&CALL, duration.as_micros() as u64);
        }
    }

    pub fn calls(&self) -> Calls {
        let mut durations = Histogram::default();
        durations.buckets[0] = self.sum(|counts| &counts.instant);
        for counts in &self.threads {
            durations.merge(&counts.durations.lock());
        }
        Calls { ok: self.sum(|counts| &counts.ok), failed: self.sum(|counts| &counts.failed), durations }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_holds_across_threads_to_a_thousandth_for_each() {
        for (max, excess) in [(10, 0), (65_536, 64)] {
            let counters = Counters::default();
            let fill = || {
                while counters.begin_message(max) {}
                counters.end_message();
            };
            // This thread checks while there is much room, and then another uses all of it.
            assert!(counters.begin_message(max));
            std::thread::scope(|scope| drop(scope.spawn(fill)));
            assert_eq!(counters.pending(), max);

            fill();
            assert!((max..=max + excess).contains(&counters.pending()), "{}", counters.pending());
            (0..counters.pending()).for_each(|_| counters.end_message());
            assert_eq!(counters.pending(), 0);
        }
    }
}
