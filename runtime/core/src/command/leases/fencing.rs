//! Validates the fence of a write to a leased execution, so that a worker that has lost its lease cannot change it.
//!
//! The order of the checks determines which error the caller gets. For example, an expired lease is reported as
//! expired even if the fence is also wrong.
//!
//! An execution stays in the active phase from a claim until its lease is released, even after that lease has expired
//! or was revoked.

use super::leasing;
use crate::decision::{Context, Rejection};
use crate::error::{ContentionKind, EngineError, NotActive, StateKind, ValidationKind};
use crate::ids::{AttemptId, AttemptIndex, ExecutionId, LeaseEpoch, LeaseFence, LeaseId};
use crate::record::{Execution, Lease};
use crate::state::OwnershipState;
use crate::view::View;
use std::sync::Arc;

/// The party that requests the change.
#[derive(Clone, Debug, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub enum Source {
    /// An operator; needs no fence.
    #[default]
    OperatorOverride,
    /// The worker that holds the lease.
    LeaseHolder,
    /// The cancellation of a flow.
    FlowCascade,
    /// A timer.
    SystemTimeout,
    /// Anything else, by its name.
    Custom(String),
}

impl Source {
    /// The wire spelling.
    pub fn as_str(&self) -> &str {
        match self {
            Self::OperatorOverride => "operator_override",
            Self::LeaseHolder => "lease_holder",
            Self::FlowCascade => "flow_cascade",
            Self::SystemTimeout => "system_timeout",
            Self::Custom(name) => name,
        }
    }

    /// Reads the wire spelling; unknown names are custom, empty is the
    /// default.
    pub fn parse(text: &str) -> Self {
        match text {
            "" | "operator_override" => Self::OperatorOverride,
            "lease_holder" => Self::LeaseHolder,
            "flow_cascade" => Self::FlowCascade,
            "system_timeout" => Self::SystemTimeout,
            other => Self::Custom(other.to_owned()),
        }
    }

    /// Returns true if the caller acts as the worker and so must prove its lease. A cancel through a task's handle has
    /// the custom source `worker`.
    pub fn is_worker(&self) -> bool {
        matches!(self, Self::LeaseHolder) || matches!(self, Self::Custom(name) if name == "worker")
    }
}

/// A fence as the caller sent it. It is valid with all three fields or with none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FenceTriple {
    /// The lease.
    pub lease_id: Option<LeaseId>,
    /// Its epoch.
    pub lease_epoch: Option<LeaseEpoch>,
    /// The attempt it drives.
    pub attempt_id: Option<AttemptId>,
}

impl From<LeaseFence> for FenceTriple {
    fn from(fence: LeaseFence) -> Self {
        Self {
            lease_id: Some(fence.lease_id),
            lease_epoch: Some(fence.lease_epoch),
            attempt_id: Some(fence.attempt_id),
        }
    }
}

impl FenceTriple {
    /// No fence.
    pub const NONE: Self = Self { lease_id: None, lease_epoch: None, attempt_id: None };

    /// Checks that all fields are set or none. Returns the complete fence, or `None` if no field is set.
    ///
    /// # Errors
    ///
    /// `partial_fence_triple`.
    pub fn shape(&self) -> Result<Option<LeaseFence>, EngineError> {
        match (self.lease_id, self.lease_epoch, self.attempt_id) {
            (Some(lease_id), Some(lease_epoch), Some(attempt_id)) => {
                Ok(Some(LeaseFence { lease_id, lease_epoch, attempt_id }))
            }
            (None, None, None) => Ok(None),
            _ => Err(EngineError::validation(
                ValidationKind::PartialFenceTriple,
                "lease_id, lease_epoch and attempt_id go together",
            )),
        }
    }
}

// The rule is in `give_back.rs`, and fails with the errors of `validate` below. With `started`, the next run gets as
// much time before its attempt timeout as this run had when it began.
/// Arguments of `give_back`. Rejected unless the caller holds the current lease.
///
/// Without `started`, the task keeps its `suspension` and its `kind` of claim, and has used no attempt, time or quota.
/// Only its `lease_epoch` is higher. The server does the same if a poll disconnects or its response is full. A second
/// call fails like any call under a lost lease.
///
/// If a stopped run has written output, the next run is a new attempt with the `kind` `reclaimed`, which counts as
/// neither a retry nor a lost lease.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
#[non_exhaustive]
pub struct GiveBack {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The proof of the lease.
    pub fence: LeaseFence,
    /// True if the handler has begun. The claim then counts, and the next run starts over with the time of this one.
    #[serde(default)]
    pub started: bool,
}

