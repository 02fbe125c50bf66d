//! `cancel_execution`: cancels an unfinished execution in any state.
//!
//! The lease's expiry is not checked. A worker whose lease has expired may still cancel, as long as nobody has
//! reclaimed the execution for a new attempt.

use crate::command::controls::saved_hold;
use crate::command::leases::fencing::{self, FenceTriple, Source};
use crate::command::leases::leasing;
use crate::command::{ExecutionRule, text};
use crate::decision::{Context, Rejection};
use crate::error::{EngineError, StateKind, ValidationKind};
use crate::ids::ExecutionId;
use crate::record::Execution;
use crate::state::{AttemptLifecycle, OwnershipState, PublicState, TerminalOutcome};
use crate::view::View;
use std::sync::Arc;

/// Arguments of `cancel_execution`.
///
/// Refused, in this order, with `invalid_input` (reason or source), `execution_not_found`, `execution_not_active`
/// (finished with another outcome) and `partial_fence_triple`. A worker may also get `fence_required`,
/// `execution_not_active` (no lease) and `lease_revoked`. Any caller but an operator gets `stale_lease` for an
/// outdated fence.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CancelExecution {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// A human-readable reason; at most [`text::REASON_BYTES_MAX`] bytes.
    pub reason: String,
    /// The requester; a custom name takes at most [`text::KIND_BYTES_MAX`] bytes.
    pub source: Source,
    /// Proof of the lease. It is required from a worker and ignored from an operator. For other callers it restricts
    /// the cancellation to that lease.
    pub fence: FenceTriple,
    /// The `replays` that you last saw. Refused with `replayed_since` if the execution has been replayed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_replays: Option<u32>,
}

/// The response of `cancel_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Cancelled {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Always cancelled.
    pub public_state: PublicState,
}

impl CancelExecution {
    /// Checks that the caller may cancel. A worker must hold the lease. Any other caller needs no fence, but one
    /// that it gives must be current, unless it is an operator.
    fn require_authority(&self, execution: &Execution) -> Result<(), Rejection> {
        let fence = self.fence.shape()?;
        let vector = execution.vector();
        if self.source.is_worker() {
            if fence.is_none() {
                return Err(EngineError::validation(
                    ValidationKind::FenceRequired,
                    "a worker cancels only what it holds",
                )
                .into());
            }
            if !vector.is_active() {
                return Err(fencing::not_active(execution).into());
            }
            if vector.ownership_state() == OwnershipState::LeaseRevoked {
                return Err(StateKind::LeaseRevoked.into());
            }
        }

        let current = execution.lease.as_deref().filter(|_| vector.is_active()).map(crate::record::Lease::fence);
        let stale = current.is_some() && fence.is_some() && current != fence;
        if stale && self.source != Source::OperatorOverride {
            return Err(StateKind::StaleLease.into());
        }
        Ok(())
    }
}

impl ExecutionRule for CancelExecution {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Cancelled, Rejection> {
        text::reason("reason", &self.reason)?;
        text::label("source", self.source.as_str())?;

        let execution = view.execution(self.execution_id)?;
        let done = Cancelled { execution_id: self.execution_id, public_state: PublicState::Cancelled };
        if execution.vector().terminal_outcome() == TerminalOutcome::Cancelled {
            return Ok(done);
        }
        if execution.vector().is_terminal() {
            return Err(fencing::not_active(&execution).into());
        }
        execution.check_replays(self.if_replays)?;
        self.require_authority(&execution)?;

        let now = context.now;
        let mut next = (*execution).clone();
        // Save any hold or start date for a replay, before `terminate` clears them.
        saved_hold::save(view, &mut next, now)?;
        let why = format!("cancelled: {}", self.reason);
        leasing::end_attempt(&mut next, AttemptLifecycle::EndedCancelled, Some(&why), None, now);
        next.cancellation_reason = Some(self.reason.clone());
        next.cancelled_by = Some(match self.source.as_str() {
            // Without a source, the execution itself is recorded as the canceller.
            "" => self.execution_id.to_string(),
            source => source.to_owned(),
        });

        leasing::release(view, &mut next, "cancelled", now);
        // The boolean tells the completion event whether the execution's flow has caused the cancellation.
        leasing::terminate(view, &mut next, TerminalOutcome::Cancelled, self.source == Source::FlowCascade, now);
        view.put_execution(Arc::new(next));
        Ok(done)
    }
}
