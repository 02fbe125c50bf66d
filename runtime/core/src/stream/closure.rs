//! Decides whether an attempt's output stream is closed, and why, so that a reader knows when to stop waiting for more
//! output. This is derived from the attempt's record, so no rule has to remember to close a stream.

use crate::backoff::FailureClass;
use crate::record::{Attempt, Execution};
use crate::state::{AttemptLifecycle, wire_enum};
use crate::time::TimestampMs;
use serde::{Deserialize, Serialize};

wire_enum!(
    /// The reason why a stream takes no more frames.
    #[non_exhaustive]
    StreamCloseReason {
        /// The attempt completed.
        AttemptSuccess = "attempt_success",
        /// The attempt failed.
        AttemptFailure = "attempt_failure",
        /// The execution was cancelled.
        AttemptCancelled = "attempt_cancelled",
        /// The attempt's timeout or the execution's deadline passed.
        Expired = "expired",
        /// A suspension timed out.
        SuspensionTimeout = "suspension_timeout",
        /// The member was skipped.
        DependencyImpossible = "dependency_impossible",
        /// The lease expired.
        LeaseExpired = "lease_expired",
        /// The lease was revoked.
        LeaseRevoked = "lease_revoked",
        /// Another attempt took over after a lost lease.
        Reclaimed = "reclaimed",
    }
);

/// The closed marker of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Closure {
    /// The time of closing.
    pub at: TimestampMs,
    /// The reason.
    pub reason: StreamCloseReason,
}

impl Closure {
    /// Returns the marker of an execution's last attempt, or `None` while that may continue.
    pub fn of_current(execution: &Execution) -> Option<Self> {
        let lost = |at: Option<TimestampMs>, reason| at.map(|at| Self { at, reason });
        Self::of_ended(execution.attempt.as_ref()?)
            .or_else(|| lost(execution.lease_expired_at, StreamCloseReason::LeaseExpired))
            .or_else(|| lost(execution.lease_revoked_at, StreamCloseReason::LeaseRevoked))
    }

    /// Returns the marker of an attempt, or `None` if it has not ended.
    pub fn of_ended(attempt: &Attempt) -> Option<Self> {
        let at = attempt.ended_at?;
        // A failure that a worker reports always has a category. So a reason without one comes from the engine.
        let category = attempt.failure_category.as_deref();
        let reason = match (attempt.lifecycle, attempt.failure_reason.as_deref(), category) {
            (AttemptLifecycle::EndedSuccess, ..) => StreamCloseReason::AttemptSuccess,
            (AttemptLifecycle::InterruptedReclaimed, ..) => StreamCloseReason::Reclaimed,
            (_, Some("dependency_impossible"), None) => StreamCloseReason::DependencyImpossible,
            (_, Some(why), None) if why.starts_with("suspension_timeout:") => StreamCloseReason::SuspensionTimeout,
            (_, Some("execution_deadline"), None) => StreamCloseReason::Expired,
            (_, Some("attempt_timeout"), _) if category.is_none_or(|name| name == FailureClass::Timeout.as_str()) => {
                StreamCloseReason::Expired
            }
            (AttemptLifecycle::EndedCancelled, ..) => StreamCloseReason::AttemptCancelled,
            _ => StreamCloseReason::AttemptFailure,
        };
        Some(Self { at, reason })
    }

    /// Returns true if the attempt was cut off: it neither completed nor failed.
    pub const fn is_fenced(self) -> bool {
        !matches!(self.reason, StreamCloseReason::AttemptSuccess | StreamCloseReason::AttemptFailure)
    }
}
