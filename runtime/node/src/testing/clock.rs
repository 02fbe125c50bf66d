//! Provides a clock for tests that can jump ahead. Between jumps it either runs at the usual speed or stands still.

use leasehold_backend::{Clock, Sleep};
use leasehold_core::time::TimestampMs;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Wall time and monotonic time jump together, so the engine sees elapsed time rather than a clock adjustment. See
/// `docs/design/write-path.md#clocks`.
#[derive(Debug)]
pub(super) struct SkippingClock {
    start: TimestampMs,
    /// `None` if the clock is frozen between its jumps.
    started: Option<Instant>,
    skipped: watch::Sender<Duration>,
}

impl SkippingClock {
    /// Creates a clock that shows `start`. If `runs` is false, only jumps move it.
    pub fn new(start: TimestampMs, runs: bool) -> Self {
        Self { start, started: runs.then(Instant::now), skipped: watch::Sender::default() }
    }

    /// Jumps ahead, and wakes the sleeps that have become due.
    pub fn skip(&self, time: Duration) {
        self.skipped.send_modify(|skipped| *skipped += time);
    }
}

impl Clock for SkippingClock {
    fn skips(&self) -> bool {
        true
    }

    fn now(&self) -> TimestampMs {
        self.start.plus(self.monotonic().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.started.map_or(Duration::ZERO, |at| at.elapsed()) + *self.skipped.borrow()
    }

    fn sleep_until(&self, until: Duration) -> Sleep {
        let (started, mut skipped) = (self.started, self.skipped.subscribe());
        Box::pin(async move {
            loop {
                // `real` is the part of the deadline that jumps have not covered. A frozen clock never covers it by
                // itself, so the sleep then waits for the next jump.
                let real = until.saturating_sub(*skipped.borrow_and_update());
                let left = match started {
                    Some(at) => real.saturating_sub(at.elapsed()),
                    None if real.is_zero() => real,
                    None => Duration::MAX,
                };
                // Only a jump repeats the loop. The sleep ends when the real time is over or the clock is dropped.
                if left.is_zero() || !matches!(tokio::time::timeout(left, skipped.changed()).await, Ok(Ok(()))) {
                    return;
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_by_skipped_and_real_time_together() {
        let clock = SkippingClock::new(TimestampMs(5), true);
        let mut wait = clock.sleep(Duration::from_secs(60));
        clock.skip(Duration::from_secs(59));
        assert!(futures::poll!(&mut wait).is_pending());
        wait.await;
        assert_eq!((clock.now(), clock.started.unwrap().elapsed()), (TimestampMs(60_005), Duration::from_secs(1)));
    }
}
