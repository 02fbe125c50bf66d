//! Keeps the time limits of one task and the time that its handler has used, in [steady time](crate::Host::steady_now).
//!
//! The engine times an attempt out at the first renewal after its limit. So the fleet can make up for time that a
//! handler has lost, in the prefetch or during an outage, by sending no renewal from just before the limit until that
//! much later. A handler with a timeout of 600 s that started 0.2 s after its claim is not timed out before 600.2 s.
//!
//! `polled_since` refers to `Future::poll`, and not to a worker's request for tasks.

use leasehold_contract::Task;
use leasehold_core::time::TimestampMs;
use std::time::Duration;

/// The time between two renewals of a handler that has passed its limit.
const OVERDUE_RENEWAL_MS: u64 = 500;

/// The time that a renewal may need to reach the engine.
const TRANSIT_MS: u64 = 1000;

/// The time for which a remote worker's poll waits for work. It is short, so that freed slots are offered soon.
///
/// The worker cannot tell when during this wait its task was claimed, so a claim may be this much older than it seems.
pub const POLL_WAIT_MS: u64 = 2000;

/// The time limits of a task. They count from its claim, so the worker's wall clock plays no part.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub claimed_at: TimestampMs,
    /// The end of the attempt timeout.
    pub timeout: Option<TimestampMs>,
    /// The longest delay before the start that a pause in the renewals can make up for without losing the lease.
    /// `None` unless the timeout allows prefetching.
    pub slack_ms: Option<u64>,
    /// The time that the poll took beyond its wait for work.
    pub response_ms: u64,
    /// The time at which the whole execution expires.
    pub deadline: Option<TimestampMs>,
    /// The latest time at which the execution may start. It is set only for the first start of an execution.
    pub start_by: Option<TimestampMs>,
}

impl Limits {
    /// Converts the limits of a claim that the engine made at `claim_date`, which was `claimed_at` in steady time.
    pub fn new(task: &Task, claim_date: TimestampMs, claimed_at: TimestampMs) -> Self {
        let terms = task.terms.as_ref();
        let makes_up_wait = terms.is_some_and(|terms| terms.timeout_allows_prefetch);
        let steady = |date: TimestampMs| TimestampMs(claimed_at.0.saturating_add(date.0.saturating_sub(claim_date.0)));
        Self {
            claimed_at,
            timeout: terms.and_then(|terms| terms.attempt_timeout_at).map(steady),
            // A lease is renewed after a third of its duration, so a pause of half its duration ends before it
            // expires.
            slack_ms: makes_up_wait.then_some((task.claimed.lease_ttl_ms / 2).saturating_sub(TRANSIT_MS)),
            response_ms: task.transit.as_millis() as u64,
            deadline: terms.and_then(|terms| terms.deadline_at).map(steady),
            start_by: terms.filter(|terms| terms.first_start).and_then(|terms| terms.start_by).map(steady),
        }
    }

    /// Returns the time by which the handler must have returned.
    pub fn end(&self) -> Option<TimestampMs> {
        self.timeout.into_iter().chain(self.deadline).min()
    }

    /// Returns the time from the claim to the earliest limit.
    pub fn shortest_ms(&self) -> Option<u64> {
        Some(self.end().into_iter().chain(self.start_by).min()?.since(self.claimed_at))
    }

    /// Returns true if a renewal may now trigger the attempt timeout.
    pub fn has_reached_timeout(&self, now: TimestampMs) -> bool {
        self.timeout.is_some_and(|at| now >= at)
    }

    /// Returns the time at which half of the timeout has passed.
    pub fn halfway(&self) -> Option<TimestampMs> {
        Some(self.claimed_at.plus(self.timeout?.since(self.claimed_at) / 2))
    }

    /// Returns the latest time at which the handler can start and still get its whole timeout, given `slack_ms`. After
    /// a very slow response to the poll, it is in the past.
    pub fn last_full_start(&self) -> Option<TimestampMs> {
        Some(self.claimed_at.plus(self.slack_ms?).minus(self.response_ms))
    }

