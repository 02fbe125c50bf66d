//! Detects *stalls*, the periods in which the node cannot store its workers' reports. A lease that becomes overdue in a
//! stall gets a grace period.
//!
//! Without that, a slow store would make healthy workers lose their leases, and their tasks would run twice.
//!
//! A stall counts for all partitions, because a worker's batch waits for the slowest of them.

use parking_lot::Mutex;
use std::ops::Range;
use std::time::Duration;

/// A commit stalls once it takes this long, and twice as long as recent ones.
const STALL_MIN: Duration = Duration::from_secs(2);

/// A stall counts as recent for this long. By its end the node has responded to the delayed requests, so the
/// workers' retries arrive within this time.
const AFTERMATH: Duration = Duration::from_secs(10);

/// The commits in flight, and the last stall. All times are monotonic.
#[derive(Default)]
pub(crate) struct Stalls(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// For each commit in flight, the time from its start until it stalls.
    commits: Vec<Range<Duration>>,
    /// The end of the last stall.
    last: Option<Duration>,
}

/// Counts a commit as in flight while it lives.
pub(crate) struct InFlight<'s> {
    stalls: &'s Stalls,
    expected: Range<Duration>,
}

impl Stalls {
    /// Starts tracking a commit. `usual` is the duration of recent commits.
    pub fn begin(&self, now: Duration, usual: Duration) -> InFlight<'_> {
        let expected = now..now + STALL_MIN.max(2 * usual);
        self.0.lock().commits.push(expected.clone());
        InFlight { stalls: self, expected }
    }

    /// Notes that the store has failed, or that the process has stood still.
    pub fn note(&self, now: Duration) {
        self.0.lock().last = Some(now);
    }

    /// Returns the end of a recent stall, or `now` during one.
    pub fn recent(&self, now: Duration) -> Option<Duration> {
        let known = self.0.lock();
        let is_stalled = known.commits.iter().any(|expected| expected.end <= now);
        if is_stalled { Some(now) } else { known.last.filter(|last| now < *last + AFTERMATH) }
    }

    /// Returns the end of the last stall, however long ago that was.
    pub fn last(&self) -> Option<Duration> {
        self.0.lock().last
    }

    /// Returns the start of the oldest commit in flight.
    pub fn oldest(&self) -> Option<Duration> {
        self.0.lock().commits.iter().map(|expected| expected.start).min()
    }
}

impl InFlight<'_> {
    /// Ends the commit, and records a stall if it took too long.
    pub fn end(self, now: Duration) {
        if now >= self.expected.end {
            self.stalls.note(now);
        }
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        let commits = &mut self.stalls.0.lock().commits;
        if let Some(index) = commits.iter().position(|expected| *expected == self.expected) {
            commits.swap_remove(index);
        }
    }
}
