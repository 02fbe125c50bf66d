//! `cancel_flow`, `cancel_flow_header` and `ack_cancel_member`: close a flow to new members and dependencies, and
//! cancel the members that the policy selects.
//!
//! The selection is fixed when the flow is cancelled, and stored as `PendingCancels`. `cancel_flow` starts on that list
//! at once, in bounded steps. `cancel_flow_header` first gives the caller a grace period to cancel and acknowledge the
//! members itself. If any command reaches a selected member earlier, `member_rule` cancels the member first.
//!
//! A flow's *header* is its main record. A flow is *unsealed* while `build_flow` is still storing its parts.

use super::cascade::{Cascade, members_at};
use super::view::{FlowView, Halt};
use super::{DecideFlow, On};
use crate::error::{EngineError, StateKind, ValidationKind};
use crate::ids::{ExecutionId, FlowId};
use crate::record::flow::{CancellationPolicy, FlowCancellation, FlowKey, Ordinals, PendingCancels};
use crate::state::{LifecyclePhase, StateVector};
use crate::text;
use crate::time::TimestampMs;
use crate::view::Need;

/// The time that callers have to end the members after `cancel_flow_header`. After it, the engine ends them.
pub const CANCEL_GRACE_MS: u64 = 30_000;

/// The longest grace period that every store and client can represent exactly.
pub const GRACE_MS_MAX: u64 = (1 << 53) - 1;

/// The maximum number of members that a repeated cancellation returns.
pub const ALREADY_TERMINAL_MEMBER_CAP: usize = 1000;

/// The time limit of an indefinite wait.
pub const CANCEL_WAIT_MS_MAX: u64 = 300_000;

/// Arguments of `cancel_flow_header`. Refused, in this order, with
/// `invalid_input` (reason), `invalid_grace_ms` and `flow_not_found`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CancelFlowHeader {
    /// The id of the flow.
    pub flow_id: FlowId,
    /// A human-readable reason; at most [`text::REASON_BYTES_MAX`] bytes.
    pub reason: String,
    /// The policy that selects the members to cancel. In an unsealed flow, all are cancelled.
    pub cancellation_policy: CancellationPolicy,
    /// The delay before the engine cancels the members itself; usually [`CANCEL_GRACE_MS`].
    pub grace_ms: u64,
}

/// Arguments of `cancel_flow`. Refused, in this order, with `invalid_input`
/// (reason) and `flow_not_found`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct CancelFlow {
    /// The id of the flow.
    pub flow_id: FlowId,
    /// A human-readable reason; at most [`text::REASON_BYTES_MAX`] bytes.
    pub reason: String,
    /// The policy that selects the members to cancel. In an unsealed flow, all are cancelled.
    pub cancellation_policy: CancellationPolicy,
    /// Refuses with `flow_already_terminal` if all members have finished, instead of marking the flow as cancelled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub if_open: bool,
}

/// The response of `cancel_flow_header` and of the command behind `cancel_flow`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub enum CancelHeaderOutcome {
    /// The flow is cancelled now.
    Cancelled {
        /// The policy that selects the members to cancel.
        cancellation_policy: CancellationPolicy,
        /// All members, in the order in which they joined.
        #[serde(rename = "member_execution_ids")]
        members: Vec<ExecutionId>,
        /// Those the policy selects, in the same order.
        #[serde(rename = "selected_execution_ids")]
        selected: Vec<ExecutionId>,
    },
    /// It was cancelled before, and stays cancelled as it was.
    AlreadyTerminal {
        /// The policy of the earlier cancellation.
        stored_cancellation_policy: Option<CancellationPolicy>,
        /// Why it was cancelled.
        stored_cancel_reason: Option<String>,
        /// Members, at most [`ALREADY_TERMINAL_MEMBER_CAP`].
        #[serde(rename = "member_execution_ids")]
        members: Vec<ExecutionId>,
    },
}

/// Returns true if the policy cancels a member in this state.
const fn selects(policy: CancellationPolicy, vector: &StateVector) -> bool {
    match policy {
        CancellationPolicy::CancelAll => !vector.is_terminal(),
        CancellationPolicy::CancelPending => {
            matches!(vector.lifecycle_phase(), LifecyclePhase::Submitted | LifecyclePhase::Runnable)
        }
        CancellationPolicy::FlowOnly => false,
    }
}