impl GiveBack {
    /// Returns the arguments for a task that has not started.
    pub const fn new(execution_id: ExecutionId, fence: LeaseFence) -> Self {
        Self { execution_id, fence, started: false }
    }
}

/// The action taken when a command finds an expired lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnExpiry {
    /// Commit the lease as expired, even though the call is refused.
    Mark,
    /// Refuse the call and change nothing.
    Report,
}

/// The result of a successful fence validation.
pub(crate) struct Held {
    /// The execution, ready to be changed.
    pub execution: Arc<Execution>,
    /// Its live lease.
    pub lease: Arc<Lease>,
}

/// Checks that the execution has a live lease and that the caller holds it. Every write under a lease calls this.
///
/// Only an operator may act without a fence.
pub(crate) fn validate(
    view: &mut View<'_>,
    context: &Context,
    id: ExecutionId,
    fence: &FenceTriple,
    source: &Source,
    on_lapse: OnExpiry,
) -> Result<Held, Rejection> {
    validate_indexed(view, context, id, fence, None, source, on_lapse)
}

/// As [`validate`], comparing the attempt index before the fence.
pub(crate) fn validate_indexed(
    view: &mut View<'_>,
    context: &Context,
    id: ExecutionId,
    fence: &FenceTriple,
    attempt_index: Option<AttemptIndex>,
    source: &Source,
    on_lapse: OnExpiry,
) -> Result<Held, Rejection> {
    let execution = view.execution(id)?;
    let fence = match fence.shape()? {
        Some(fence) => Some(fence),
        None if *source == Source::OperatorOverride => None,
        None => {
            return Err(EngineError::validation(
                ValidationKind::FenceRequired,
                "only an operator acts without a fence",
            )
            .into());
        }
    };

    if !execution.vector().is_active() {
        return Err(not_active(&execution).into());
    }
    if execution.vector().ownership_state() == OwnershipState::LeaseRevoked || execution.lease_revoked_at.is_some() {
        return Err(StateKind::LeaseRevoked.into());
    }
    let Some(lease) = execution.lease.clone() else {
        return Err(EngineError::corruption("execution", "lease", "missing on an active execution").into());
    };

    if execution.vector().ownership_state() == OwnershipState::LeaseExpiredReclaimable {
        return Err(StateKind::LeaseExpired.into());
    }
    // The context also knows of a renewal that the partition has confirmed but not yet stored.
    if !context.lease_is_live(&lease) {
        if on_lapse == OnExpiry::Report {
            return Err(StateKind::LeaseExpired.into());
        }
        leasing::mark_expired(view, &execution, context.now)?;
        return Err(Rejection::keeping(StateKind::LeaseExpired));
    }

    if attempt_index.is_some_and(|index| index != execution.current_attempt_index()) {
        return Err(StateKind::StaleLease.into());
    }
    if fence.is_some_and(|fence| fence != lease.fence()) {
        return Err(StateKind::StaleLease.into());
    }
    Ok(Held { execution, lease })
}

/// Builds the error for an execution that is not active.
pub(crate) fn not_active(execution: &Execution) -> EngineError {
    ContentionKind::ExecutionNotActive(Box::new(NotActive {
        terminal_outcome: execution.vector().terminal_outcome(),
        lease_epoch: execution.lease_epoch,
        lifecycle_phase: execution.vector().lifecycle_phase(),
        attempt_id: execution.current_attempt_id(),
    }))
    .into()
}

/// Returns true if the execution finished under this fence, which identifies a retry of the finishing call.
pub(crate) fn ended_under(execution: &Execution, fence: &FenceTriple) -> bool {
    let Ok(Some(fence)) = fence.shape() else { return false };
    execution.vector().is_terminal()
        && fence.lease_epoch == execution.lease_epoch
        && Some(fence.attempt_id) == execution.current_attempt_id()
}
