//! Estimates how long a call to the store takes, so that timeouts and waits can adapt to a slow or distant store.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The duration of the slowest recent call. A slower call raises it at once, and each quicker call lowers it by up to a
/// quarter.
#[derive(Default)]
pub(crate) struct Pace {
    ms: AtomicU64,
}

impl Pace {
    /// Records a successful call. A concurrent update may be lost, which is harmless for an estimate.
    pub fn note(&self, took: Duration) {
        let faded = self.ms.load(Ordering::Relaxed) * 3 / 4;
        self.ms.store(faded.max(took.as_millis() as u64), Ordering::Relaxed);
    }

    /// Returns the current estimate.
    pub fn call_time(&self) -> Duration {
        Duration::from_millis(self.ms.load(Ordering::Relaxed))
    }
}
