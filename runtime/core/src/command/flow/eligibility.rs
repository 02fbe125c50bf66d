//! `evaluate_flow_eligibility` and `project_flow_summary`: read the state of a member and of its flow. Neither writes.
//!
//! A member of a [flow](crate::flow) is *eligible* if its dependencies do not keep it from running.

use super::view::{FlowView, Halt};
use super::{DecideFlow, On};
use crate::flow::GroupState;
use crate::ids::{ExecutionId, FlowId};
use crate::record::flow::FlowKey;
use crate::state::OwnershipState;

/// Arguments of `evaluate_flow_eligibility`. Never refused.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct EvaluateFlowEligibility {
    /// The flow the execution is thought to be in.
    pub flow_id: FlowId,
    /// The id of the execution.
    pub execution_id: ExecutionId,
}

/// The response of `evaluate_flow_eligibility`: the first value that applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FlowEligibility {
    /// There is no such execution.
    NotFound,
    /// It runs, is suspended or has ended.
    NotRunnable,
    /// Somebody holds it.
    Owned,
    /// It has ended.
    Terminal,
    /// A dependency can no longer be satisfied.
    Impossible,
    /// Dependencies are open.
    BlockedByDependencies,
    /// Nothing of the flow keeps it back.
    Eligible,
}

impl FlowEligibility {
    /// The wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NotFound => "not_found",
            Self::NotRunnable => "not_runnable",
            Self::Owned => "owned",
            Self::Terminal => "terminal",
            Self::Impossible => "impossible",
            Self::BlockedByDependencies => "blocked_by_dependencies",
            Self::Eligible => "eligible",
        }
    }
}

impl DecideFlow for EvaluateFlowEligibility {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, _on: &On<'_>) -> Result<FlowEligibility, Halt> {
        let Some(execution) = view.find_execution(self.execution_id)? else { return Ok(FlowEligibility::NotFound) };
        let vector = execution.vector();
        if !vector.is_runnable() {
            return Ok(FlowEligibility::NotRunnable);
        }
        if vector.ownership_state() != OwnershipState::Unowned {
            return Ok(FlowEligibility::Owned);
        }
        if vector.is_terminal() {
            return Ok(FlowEligibility::Terminal);
        }

        let member = match execution.flow_id {
            Some(flow_id) => view.find_member(flow_id, self.execution_id)?,
            None => None,
        };
        // `inbound` tracks the member's dependencies, and `applied` is the number of those that are in force. An
        // execution without a flow or without such dependencies is eligible.
        Ok(match member.map(|member| (member.inbound.applied, member.inbound.state)) {
            None | Some((0, _) | (_, GroupState::Satisfied | GroupState::Cancelled)) => FlowEligibility::Eligible,
            Some((_, GroupState::Impossible)) => FlowEligibility::Impossible,
            Some((_, GroupState::Pending)) => FlowEligibility::BlockedByDependencies,
        })
    }
}

/// Arguments of `project_flow_summary`. Never refused.
///
/// Every commit keeps the flow's counts up to date, so this only returns whether the flow has any members.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ProjectFlowSummary {
    /// The id of the flow.
    pub flow_id: FlowId,
}

impl DecideFlow for ProjectFlowSummary {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, _on: &On<'_>) -> Result<bool, Halt> {
        let Some(flow) = view.find_flow(FlowKey::Flow(self.flow_id))? else { return Ok(false) };
        Ok(flow.node_count > 0)
    }
}
