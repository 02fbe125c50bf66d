//! Records the failures of a call's individual HTTP requests.
//!
//! A call may be retried, and returns only one error. Code that resends items needs to know more, such as whether an
//! earlier request may have taken effect.

use super::HttpEngine;
use crate::Cause;
use leasehold_contract::retry::is_overload;
use leasehold_contract::{EngineError, EngineResult};
use std::sync::{Arc, OnceLock};

#[derive(Default)]
pub(super) struct Failures {
    /// The error of the first request that may have taken effect.
    pub unknown: OnceLock<EngineError>,
    /// The first refusal of a whole request for overload.
    pub overload: OnceLock<EngineError>,
    /// Set if the server or a proxy has rejected a whole request with a 4xx status that is not retryable.
    pub refused: OnceLock<()>,
}

impl Failures {
    /// Replaces a retryable error with the unknown outcome of an earlier try, if there was one.
    ///
    /// The retryable error says that the item was not stored, but the earlier try may have stored it.
    pub fn correct<T>(&self, result: &mut EngineResult<T>) {
        if let (Err(error), Some(unknown)) = (result, self.unknown.get())
            && error.is_retryable()
        {
            error.clone_from(unknown);
        }
    }
}

/// Returns true if the server or a proxy has rejected the content of a whole request, without acting on it. One call
/// may be the cause, so the others may succeed alone.
pub(super) fn is_request_rejected(error: &EngineError) -> bool {
    matches!(error.root().code(), "invalid_input" | "payload_too_large")
}

impl HttpEngine {
    /// Returns a copy of the engine, and the record of that copy's failed requests.
    pub(super) fn recording_failures(&self) -> (Self, Arc<Failures>) {
        let failures = Arc::new(Failures::default());
        let record = failures.clone();
        let map = self.error_map.0.clone();
        let engine = self.clone().map_errors(move |op, cause, error| {
            if matches!(error, EngineError::OutcomeUnknown { .. }) {
                record.unknown.get_or_init(|| error.clone());
            } else if is_overload(&error) {
                record.overload.get_or_init(|| error.clone());
            }
            if matches!(cause, Cause::Refused(status, _) if status.is_client_error()) && !error.is_retryable() {
                record.refused.get_or_init(|| ());
            }
            map(op, cause, error)
        });
        (engine, failures)
    }
}
