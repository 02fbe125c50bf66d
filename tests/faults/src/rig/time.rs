//! Reads and waits on the machine's clock, which the node processes run on.

use crate::Fallible;
use leasehold_backend::{Clock, SystemClock};
use leasehold_core::time::TimestampMs;
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

static CLOCK: LazyLock<SystemClock> = LazyLock::new(SystemClock::default);

/// The longest wait for anything. Nothing is measured by it.
const PATIENCE: Duration = Duration::from_secs(90);

const LOOK_EVERY: Duration = Duration::from_millis(100);

static SLOWDOWN: OnceLock<f64> = OnceLock::new();

/// Records by how much busy processes slow this run down.
pub(super) fn stretch_by(slowdown: f64) {
    SLOWDOWN.get_or_init(|| slowdown);
}

/// Returns a bound for work of the processor, multiplied by the slowdown of this run.
pub(crate) fn stretched(bound: Duration) -> Duration {
    SLOWDOWN.get().map_or(bound, |slowdown| bound.mul_f64(*slowdown))
}

/// Returns the monotonic time.
pub fn now() -> Duration {
    CLOCK.monotonic()
}

/// Returns the time of day.
pub fn wall() -> TimestampMs {
    CLOCK.now()
}

/// Returns the time that has passed since a reading of [`now`].
pub fn since(began: Duration) -> Duration {
    now().saturating_sub(began)
}

/// Lets time pass.
pub async fn pause(time: Duration) {
    // tidy: sleep because other processes run on real time and signal nothing
    CLOCK.sleep(time).await;
}

/// Bounds a loop that waits for something.
pub struct Patience {
    began: Duration,
    pause: Duration,
}

impl Default for Patience {
    fn default() -> Self {
        Self::every(LOOK_EVERY)
    }
}

impl Patience {
    /// Begins a wait with this pause between two looks.
    pub fn every(pause: Duration) -> Self {
        Self { began: now(), pause }
    }

    /// Pauses before the next look. Fails with the awaited thing once the time is over.
    pub async fn wait_for(&self, what: &str) -> Fallible {
        if since(self.began) > stretched(PATIENCE) {
            return Err(format!("waited {} s for {what}", since(self.began).as_secs()).into());
        }
        pause(self.pause).await;
        Ok(())
    }
}
