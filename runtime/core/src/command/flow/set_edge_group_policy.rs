//! `set_edge_group_policy`: sets how many of a flow member's dependencies must succeed before it runs.
//!
//! The edge group is the member's [join](crate::flow), stored as `inbound`. Its policy can be set only before the
//! member's first dependency is added ("staged").

use super::view::{FlowView, Halt};
use super::{DecideFlow, On};
use crate::error::{EngineError, StateKind};
use crate::flow::PolicySpec;
use crate::ids::{ExecutionId, FlowId};

/// Arguments of `set_edge_group_policy`.
///
/// Refused, in this order, with `flow_not_found`, `invalid_input` (the
/// policy), `execution_not_in_flow` and `invalid_input` (dependencies are
/// staged).
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SetEdgeGroupPolicy {
    /// The id of the flow.
    pub flow_id: FlowId,
    /// The member that the join belongs to.
    pub downstream_execution_id: ExecutionId,
    /// The policy, as the caller writes it.
    pub policy: PolicySpec,
}

/// The response of `set_edge_group_policy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub enum SetPolicyOutcome {
    /// It is in force.
    Set,
    /// It was in force before.
    AlreadySet,
}

impl DecideFlow for SetEdgeGroupPolicy {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<SetPolicyOutcome, Halt> {
        // Called only to refuse an unknown flow.
        view.flow(self.flow_id)?;
        let policy = self.policy.check()?;
        let member =
            view.find_member(self.flow_id, self.downstream_execution_id)?.ok_or(StateKind::ExecutionNotInFlow)?;
        if member.inbound.staged() > 0 {
            return Err(
                EngineError::invalid_input("edge_group_policy_already_fixed: dependencies already staged").into()
            );
        }
        if member.inbound.policy == Some(policy) {
            return Ok(SetPolicyOutcome::AlreadySet);
        }

        let mut next = (*member).clone();
        next.inbound.policy = Some(policy);
        next.last_dependency_update_at = on.context.now;
        view.put(next);
        Ok(SetPolicyOutcome::Set)
    }
}
