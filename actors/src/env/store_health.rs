//! Keeps the cause of an ongoing store failure, and logs it once instead of on every call.

use leasehold_backend::{Clock, StoreError};
use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Each kind of failure is logged at most once in this time.
const LOG_EVERY: Duration = Duration::from_mins(1);

/// A store counts as full this long after its last refusal, unless it takes new work.
const FULL_FOR: Duration = Duration::from_secs(30);

/// A failure that heartbeats did not share stays the cause this long, unless a commit succeeds.
const LINGER: Duration = Duration::from_secs(15);

#[derive(Default)]
struct Known {
    /// The present cause, and when it was last met.
    cause: Option<(StoreError, Duration)>,
    logged_at: HashMap<Discriminant<StoreError>, Duration>,
    /// Failed calls since the last line.
    failures: u64,
    /// True when the last line reported a failure.
    reported: bool,
    /// True when the last heartbeat failed.
    missed_beat: bool,
}

impl Known {
    fn is_full(&self, now: Duration) -> bool {
        matches!(&self.cause, Some((StoreError::Full { .. }, at)) if now < *at + FULL_FOR)
    }
}

/// The present failure of a node's store, if it has one.
pub(crate) struct StoreHealth {
    clock: Arc<dyn Clock>,
    /// Spares a healthy commit the lock.
    any: AtomicBool,
    known: Mutex<Known>,
}

impl StoreHealth {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, any: AtomicBool::new(false), known: Mutex::default() }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a failed call. A full store stays the cause of the failures that follow from it.
    pub(crate) fn note(&self, error: &StoreError) {
        let (now, mut known) = (self.clock.monotonic(), self.known());
        known.failures += 1;
        if known.logged_at.get(&discriminant(error)).is_none_or(|at| now >= *at + LOG_EVERY) {
            known.logged_at.insert(discriminant(error), now);
            known.reported = true;
            let failures = std::mem::take(&mut known.failures);
            tracing::warn!(cause = error.to_string(), failures, "calls to the store are failing");
        } else {
            tracing::debug!(cause = error.to_string(), "a call to the store failed");
        }
        let is_cause = match error {
            StoreError::Full { .. } | StoreError::Refused { .. } => true,
            // One damaged record explains no other failure.
            StoreError::Corrupt(_) => false,
            _ => !known.is_full(now),
        };
        if is_cause {
            known.cause = Some((error.clone(), now));
        }
        self.any.store(true, Ordering::Release);
    }

    /// Notes a successful write. `grew` returns true when it added work.
    pub(crate) fn wrote(&self, grew: impl FnOnce() -> bool) {
        if !self.any.load(Ordering::Acquire) {
            return;
        }
        let mut known = self.known();
        if known.is_full(self.clock.monotonic()) && !grew() {
            return;
        }
        self.clear(&mut known, "the store accepts writes again");
    }

    /// Notes a failed heartbeat.
    pub(crate) fn missed_beat(&self, error: &StoreError) {
        self.note(error);
        self.known().missed_beat = true;
    }

    /// Notes a successful heartbeat. It has a table and a connection of its own, so it proves only its own recovery.
    pub(crate) fn beat(&self) {
        let (now, mut known) = (self.clock.monotonic(), self.known());
        let has_recovered = std::mem::take(&mut known.missed_beat);
        if known.is_full(now) {
            return;
        }
        if has_recovered {
            self.clear(&mut known, "the store accepts writes again");
        } else if known.cause.as_ref().is_none_or(|(_, at)| now >= *at + LINGER) {
            self.clear(&mut known, "calls to the store are no longer failing");
        }
    }

    fn clear(&self, known: &mut Known, line: &str) {
        known.cause = None;
        self.any.store(false, Ordering::Release);
        if std::mem::take(&mut known.reported) {
            tracing::info!("{line}");
        }
    }

    /// Returns the present cause.
    pub(crate) fn cause(&self) -> Option<StoreError> {
        self.known().cause.as_ref().map(|(error, _)| error.clone())
    }
}