    /// Returns true if the deadline or the start deadline has passed.
    pub fn forbids_start(&self, now: TimestampMs) -> bool {
        self.deadline.into_iter().chain(self.start_by).any(|at| now > at)
    }
}

/// The position of a task on the way to its handler.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It waits for a slot.
    #[default]
    Waiting,
    /// It has a slot, and waits for a thread of the application's runtime.
    Scheduled {
        at: TimestampMs,
        /// No other task of the fleet was waiting for a thread then.
        is_first: bool,
        /// The fleet has given it back before, for lack of time.
        was_returned: bool,
    },
    Started,
    /// It is being given back, and must never start.
    Withdrawn,
}

/// The progress of one task.
#[derive(Debug, Default)]
pub(crate) struct Timing {
    pub stage: Stage,
    /// The monotonic time at which the current poll of the handler began.
    pub polled_since: Option<Duration>,
    /// The time of the next renewal that asks the engine to enforce a limit.
    pub enforce_at: Option<TimestampMs>,
    /// The number of the handler's calls that are in flight.
    calls: u32,
    /// The time since which at least one call has been in flight.
    calling_since: Option<TimestampMs>,
    /// The time that the task waited before its start, plus the time that its handler spent in finished engine calls.
    waited_ms: u64,
    /// The time by which the pause in the renewals begins earlier, because the claim may be older than it seems.
    early_ms: u64,
    /// The time that the handler has lost, by which its timeout is postponed.
    pub retries: Retries,
}

impl Timing {
    /// Records the handler's start, and how much of its wait will be made up for.
    pub fn start(&mut self, limits: &Limits, now: TimestampMs) {
        self.stage = Stage::Started;
        self.waited_ms = now.since(limits.claimed_at);
        if let Some(slack_ms) = limits.slack_ms {
            // The wait before the start counts as lost time. Whatever slack remains covers the uncertain age of the
            // claim, which may have been made at any time during the poll.
            self.retries.counted_ms = self.waited_ms.min(slack_ms);
            self.early_ms = (limits.response_ms + POLL_WAIT_MS).min(slack_ms - self.retries.counted_ms);
        }

        // The two clocks may round to different milliseconds.
        self.enforce_at = limits.end().map(|end| end.plus(1));
    }

    /// Returns true if a renewal must enforce a limit now, and then schedules the next one.
    pub fn take_enforcement(&mut self, now: TimestampMs) -> bool {
        let is_due = self.enforce_at.is_some_and(|at| now >= at);
        if is_due {
            self.enforce_at = Some(now.plus(OVERDUE_RENEWAL_MS));
        }
        is_due
    }

    /// Records that the handler starts to wait for a call. Overlapping calls count as one wait.
    pub fn begin_call(&mut self, now: TimestampMs) {
        self.calls += 1;
        self.calling_since.get_or_insert(now);
    }

    pub fn end_call(&mut self, now: TimestampMs) {
        self.calls -= 1;
        if self.calls == 0 {
            self.waited_ms += self.calling_since.take().map_or(0, |since| now.since(since));
        }
    }

    pub const fn is_calling(&self) -> bool {
        self.calls > 0
    }

    /// Returns true if a renewal could now time out a handler that is within its limit.
    pub fn must_skip_renewal(&self, limits: &Limits, has_returned: bool, now: TimestampMs) -> bool {
        // A renewal that reaches the engine before the limit is always safe.
        let Some(timeout) = limits.timeout.filter(|at| now.plus(TRANSIT_MS + self.early_ms) >= *at) else {
            return false;
        };
        let lost_ms = self.retries.lost_ms(now);
        // A handler that has returned in time must not be timed out while it reports. One that still runs is
        // protected until it has had its lost time back.
        has_returned || (lost_ms + self.early_ms > 0 && now < timeout.plus(lost_ms))
    }

