//! Sizes the prefetch of a fleet that was given none, by the tasks that it has finished.
//!
//! Short handlers would otherwise take turns with the store. The engine fills these credits only with tasks that may
//! wait, and those go back as soon as the handlers turn out to be slow.

use std::time::Duration;

/// The longest that a task waits for a slot. The whole queue then goes back.
pub(crate) const WAIT_MAX_MS: u64 = 250;

/// The work that the prefetch holds.
const AHEAD: Duration = Duration::from_millis(50);

/// Longer handlers gain too little, beside the time of a claim.
const MEAN_MAX: Duration = Duration::from_millis(10);

const TASKS_MAX: u32 = 512;

/// The most bytes of payloads in an earned prefetch.
#[doc(hidden)]
pub const PREFETCH_BYTES_MAX: usize = 4 << 20;

/// The number of recent tasks over which the means move.
const MEAN_OVER: u32 = 256;

/// The credits of a fleet for which it has no slot. They are the last that its intake spends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Ahead {
    /// Their number, which may exceed the credits that are left.
    pub count: u32,
    /// False while they must rest. Credits cannot be taken back.
    pub is_wanted: bool,
}

/// The recent tasks of a fleet.
#[derive(Default)]
pub(crate) struct Earned {
    finished: u32,
    mean_time: Duration,
    mean_bytes: usize,
}

impl Earned {
    /// Counts a task by its time in a slot and the size of its payload.
    pub fn add(&mut self, time: Duration, bytes: usize) {
        self.finished = self.finished.saturating_add(1);
        let over = self.finished.min(MEAN_OVER);
        self.mean_time = (self.mean_time * (over - 1) + time) / over;
        self.mean_bytes = (self.mean_bytes * (over as usize - 1) + bytes) / over as usize;
    }

    /// Returns the prefetch for so many slots. A single slot gets none, because it promises the order of the lane.
    pub fn prefetch(&self, slots: u32) -> u32 {
        if slots == 1 || self.mean_time > MEAN_MAX {
            return 0;
        }
        let by_time = (AHEAD * slots).as_nanos() / self.mean_time.as_nanos().max(1);
        let by_size = PREFETCH_BYTES_MAX / self.mean_bytes.max(1);
        let fitting = u32::try_from(by_time.min(by_size as u128)).unwrap_or(u32::MAX);
        fitting.min(self.finished).min(TASKS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefetch_is_the_least_of_its_bounds() {
        let after = |tasks, micros, bytes, slots| {
            let mut earned = Earned::default();
            (0..tasks).for_each(|_| earned.add(Duration::from_micros(micros), bytes));
            earned.prefetch(slots)
        };
        assert_eq!(after(0, 0, 0, 16), 0);
        assert_eq!(after(7, 0, 0, 16), 7, "as many as have finished");
        assert_eq!(after(1000, 0, 1024, 16), 512);
        assert_eq!(after(1000, 10_000, 1024, 16), 80, "50 ms of work");
        assert_eq!(after(1000, 10_001, 1024, 16), 0);
        assert_eq!(after(1000, 0, 1 << 20, 16), 4);
        assert_eq!(after(1000, 0, 0, 1), 0);
    }
}