/// Marks the flow as cancelled, and stores the members that the engine cancels from `due_at` on.
fn cancel(
    view: &mut FlowView<'_>,
    flow_id: FlowId,
    reason: &str,
    policy: CancellationPolicy,
    now: TimestampMs,
    due_at: TimestampMs,
) -> Result<CancelHeaderOutcome, Halt> {
    let flow = view.flow(flow_id)?;
    if let Some(stored) = &flow.cancelled {
        let named = flow.node_count.min(ALREADY_TERMINAL_MEMBER_CAP as u32);
        return Ok(CancelHeaderOutcome::AlreadyTerminal {
            stored_cancellation_policy: Some(stored.policy),
            stored_cancel_reason: Some(stored.reason.clone()),
            members: members_at(view, flow_id, &(0..named).collect::<Vec<_>>())?,
        });
    }

    // An unsealed flow will now never be sealed, so its members could never run. Cancel them all.
    let policy = if flow.sealed { policy } else { CancellationPolicy::CancelAll };
    let members = members_at(view, flow_id, &(0..flow.node_count).collect::<Vec<_>>())?;
    let mut selected = Vec::new();
    // The selection is stored as ordinals, which are positions in the flow's list of members.
    let mut ordinals = Ordinals::default();
    if policy != CancellationPolicy::FlowOnly {
        view.need(members.iter().map(|id| Need::execution(*id)))?;
        for (ordinal, id) in members.iter().enumerate() {
            if view.find_execution(*id)?.is_some_and(|execution| selects(policy, execution.vector())) {
                ordinals.insert(ordinal as u32);
                selected.push(*id);
            }
        }
    }

    // Mark the flow as cancelled, and drop the progress of an unfinished build.
    let mut next = (*flow).clone();
    next.cancelled = Some(FlowCancellation { at: now, reason: reason.to_owned(), policy });
    next.last_mutation_at = now;
    view.put(next);
    if !flow.sealed && view.find_build(FlowKey::Build(flow_id))?.is_some() {
        view.delete(FlowKey::Build(flow_id));
    }

    if !selected.is_empty() {
        view.put(PendingCancels { flow_id, members: ordinals, due_at });
        let mut summary = (*view.summary(flow_id)?).clone();
        summary.cancels_pending = true;
        summary.last_summary_update_at = now;
        view.put(summary);
    }
    Ok(CancelHeaderOutcome::Cancelled { cancellation_policy: policy, members, selected })
}

/// Cancels a flow whose building was not finished in time.
pub(super) fn give_up(view: &mut FlowView<'_>, flow_id: FlowId, now: TimestampMs) -> Result<(), Halt> {
    cancel(view, flow_id, "not_sealed", CancellationPolicy::CancelAll, now, now).map(drop)
}

impl DecideFlow for CancelFlowHeader {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<CancelHeaderOutcome, Halt> {
        text::reason("reason", &self.reason)?;
        if self.grace_ms > GRACE_MS_MAX {
            return Err(EngineError::validation(
                ValidationKind::InvalidGraceMs,
                format!("the grace period must be at most {GRACE_MS_MAX} ms, but is {} ms", self.grace_ms),
            )
            .into());
        }

        let now = on.context.now;
        cancel(view, self.flow_id, &self.reason, self.cancellation_policy, now, now.plus(self.grace_ms))
    }
}

impl DecideFlow for CancelFlow {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<CancelHeaderOutcome, Halt> {
        text::reason("reason", &self.reason)?;
        if self.if_open {
            let flow = view.flow(self.flow_id)?;
            let summary = view.summary(self.flow_id)?;
            // An unfinished replay is work left, and makes finished members run again.
            let has_finished = flow.node_count > 0 && summary.counts.ended() == flow.node_count && !summary.work_left;
            if has_finished && flow.sealed && flow.cancelled.is_none() {
                return Err(StateKind::FlowAlreadyTerminal.into());
            }
        }

        let now = on.context.now;
        let outcome = cancel(view, self.flow_id, &self.reason, self.cancellation_policy, now, now)?;
        // Cancel as many of the selected members as fit in this commit.
        Cascade::open(view, on.context, on.limits, self.flow_id, Vec::new())?.run()?;
        Ok(outcome)
    }
}

/// Arguments of `ack_cancel_member`: removes a finished or missing member from the pending cancellations. An unfinished
/// member stays on the list. Never refused.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AckCancelMember {
    /// The id of the flow.
    pub flow_id: FlowId,
    /// The member whose cancel is acknowledged.
    pub execution_id: ExecutionId,
}