    /// Returns true if the handler's own work has taken longer than its timeout.
    ///
    /// Waiting for the engine does not count, or an outage would time out a healthy handler. This does not extend the
    /// timeout in normal operation: unless the handler has lost time, a renewal still enforces the plain limit.
    pub fn has_overrun(&self, limits: &Limits, now: TimestampMs) -> bool {
        limits.timeout.is_some_and(|at| self.calling_since.unwrap_or(now) > at.plus(self.waited_ms))
    }
}

/// Counts the time that a handler loses in a prefetch, and in calls that must be retried. Overlapping waits count once.
#[derive(Debug, Default)]
pub(crate) struct Retries {
    /// The number of waits in progress.
    open: u32,
    /// The time up to which `counted_ms` is complete.
    counted_until: Option<TimestampMs>,
    counted_ms: u64,
}

impl Retries {
    /// Notes that a call, first sent at this time, has failed and will be retried.
    pub fn begin(&mut self, sent: TimestampMs) {
        if self.open == 0 {
            self.counted_until = self.counted_until.max(Some(sent));
        }
        self.open += 1;
    }

    /// Notes that a retried call has ended.
    pub fn end(&mut self, now: TimestampMs) {
        self.counted_ms = self.lost_ms(now);
        self.counted_until = Some(now);
        self.open -= 1;
    }

    /// Returns the lost time so far, including a wait that is still in progress.
    fn lost_ms(&self, now: TimestampMs) -> u64 {
        self.counted_ms + self.counted_until.filter(|_| self.open > 0).map_or(0, |since| now.since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::{Limits, TimestampMs, Timing};

    fn prefetched(response_ms: u64) -> Limits {
        Limits {
            claimed_at: TimestampMs(0),
            timeout: Some(TimestampMs(600_000)),
            slack_ms: Some(14_000),
            response_ms,
            deadline: None,
            start_by: None,
        }
    }

    #[test]
    fn renewals_pause_for_a_slow_response_and_a_wait_but_at_most_for_half_of_the_lease() {
        for (response_ms, start, from, until) in [
            (0, 0, 597_000, 600_000),
            (3000, 200, 594_000, 600_200),
            (120_000, 200, 585_200, 600_200),
            (3000, 60_000, 599_000, 614_000),
        ] {
            let limits = prefetched(response_ms);
            let mut timing = Timing::default();
            timing.start(&limits, TimestampMs(start));
            let is_skipped = |ms| timing.must_skip_renewal(&limits, false, TimestampMs(ms));
            assert_eq!([from - 1, from, until - 1, until].map(is_skipped), [false, true, true, false], "{from}");
        }
    }

    #[test]
    fn a_slow_response_leaves_less_time_to_start() {
        assert_eq!(prefetched(3000).last_full_start(), Some(TimestampMs(11_000)));
    }

    #[test]
    fn renewals_pause_at_the_limit_for_as_long_as_calls_were_retried() {
        let timeout = Some(TimestampMs(10_000));
        let limits = Limits {
            claimed_at: TimestampMs(0),
            timeout,
            slack_ms: None,
            response_ms: 0,
            deadline: None,
            start_by: None,
        };
        let skipped = |timing: &Timing, has_returned| -> Vec<i64> {
            (7..16)
                .filter(|second| timing.must_skip_renewal(&limits, has_returned, TimestampMs(second * 1000)))
                .collect()
        };
        let mut timing = Timing::default();
        assert!(skipped(&timing, false).is_empty());
        assert_eq!(skipped(&timing, true), [9, 10, 11, 12, 13, 14, 15]);

        timing.retries.begin(TimestampMs(1000));
        timing.retries.begin(TimestampMs(2000));
        timing.retries.end(TimestampMs(3000));
        assert_eq!(skipped(&timing, false), [9, 10, 11, 12, 13, 14, 15]);
        timing.retries.end(TimestampMs(4000));
        assert_eq!(skipped(&timing, false), [9, 10, 11, 12]);
    }
}
