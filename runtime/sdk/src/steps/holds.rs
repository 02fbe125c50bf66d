//! Tracks the reasons why a run must not park yet.
//!
//! A park drops the handler's future, and the next run starts from the first line. A *hold* delays that while the
//! handler awaits something that would be lost, or while the wait is too short to be worth a park.

use std::collections::BTreeMap;
use std::time::Duration;

/// A reason not to park. Times are those of the worker's monotonic clock.
#[derive(Clone, Copy)]
pub(super) enum Hold {
    /// The handler is inside `Steps::busy`.
    Busy,
    /// The run waits in memory until this time, because a short wait, such as a backoff, is cheaper than a park.
    Until(Duration),
    /// The handler awaits a step that an earlier run has dropped, perhaps because of `tokio::time::timeout`. The run
    /// may wait until this time, because the handler's own timer may be about to drop the step again.
    Timer(Duration),
}

/// The holds of a run.
#[derive(Default)]
pub(super) struct Holds {
    /// The current holds, by the number that `add` has returned.
    open: BTreeMap<u64, Hold>,
    last_number: u64,
}

impl Holds {
    /// Returns the number with which to release the hold.
    pub fn add(&mut self, hold: Hold) -> u64 {
        self.last_number += 1;
        self.open.insert(self.last_number, hold);
        self.last_number
    }

    pub fn release(&mut self, number: u64) {
        self.open.remove(&number);
    }

    pub fn all(&self) -> impl Iterator<Item = &Hold> {
        self.open.values()
    }

    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }
}
