//! `apply_dependency_to_child`: makes an execution wait for a dependency that `stage_dependency_edge` has added to its
//! [flow](crate::flow).
//!
//! If the execution that it depends on has already finished, the same commit resolves the dependency. The child's
//! condition on all its dependencies (`inbound`) is evaluated again either way, because some of its outcomes must wait
//! until every added dependency is applied.

use super::cascade::Cascade;
use super::edges::data_ref;
use super::parking;
use super::view::{FlowView, Halt};
use super::{DecideFlow, On};
use crate::error::{ConflictKind, EngineError, ValidationKind};
use crate::flow::{Bucket, GroupState, SlotState, check_dependency_kind};
use crate::ids::{EdgeId, ExecutionId, FlowId};
use crate::record::flow::{Edge, FlowKey, OutEdge};
use crate::state::EligibilityState;
use crate::text;

/// Arguments of `apply_dependency_to_child`.
///
/// Refused, in this order, with `execution_not_found`,
/// `execution_already_in_flow` (another one), `invalid_dependency` (not
/// staged, or staged otherwise), `flow_already_terminal` and
/// `edge_group_already_fired`. A dependency that is applied already is
/// recognised before all but the first two.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ApplyDependencyToChild {
    /// The id of the flow.
    pub flow_id: FlowId,
    /// The id of the dependency.
    pub edge_id: EdgeId,
    /// The member that waits for the upstream, as staged.
    pub downstream_execution_id: ExecutionId,
    /// The member that must succeed, as staged.
    pub upstream_execution_id: ExecutionId,
    /// The graph revision that the caller knows. It is stored but not checked.
    pub graph_revision: u64,
    /// Must match the staged dependency.
    pub dependency_kind: String,
    /// Must match the staged dependency.
    pub data_passing_ref: Option<String>,
}

/// The response of `apply_dependency_to_child`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub enum ApplyOutcome {
    /// It waits.
    Applied {
        /// For so many dependencies.
        unsatisfied_count: u32,
    },
    /// It waited before.
    AlreadyApplied,
}

fn invalid(detail: &str) -> Halt {
    EngineError::validation(ValidationKind::InvalidDependency, detail).into()
}

impl ApplyDependencyToChild {
    /// Refuses arguments that differ from the dependency as it was staged.
    fn check_staged(&self, edge: &Edge) -> Result<(), Halt> {
        check_dependency_kind(&self.dependency_kind).map_err(|_| invalid("dependency_kind differs"))?;
        if edge.upstream != self.upstream_execution_id {
            return Err(invalid("upstream_execution_id differs"));
        }
        if edge.downstream != self.downstream_execution_id {
            return Err(invalid("downstream_execution_id differs"));
        }
        if edge.data_passing_ref != data_ref(self.data_passing_ref.as_deref()) {
            return Err(invalid("data_passing_ref differs"));
        }
        Ok(())
    }
}

impl DecideFlow for ApplyDependencyToChild {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<ApplyOutcome, Halt> {
        text::optional(text::label, "data_passing_ref", self.data_passing_ref.as_deref())?;
        let flow_id = self.flow_id;
        let child = self.downstream_execution_id;
        let execution = view.execution(child)?;
        if execution.flow_id.is_some_and(|other| other != flow_id) {
            return Err(ConflictKind::ExecutionAlreadyInFlow.into());
        }

        let edge = view.find_edge(FlowKey::Edge(flow_id, self.edge_id))?.ok_or_else(|| invalid("not staged"))?;
        // A repeat succeeds before the remaining checks, because the join may have fired or the flow ended since.
        if edge.downstream == child && view.member(flow_id, child)?.inbound.slot(edge.slot) != Some(SlotState::Staged) {
            return Ok(ApplyOutcome::AlreadyApplied);
        }
        self.check_staged(&edge)?;
        // Called only for its check: the flow must be sealed and not cancelled. A flow is unsealed only while it is
        // being built from a declaration. Sealing ends that phase, and does not stop the flow from growing afterwards.
        view.growing_flow(flow_id)?;

        let mut member = (*view.member(flow_id, child)?).clone();
        if member.inbound.state != GroupState::Pending {
            return Err(ConflictKind::EdgeGroupAlreadyFired.into());
        }
        member.inbound.apply(edge.slot)?;
        member.last_flow_graph_revision = self.graph_revision;
        if execution.vector().is_runnable() {
            // `running()` counts the applied dependencies that are unresolved. `parking::block` marks the execution as
            // blocked by them, and is unrelated to a workflow's park.
            let detail = format!("{} dep(s) unresolved incl {}", member.inbound.running(), self.edge_id);
            let before = parking::block(view, &execution, detail, on.context)?;
            // `beneath` keeps the delay or block that applies in addition to the dependencies. Save it only at the
            // first block, because after that the execution's state shows only the dependencies.
            if execution.vector().eligibility_state() != EligibilityState::BlockedByDependencies {
                member.beneath = before;
            }
        }

        let outcome = view.execution(edge.upstream)?.vector().terminal_outcome();
        // Some verdicts need every staged dependency to be applied, such as that all upstreams have succeeded, or that
        // too few can. Applying the last one can therefore fire the join.
        let resolution = member.inbound.evaluate(on.context.now);
        let mut cascade = Cascade::open(view, on.context, on.limits, flow_id, Vec::new())?;
        // Write the changed member, and unblock or skip it if its join has fired.
        cascade.settle(member, resolution)?;
        // A `Bucket` is the category in which the join counts an outcome. It is `None` while the upstream is
        // unfinished.
        if let Some(bucket) = Bucket::of(outcome) {
            let out =
                OutEdge { edge_id: edge.edge_id, downstream: child, slot: edge.slot, passes_data: edge.passes_data() };
            cascade.resolve(edge.upstream, &out, bucket)?;
        }
        // Pass the consequences on to further members, as far as one commit has room.
        cascade.run()?;
        Ok(ApplyOutcome::Applied { unsatisfied_count: view.member(flow_id, child)?.inbound.running() })
    }
}
