//! Uses tokio's paused time as the clock, so that thousands of timers cost little and no driver has to move it.

use crate::sim::world::START;
use leasehold_backend::{Clock, Sleep};
use leasehold_core::time::TimestampMs;
use std::time::Duration;
use tokio::time::Instant;

/// A clock that jumps to the next timer once all tasks wait. It holds the moment of its start.
pub struct PausedClock(pub Instant);

impl Clock for PausedClock {
    fn now(&self) -> TimestampMs {
        START.plus(self.monotonic().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep_until(&self, until: Duration) -> Sleep {
        Box::pin(tokio::time::sleep_until(self.0 + until))
    }
}

/// Waits in paused time.
pub async fn pause(length: Duration) {
    tokio::time::sleep_until(Instant::now() + length).await;
}
