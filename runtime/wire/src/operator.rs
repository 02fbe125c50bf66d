//! Defines the HTTP requests and responses that reschedule an execution, compare it with a request, and replay a flow.

use crate::values::Named;
use leasehold_contract::{ReplayFlow, ReplayedMember, RescheduleExecution, Rescheduled};
use leasehold_core::ids::FlowId;
use leasehold_core::state::PublicState;
use leasehold_core::time::Rfc3339;
use leasehold_input::Instant;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The request of `reschedule_execution`. It also works on an execution that is waiting for a retry.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RescheduleExecutionRequest {
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// The time before which the execution does not run.
    pub delay_until: Option<Instant>,
    /// Counts from now on the store's clock.
    pub delay_ms: Option<u64>,
}

impl From<RescheduleExecution> for RescheduleExecutionRequest {
    fn from(args: RescheduleExecution) -> Self {
        Self {
            delay_until: args.delay_until.map(Instant),
            delay_ms: args.delay_until.is_none().then_some(0),
            execution_id: None,
        }
    }
}

/// The response of `reschedule_execution`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RescheduleExecutionAnswer {
    /// Always `rescheduled`.
    pub outcome: String,
    /// The execution.
    #[serde(flatten)]
    pub execution: Named,
    /// The state of the execution.
    pub public_state: PublicState,
    /// Null if it may run at once.
    pub due_at: Option<Rfc3339>,
}

impl From<RescheduleExecutionAnswer> for Rescheduled {
    fn from(answer: RescheduleExecutionAnswer) -> Self {
        Self {
            execution_id: answer.execution.execution_id,
            public_state: answer.public_state,
            delay_until: answer.due_at.map(|at| at.0),
        }
    }
}

/// The response of `compare_execution`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CompareExecutionAnswer {
    /// Some of `kind`, `payload`, `lane` and `policy`.
    pub differs: Vec<String>,
}

/// The request of `replay_flow`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReplayFlowRequest {
    /// Must name the flow of the path, if given.
    pub flow_id: Option<String>,
    /// The member to start at; the failed members by default.
    pub from: Option<String>,
    /// The party that requested it.
    pub requested_by: Option<String>,
    /// The reason, for people.
    pub reason: Option<String>,
    /// Replays even if that could build on reversed work, such as shipping an order that was refunded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// The `replays` that you last saw. Refused with `replayed_since` if the member `from` has been replayed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_replays: Option<u32>,
}

impl From<ReplayFlow> for ReplayFlowRequest {
    fn from(args: ReplayFlow) -> Self {
        let ReplayFlow { from, requested_by, reason, force, if_replays, .. } = args;
        Self { from, requested_by, reason, force, if_replays, flow_id: None }
    }
}

/// A member that runs again.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplayedMemberView {
    /// The member's name within its flow.
    pub name: Option<String>,
    /// The execution.
    #[serde(flatten)]
    pub execution: Named,
}

impl From<ReplayedMemberView> for ReplayedMember {
    fn from(member: ReplayedMemberView) -> Self {
        Self { execution_id: member.execution.execution_id, name: member.name }
    }
}

/// The response of `replay_flow`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplayFlowAnswer {
    /// `replayed` or `nothing_to_replay`.
    pub outcome: String,
    /// The flow.
    pub flow_id: FlowId,
    /// The members that run again.
    pub members: Vec<ReplayedMemberView>,
}
