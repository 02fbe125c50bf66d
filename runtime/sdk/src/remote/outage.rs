//! Logs an outage of the server once when it begins and once when it ends.
//!
//! A worker retries many calls during an outage, and a line for each would flood the log.

use parking_lot::Mutex;
use std::fmt::Display;
use std::time::Duration;

/// The time without a failure after which an outage is over. It is longer than the pause between retries, so a
/// server that fails only some calls has one outage.
const QUIET: Duration = Duration::from_secs(3);

/// The monotonic times of the first and the last failure.
struct Outage {
    first: Duration,
    last: Duration,
}

/// The current outage, if there is one.
#[derive(Default)]
pub(super) struct OutageLog(Mutex<Option<Outage>>);

impl OutageLog {
    /// Returns true during an outage.
    pub fn is_open(&self) -> bool {
        self.0.lock().is_some()
    }

    /// Notes a failed call. Only the first failure of an outage is logged as a warning.
    pub fn failed(&self, now: Duration, error: &dyn Display) {
        let mut current = self.0.lock();
        if let Some(outage) = &mut *current {
            outage.last = now;
            tracing::debug!(%error, "the server is still unavailable");
        } else {
            *current = Some(Outage { first: now, last: now });
            tracing::warn!(%error, "the server is unavailable; the worker keeps retrying");
        }
    }

    /// Notes a successful call, which ends the outage if no call has failed for [`QUIET`].
    pub fn succeeded(&self, now: Duration) {
        if let Some(outage) = self.0.lock().take_if(|outage| now >= outage.last + QUIET) {
            let outage_ms = outage.last.saturating_sub(outage.first).as_millis() as u64;
            tracing::info!(outage_ms, "the server is available again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successes_between_failures_do_not_end_an_outage() {
        let log = OutageLog::default();
        for second in [0, 2, 4] {
            log.failed(Duration::from_secs(second), &"refused");
            log.succeeded(Duration::from_secs(second + 1));
            assert!(log.is_open());
        }
        log.succeeded(Duration::from_secs(7));
        assert!(!log.is_open());
    }
}
