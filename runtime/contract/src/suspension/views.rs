//! The outcomes of the operations on suspensions, on their signals, and on the keys that sign waitpoint tokens.

use crate::{EngineResult, Reads};
use bytes::Bytes;
use leasehold_core::error::EngineError;
use leasehold_core::handle::Handle;
use leasehold_core::ids::{AttemptIndex, ExecutionId, SignalId, SuspensionId, WaitpointId};
use leasehold_core::record::{
    CloseReason, Requester, ResumeTrigger, SuspendDetails, SuspensionReason, SuspensionTimeout,
};
use leasehold_core::state::AttemptType;
use leasehold_core::suspension::survives_retry;
use leasehold_core::time::TimestampMs;
use leasehold_core::token::{Rotated, WaitpointToken};
use leasehold_core::wait_lists::{Page, PendingWaitpointInfo, SuspendedCursor, SuspendedInfo};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Answer of `suspend` and `suspend_by_triple`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SuspendOutcome {
    /// The lease was given back; the execution waits.
    Suspended {
        /// Its waitpoints with their tokens.
        details: SuspendDetails,
        /// Names the lease that is gone; its kind is `suspended`.
        handle: Handle,
    },
    /// Signals that came before satisfy the condition; the lease is kept.
    AlreadySatisfied {
        /// Its waitpoints with their tokens.
        details: SuspendDetails,
    },
}

impl SuspendOutcome {
    /// Returns the waitpoints with their tokens, for either outcome.
    pub const fn details(&self) -> &SuspendDetails {
        match self {
            Self::Suspended { details, .. } | Self::AlreadySatisfied { details } => details,
        }
    }
}

/// A signal as a resumed worker sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResumeSignal {
    /// The signal.
    pub signal_id: SignalId,
    /// Its name.
    pub signal_name: String,
    /// Its category.
    pub signal_category: String,
    /// The kind of sender.
    pub source_type: String,
    /// The sender.
    pub source_identity: String,
    /// The sender's own reference.
    pub correlation_id: Option<String>,
    /// When it was accepted.
    pub accepted_at: TimestampMs,
    /// The payload, as it was sent.
    pub payload: Option<Bytes>,
}

/// Answer of `read_suspension`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspensionView {
    /// Its identity.
    pub suspension_id: SuspensionId,
    /// The attempt that was suspended.
    pub attempt_index: AttemptIndex,
    /// The kind of event that the execution waits for.
    pub reason: SuspensionReason,
    /// The party that requested the suspension.
    pub requested_by: Requester,
    /// Since when.
    pub created_at: TimestampMs,
    /// Its deadline.
    pub timeout: Option<SuspensionTimeout>,
    /// The worker's note on where to resume.
    pub continuation_metadata_pointer: Option<String>,
    /// When its condition was satisfied.
    pub satisfied_at: Option<TimestampMs>,
    /// The end of the suspension; `None` while it is open.
    pub closed: Option<ClosedView>,
    /// The signals that resumed it, in order. They are those of `observe_signals`, but any attempt can read them.
    pub signals: Vec<KeyedSignal>,
}

impl SuspensionView {
    /// Returns true if this suspension still applies to the latest attempt. Returns false if a retry or a replay has
    /// begun since, which must wait again.
    ///
    /// Every retry keeps a wait that is a valid step of a workflow. It keeps any other wait only if the payload could
    /// not be decoded.
    ///
    /// # Errors
    ///
    /// Those of [`Reads::list_attempts`].
    #[doc(hidden)]
    pub async fn is_inherited(
        &self,
        engine: &dyn Reads,
        execution_id: ExecutionId,
        is_valid_step: bool,
    ) -> EngineResult<bool> {
        const ATTEMPTS_AT_ONCE: usize = 100;

        // Start with the suspension's own attempt, because its failure decides about the first retry.
        let mut cursor = self.attempt_index.0.checked_sub(1).map(AttemptIndex);
        let mut failure_category = None;
        loop {
            let page = engine.list_attempts(execution_id, cursor, ATTEMPTS_AT_ONCE).await?;
            for attempt in page.attempts {
                let inherits = match attempt.attempt_type {
                    AttemptType::Retry => survives_retry(is_valid_step, failure_category.as_deref()),
                    other => other.inherits_suspension(),
                };
                if attempt.attempt_index > self.attempt_index && !inherits {
                    return Ok(false);
                }
                failure_category = attempt.failure_category;
            }
            cursor = page.next_cursor;
            if cursor.is_none() {
                return Ok(true);
            }
        }
    }
}

/// The time and cause of a suspension's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClosedView {
    /// The time of the close.
    pub at: TimestampMs,
    /// The cause of the close.
    pub reason: CloseReason,
    /// The trigger that resumed the execution regardless of its condition.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resume_trigger: Option<ResumeTrigger>,
}

/// A signal and the waitpoint it came to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyedSignal {
    /// The key by which conditions refer to the waitpoint.
    pub waitpoint_key: String,
    /// The signal.
    pub signal: ResumeSignal,
}

/// The response of `read_waitpoint_token`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ReadWaitpointTokenAnswer)]
pub struct WaitpointTokenRead {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The secret that permits signals to the waitpoint.
    pub token: WaitpointToken,
}

/// A page of waitpoints, by id.
pub type PendingWaitpointPage = Page<PendingWaitpointInfo, WaitpointId>;

/// A page of suspended executions, by time and id.
pub type SuspendedPage = Page<SuspendedInfo, SuspendedCursor>;

/// The result of a key rotation in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionRotation {
    /// The partition's number.
    pub partition: u16,
    /// The result of the rotation.
    pub result: Result<Rotated, EngineError>,
}
