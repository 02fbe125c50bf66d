//! Remembers for a while that the server lacks a route or a field.

use leasehold_contract::EngineError;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// The time for which a client avoids a route or field that the server has rejected.
pub(super) const REFUSED_PAUSE: Duration = Duration::from_mins(1);

/// The internal error for a request whose route the server or a proxy does not have.
pub(super) const NO_ROUTE: EngineError = EngineError::Unavailable { op: "exchange" };

/// Tracks one route or field. It is *open* unless it was rejected within the last [`REFUSED_PAUSE`].
#[derive(Debug, Default)]
pub(super) struct Availability {
    /// True once the route has succeeded.
    has_answered: AtomicBool,
    paused_until: Mutex<Option<Instant>>,
}

impl Availability {
    pub fn is_open(&self) -> bool {
        self.paused_until.lock().is_none_or(|until| Instant::now() >= until)
    }

    pub fn pause(&self) {
        *self.paused_until.lock() = Some(Instant::now() + REFUSED_PAUSE);
    }

    /// Records the outcome of an exchange request, and pauses the route if it seems to be missing.
    ///
    /// A proxy may respond to an unknown route with a 5xx, or hang up. So an unknown outcome counts as a missing route
    /// too, unless the route has worked before.
    pub fn note(&self, error: Option<&EngineError>) {
        let is_new = !self.has_answered.fetch_or(error.is_none(), Ordering::Relaxed);
        if error == Some(&NO_ROUTE) || is_new && matches!(error, Some(EngineError::OutcomeUnknown { .. })) {
            tracing::debug!("the exchange endpoint is unavailable; temporarily using the older endpoints");
            self.pause();
        }
    }
}
