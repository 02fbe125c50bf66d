//! Adaptive prefetch: sizes the prefetch from recently finished tasks, if the user has not configured one.
//!
//! Without a [prefetch](crate), the slots of short handlers would be idle during each claim. The engine prefetches only
//! tasks that are allowed to wait, and the fleet requeues them as soon as its handlers turn out to be slow.

use std::time::Duration;

/// The longest that a prefetched task waits for a slot. All waiting tasks are then requeued.
pub(crate) const WAIT_MAX_MS: u64 = 250;

/// The prefetch aims to keep every slot busy for this long.
const AHEAD: Duration = Duration::from_millis(50);

/// There is no prefetch above this mean handler time, because the latency of a claim then matters little.
const MEAN_MAX: Duration = Duration::from_millis(10);

/// The maximum number of tasks in an adaptive prefetch.
const TASKS_MAX: u32 = 1024;

/// The maximum total payload size of an adaptive prefetch.
pub const PREFETCH_BYTES_MAX: usize = 4 << 20;

/// The number of recent tasks that the moving averages cover.
const MEAN_OVER: u32 = 256;

/// The prefetch credits of a fleet. A credit is a request for one task, and these ask for more than the free slots.
///
/// The [`Intake`](crate::Intake), which claims tasks for the fleet, uses these credits last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Ahead {
    /// The number of prefetch credits, which may exceed the number of credits that the intake has left.
    pub count: u32,
    /// False while the intake must not use them. This flag is needed because granted credits cannot be revoked.
    pub is_wanted: bool,
}

/// The moving averages of a fleet's finished tasks.
#[derive(Default)]
pub(crate) struct AdaptivePrefetch {
    finished: u32,
    mean_time: Duration,
    mean_bytes: usize,
}

impl AdaptivePrefetch {
    /// Counts a task by its time in a slot and the size of its payload.
    pub fn add(&mut self, time: Duration, bytes: usize) {
        self.finished = self.finished.saturating_add(1);
        let over = self.finished.min(MEAN_OVER);
        self.mean_time = (self.mean_time * (over - 1) + time) / over;
        self.mean_bytes = (self.mean_bytes * (over as usize - 1) + bytes) / over as usize;
    }

    /// Returns the number of tasks to prefetch. A fleet with one slot gets none, because it must keep the lane's order.
    pub fn prefetch(&self, slots: u32) -> u32 {
        if slots == 1 || self.mean_time > MEAN_MAX {
            return 0;
        }

        let by_time = (AHEAD * slots).as_nanos() / self.mean_time.as_nanos().max(1);
        let by_size = PREFETCH_BYTES_MAX / self.mean_bytes.max(1);
        let fitting = u32::try_from(by_time.min(by_size as u128)).unwrap_or(u32::MAX);
        // Capping at the number of finished tasks makes the prefetch grow gradually, as the averages become
        // reliable.
        fitting.min(self.finished).min(TASKS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefetch_is_the_least_of_its_bounds() {
        let after = |tasks, micros, bytes, slots| {
            let mut adaptive_prefetch = AdaptivePrefetch::default();
            (0..tasks).for_each(|_| adaptive_prefetch.add(Duration::from_micros(micros), bytes));
            adaptive_prefetch.prefetch(slots)
        };
        assert_eq!(after(0, 0, 0, 16), 0);
        assert_eq!(after(7, 0, 0, 16), 7, "as many as have finished");
        assert_eq!(after(2000, 0, 1024, 16), 1024);
        assert_eq!(after(1000, 10_000, 1024, 16), 80, "50 ms of work");
        assert_eq!(after(1000, 10_001, 1024, 16), 0);
        assert_eq!(after(1000, 0, 1 << 20, 16), 4);
        assert_eq!(after(1000, 0, 0, 1), 0);
    }
}
