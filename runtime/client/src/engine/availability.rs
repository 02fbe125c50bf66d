//! Remembers for a while that the server lacks a route or a field.

use leasehold_contract::EngineError;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The time for which a client does without what was refused.
pub(super) const REFUSED_PAUSE: Duration = Duration::from_mins(1);

/// Stands for a request that has not reached the route.
pub(super) const NO_ROUTE: EngineError = EngineError::Unavailable { op: "exchange" };

/// The knowledge of one client about one route or field.
#[derive(Debug, Default)]
pub(super) struct Availability {
    has_answered: AtomicBool,
    paused_until: Mutex<Option<Instant>>,
}

impl Availability {
    fn paused_until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.paused_until.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_open(&self) -> bool {
        self.paused_until().is_none_or(|until| Instant::now() >= until)
    }

    pub fn pause(&self) {
        *self.paused_until() = Some(Instant::now() + REFUSED_PAUSE);
    }

    /// Notes the outcome of an exchange. A proxy may also answer an unknown route with 5xx, or hang up.
    pub fn note(&self, error: Option<&EngineError>) {
        let is_new = !self.has_answered.fetch_or(error.is_none(), Ordering::Relaxed);
        if error == Some(&NO_ROUTE) || is_new && matches!(error, Some(EngineError::OutcomeUnknown { .. })) {
            tracing::debug!("the exchange endpoint is unavailable; temporarily using the older endpoints");
            self.pause();
        }
    }
}
