//! Requests and answers that move, compare and repeat work.

use crate::values::Named;
use leasehold_contract::{ReplayFlow, ReplayedMember, RescheduleExecution, Rescheduled};
use leasehold_core::ids::FlowId;
use leasehold_core::state::PublicState;
use leasehold_core::time::Rfc3339;
use leasehold_input::Instant;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The request of `reschedule_execution`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RescheduleExecutionRequest {
    pub execution_id: Option<String>,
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

/// The answer of `reschedule_execution`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RescheduleExecutionAnswer {
    pub outcome: String,
    #[serde(flatten)]
    pub execution: Named,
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

/// The answer of `compare_execution`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CompareExecutionAnswer {
    /// Some of `kind`, `payload`, `lane` and `policy`.
    pub differs: Vec<String>,
}

/// The request of `replay_flow`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReplayFlowRequest {
    pub flow_id: Option<String>,
    pub from: Option<String>,
    pub requested_by: Option<String>,
    pub reason: Option<String>,
}

impl From<ReplayFlow> for ReplayFlowRequest {
    fn from(args: ReplayFlow) -> Self {
        Self { from: args.from, requested_by: args.requested_by, reason: args.reason, flow_id: None }
    }
}

/// A member that runs again.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplayedMemberView {
    pub name: Option<String>,
    #[serde(flatten)]
    pub execution: Named,
}

impl From<ReplayedMemberView> for ReplayedMember {
    fn from(member: ReplayedMemberView) -> Self {
        Self { execution_id: member.execution.execution_id, name: member.name }
    }
}

/// The answer of `replay_flow`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplayFlowAnswer {
    pub outcome: String,
    pub flow_id: FlowId,
    pub members: Vec<ReplayedMemberView>,
}
