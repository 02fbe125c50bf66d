//! Converts store errors to engine errors, which tell a caller whether and when to retry.
//!
//! Overload becomes `ResourceExhausted`, whose `pool` names what has run out. Its `max` is 0 here, because these two
//! pools have no fixed size to report.

use leasehold_backend::StoreError;
use leasehold_core::error::{BackendErrorKind, ContentionKind, EngineError};
use leasehold_core::handle::BackendTag;

/// Returns true for a failure after which the same read may succeed.
pub(crate) fn is_transient(error: &StoreError) -> bool {
    matches!(error, StoreError::Busy { .. } | StoreError::Unknown { .. })
}

/// The time after which a caller should retry if the store is full.
const FULL_RETRY_MS: u64 = 1000;

/// The time after which a caller should retry a *surplus* read, one that was rejected because too many are queued.
const SURPLUS_RETRY_MS: u64 = 1000;

/// Returns the error for a create while the store is full.
pub(crate) const fn full() -> EngineError {
    EngineError::ResourceExhausted { pool: "store", max: 0, retry_after_ms: Some(FULL_RETRY_MS) }
}

/// Converts the error of a store call, and adds the names of the operation and the store.
///
/// The engine has already retried a busy store by now, so the caller is told to retry later.
pub(crate) fn engine_error(op: &'static str, backend: BackendTag, error: StoreError) -> EngineError {
    match error {
        StoreError::Busy { .. } if error.is_surplus() => {
            EngineError::ResourceExhausted { pool: "read queue", max: 0, retry_after_ms: Some(SURPLUS_RETRY_MS) }
        }
        StoreError::Busy { .. } => ContentionKind::RetryExhausted.into(),
        StoreError::Unknown { .. } => EngineError::OutcomeUnknown { op },
        StoreError::Full { .. } => full(),
        StoreError::Corrupt(error) => error,
        // The same call would fail again. Callers can do nothing about either error, so they get the store's message as
        // a general failure of the backend.
        StoreError::Permanent { message } | StoreError::Refused { message } => {
            EngineError::Transport { backend: backend.as_str(), kind: BackendErrorKind::Other, message }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::error::ErrorClass;

    #[test]
    fn each_failure_says_what_the_caller_can_do() {
        let corrupt = EngineError::corruption("execution", "priority", "x");
        for (error, code, class) in [
            (StoreError::busy("locked"), "retry_exhausted", ErrorClass::Retryable),
            (StoreError::surplus(), "resource_exhausted", ErrorClass::Retryable),
            (StoreError::unknown("reset"), "outcome_unknown", ErrorClass::Retryable),
            (StoreError::full("disk"), "resource_exhausted", ErrorClass::Retryable),
            (StoreError::permanent("full"), "transport", ErrorClass::Terminal),
            (StoreError::refused("newer schema"), "transport", ErrorClass::Terminal),
            (StoreError::Corrupt(corrupt), "corruption", ErrorClass::Terminal),
        ] {
            let told = engine_error("ping", BackendTag::Sqlite, error);
            assert_eq!((told.code(), told.class()), (code, class));
        }
    }

    #[test]
    fn the_operation_and_the_store_are_named() {
        let unknown = engine_error("ping", BackendTag::Sqlite, StoreError::unknown("reset"));
        assert_eq!(unknown, EngineError::OutcomeUnknown { op: "ping" });
        let refused = engine_error("prepare", BackendTag::Postgres, StoreError::refused("newer schema"));
        assert_eq!(refused.to_string(), "transport: postgres reports other: newer schema");
    }
}
