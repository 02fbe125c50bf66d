//! Keeps the cause of an ongoing store failure, and logs it once instead of on every call.
//!
//! Failed calls set the cause, and a successful commit or heartbeat clears it. A full store is special: it still
//! accepts heartbeats and writes that add no work, so those do not clear the cause.
//!
//! Many errors for callers carry no text. This cause explains them to operators, for example in the node's health.

use leasehold_backend::{Clock, StoreError};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Each kind of failure is logged at most once in this time.
const LOG_EVERY: Duration = Duration::from_mins(1);

/// A store counts as full this long after its last refusal, unless it takes new work.
const FULL_FOR: Duration = Duration::from_secs(30);

/// If heartbeats keep succeeding, the failure of another call stays the cause for this long, or until a commit
/// succeeds.
const LINGER: Duration = Duration::from_secs(15);

#[derive(Default)]
struct Health {
    /// The current cause, and the monotonic time at which it last occurred.
    cause: Option<(StoreError, Duration)>,
    /// The monotonic time at which each kind of error was last logged.
    logged_at: HashMap<Discriminant<StoreError>, Duration>,
    /// Failed calls since the last line.
    failures: u64,
    /// True when the last line reported a failure.
    reported: bool,
    /// True when the last heartbeat failed.
    missed_beat: bool,
}

impl Health {
    fn is_full(&self, now: Duration) -> bool {
        matches!(&self.cause, Some((StoreError::Full { .. }, at)) if now < *at + FULL_FOR)
    }
}

/// The present failure of a node's store, if it has one.
pub(crate) struct StoreHealth {
    clock: Arc<dyn Clock>,
    /// True after any failure. While it is false, a successful commit need not take the lock.
    has_failed: AtomicBool,
    health: Mutex<Health>,
}

impl StoreHealth {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, has_failed: AtomicBool::new(false), health: Mutex::default() }
    }

    /// Notes a failed call. A full store stays the cause of the failures that follow from it.
    pub(crate) fn note(&self, error: &StoreError) {
        let now = self.clock.monotonic();
        let mut health = self.health.lock();

        health.failures += 1;
        if health.logged_at.get(&discriminant(error)).is_none_or(|at| now >= *at + LOG_EVERY) {
            health.logged_at.insert(discriminant(error), now);
            health.reported = true;
            let failures = std::mem::take(&mut health.failures);
            tracing::warn!(cause = error.to_string(), failures, "calls to the store are failing");
        } else {
            tracing::debug!(cause = error.to_string(), "a call to the store failed");
        }

        let is_cause = match error {
            StoreError::Full { .. } | StoreError::Refused { .. } => true,
            // One damaged record explains no other failure.
            StoreError::Corrupt(_) => false,
            _ => !health.is_full(now),
        };
        if is_cause {
            health.cause = Some((error.clone(), now));
        }
        self.has_failed.store(true, Ordering::Release);
    }

    /// Notes a successful write. `grew` returns true when it added work.
    pub(crate) fn wrote(&self, grew: impl FnOnce() -> bool) {
        if !self.has_failed.load(Ordering::Acquire) {
            return;
        }
        let mut health = self.health.lock();
        if health.is_full(self.clock.monotonic()) && !grew() {
            return;
        }
        self.clear(&mut health, "the store accepts writes again");
    }

    /// Notes a failed heartbeat.
    pub(crate) fn missed_beat(&self, error: &StoreError) {
        self.note(error);
        self.health.lock().missed_beat = true;
    }

    /// Notes a successful heartbeat. Heartbeats use their own table and connection, so a success clears the cause at
    /// once only if the last heartbeat had failed. Any other cause stays for [`LINGER`].
    pub(crate) fn beat(&self) {
        let now = self.clock.monotonic();
        let mut health = self.health.lock();
        let has_recovered = std::mem::take(&mut health.missed_beat);
        if health.is_full(now) {
            return;
        }
        if has_recovered {
            self.clear(&mut health, "the store accepts writes again");
        } else if health.cause.as_ref().is_none_or(|(_, at)| now >= *at + LINGER) {
            self.clear(&mut health, "calls to the store are no longer failing");
        }
    }

    /// Forgets the cause, and logs `line` if the log has reported a failure.
    fn clear(&self, health: &mut Health, line: &str) {
        health.cause = None;
        self.has_failed.store(false, Ordering::Release);
        if std::mem::take(&mut health.reported) {
            tracing::info!("{line}");
        }
    }

    /// Returns the present cause.
    pub(crate) fn cause(&self) -> Option<StoreError> {
        self.health.lock().cause.as_ref().map(|(error, _)| error.clone())
    }
}