impl DecideFlow for AckCancelMember {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        if view.find_flow(FlowKey::Flow(self.flow_id))?.is_some()
            && let Some(member) = view.find_member(self.flow_id, self.execution_id)?
            // Only a finished member may leave the list. Dependencies are not resolved for members on it, so an
            // unfinished one would afterwards wait forever, or continue in a cancelled flow.
            && view.find_execution(self.execution_id)?.is_none_or(|execution| execution.vector().is_terminal())
        {
            let mut cascade = Cascade::open(view, on.context, on.limits, self.flow_id, Vec::new())?;
            cascade.acknowledge(member.ordinal);
            cascade.close()?;
        }
        Ok(())
    }
}

/// The wait that a caller of `cancel_flow` requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CancelWait {
    /// Not at all.
    NoWait,
    /// At most so many milliseconds.
    Timeout(u64),
    /// As long as it takes, up to [`CANCEL_WAIT_MS_MAX`].
    Indefinite,
}

impl CancelWait {
    /// Returns the maximum wait, or `None` if the caller does not wait.
    pub const fn deadline_ms(self) -> Option<u64> {
        match self {
            Self::NoWait => None,
            Self::Timeout(ms) => Some(ms),
            Self::Indefinite => Some(CANCEL_WAIT_MS_MAX),
        }
    }
}

/// The result of waiting for a cancellation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CancelWaited {
    /// Nobody waited.
    NotAtAll,
    /// Every selected member has ended; these could not be cancelled.
    Settled {
        /// In any order.
        failed: Vec<ExecutionId>,
    },
    /// The wait timed out.
    Overran,
}

/// The response of `cancel_flow`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub enum CancelFlowOutcome {
    /// Nothing is left to do.
    Cancelled {
        /// The policy that selects the members to cancel.
        cancellation_policy: CancellationPolicy,
        /// Members.
        #[serde(rename = "member_execution_ids")]
        members: Vec<ExecutionId>,
    },
    /// Members are being ended.
    CancellationScheduled {
        /// The policy that selects the members to cancel.
        cancellation_policy: CancellationPolicy,
        /// The number of members.
        member_count: u32,
        /// Members.
        #[serde(rename = "member_execution_ids")]
        members: Vec<ExecutionId>,
    },
    /// Some could not be ended.
    PartiallyCancelled {
        /// The policy that selects the members to cancel.
        cancellation_policy: CancellationPolicy,
        /// Members.
        #[serde(rename = "member_execution_ids")]
        members: Vec<ExecutionId>,
        /// Those, in the order of the members.
        #[serde(rename = "failed_member_execution_ids")]
        failed_members: Vec<ExecutionId>,
    },
}

/// Builds the result of `cancel_flow` after the wait.
///
/// # Errors
///
/// `timeout` when the wait ended first. The cancellation stands all the same.
pub fn cancel_flow_outcome(
    requested: CancellationPolicy,
    header: CancelHeaderOutcome,
    wait: CancelWait,
    waited: CancelWaited,
) -> Result<CancelFlowOutcome, EngineError> {
    let (cancellation_policy, members, selected) = match header {
        CancelHeaderOutcome::AlreadyTerminal { stored_cancellation_policy, members, .. } => {
            let cancellation_policy = stored_cancellation_policy.unwrap_or(requested);
            return Ok(CancelFlowOutcome::Cancelled { cancellation_policy, members });
        }
        CancelHeaderOutcome::Cancelled { cancellation_policy, members, selected } => {
            (cancellation_policy, members, selected)
        }
    };
    if selected.is_empty() {
        return Ok(CancelFlowOutcome::Cancelled { cancellation_policy, members });
    }

    match waited {
        CancelWaited::NotAtAll => {
            let member_count = members.len() as u32;
            Ok(CancelFlowOutcome::CancellationScheduled { cancellation_policy, member_count, members })
        }
        CancelWaited::Settled { failed } if failed.is_empty() => {
            Ok(CancelFlowOutcome::Cancelled { cancellation_policy, members })
        }
        CancelWaited::Settled { failed } => {
            let failed_members = members.iter().filter(|id| failed.contains(id)).copied().collect();
            Ok(CancelFlowOutcome::PartiallyCancelled { cancellation_policy, members, failed_members })
        }
        CancelWaited::Overran => {
            Err(EngineError::Timeout { op: "cancel_flow", elapsed_ms: wait.deadline_ms().unwrap_or(0) })
        }
    }
}
