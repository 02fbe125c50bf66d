//! Notices the times in which the node cannot store its workers' reports.
//!
//! A stall counts for all partitions, because a worker's batch waits for the slowest of them.

use crate::shared::meters::lock;
use std::sync::Mutex;
use std::time::Duration;

/// A commit stalls once it takes this long, and twice as long as recent ones.
const STALL_MIN: Duration = Duration::from_secs(2);

/// The node has answered the requests of a stall by its end, so their repeats come within this time.
const AFTERMATH: Duration = Duration::from_secs(10);

/// The commits in flight, and the last stall. All times are monotonic.
#[derive(Default)]
pub(crate) struct Stalls(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// For each commit in flight, the time from which it stalls.
    limits: Vec<Duration>,
    last: Option<Duration>,
}

/// Counts a commit as in flight while it lives.
pub(crate) struct InFlight<'s> {
    stalls: &'s Stalls,
    limit: Duration,
}

impl Stalls {
    /// Begins a commit on a store whose recent ones took `usual`.
    pub fn begin(&self, now: Duration, usual: Duration) -> InFlight<'_> {
        let limit = now + STALL_MIN.max(2 * usual);
        lock(&self.0).limits.push(limit);
        InFlight { stalls: self, limit }
    }

    /// Notes that the store has failed, or that the process has stood still.
    pub fn note(&self, now: Duration) {
        lock(&self.0).last = Some(now);
    }

    /// Returns the end of a recent stall, or `now` during one.
    pub fn recent(&self, now: Duration) -> Option<Duration> {
        let known = lock(&self.0);
        let is_stalled = known.limits.iter().any(|limit| *limit <= now);
        if is_stalled { Some(now) } else { known.last.filter(|last| now < *last + AFTERMATH) }
    }

    /// Returns true if no commit is in flight.
    pub fn is_idle(&self) -> bool {
        lock(&self.0).limits.is_empty()
    }
}

impl InFlight<'_> {
    pub fn end(self, now: Duration) {
        if now >= self.limit {
            self.stalls.note(now);
        }
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let limits = &mut lock(&self.stalls.0).limits;
        if let Some(index) = limits.iter().position(|limit| *limit == self.limit) {
            limits.swap_remove(index);
        }
    }
}
