//! Defines the ways in which a handler ends.
//!
//! A handler returns a `HandlerOutcome`, which the fleet reports to the engine.

use bytes::Bytes;
use leasehold_contract::SuspendArgs;
use leasehold_core::backoff::FailureClass;
use leasehold_core::command::{KIND_BYTES_MAX, PAYLOAD_BYTES_MAX, REASON_BYTES_MAX, fitted};
use leasehold_core::time::TimestampMs;

/// The category of an attempt whose handler panicked.
pub const CATEGORY_PANIC: &str = "handler_panic";

/// The category of an attempt whose handler's result the engine refuses.
pub const CATEGORY_RESULT: &str = "handler_result";

/// The category of an attempt whose suspension the engine refuses.
pub const CATEGORY_SUSPEND: &str = "handler_suspend";

/// The outcome of a handler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandlerOutcome {
    /// Success, with an optional result. An empty result differs from `None`. A result over 1 MiB fails the attempt.
    Complete(Option<Bytes>),
    /// Failure. The retry policy decides whether there is another attempt.
    Fail {
        /// A human-readable reason, shortened to 4096 bytes.
        reason: String,
        /// The category that the retry policy matches, shortened to 256 bytes.
        category: String,
        /// The class of the failure.
        class: FailureClass,
    },
    /// Releases the lease and continues the same attempt at this time. It does not count as a failure or a reclaim.
    Delay(TimestampMs),
    /// Releases the lease until the condition is met, then runs the handler again on the same attempt. If earlier
    /// signals already meet the condition, it runs again immediately. A rejected suspension fails the attempt.
    Suspend(Box<SuspendArgs>),
    /// Cancels the execution.
    Cancel(
        /// A human-readable reason, shortened to 4096 bytes.
        String,
    ),
}

impl HandlerOutcome {
    /// Builds a failure of the class `Permanent`, for an error that a retry would only repeat.
    pub(crate) fn permanent(reason: String, category: &str) -> Self {
        Self::Fail { reason, category: category.to_owned(), class: FailureClass::Permanent }
    }

    /// Applies the engine's limits before sending. A server may hang up on a large body instead of refusing it.
    pub(crate) fn storable(self) -> Self {
        match self {
            Self::Complete(Some(result)) if result.len() > PAYLOAD_BYTES_MAX => {
                let size = result.len();
                let remedy = "store it elsewhere and return a reference";
                let reason = format!(
                    "payload_too_large: the result is {size} bytes, but the limit is {PAYLOAD_BYTES_MAX}; {remedy}"
                );
                Self::permanent(reason, CATEGORY_RESULT)
            }
            Self::Fail { reason, category, class } => Self::Fail {
                reason: fitted(&reason, REASON_BYTES_MAX),
                category: fitted(&category, KIND_BYTES_MAX),
                class,
            },
            Self::Cancel(reason) => Self::Cancel(fitted(&reason, REASON_BYTES_MAX)),
            other => other,
        }
    }
}
