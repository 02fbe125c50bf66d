//! `stage_dependency_edge`: one more dependency of the graph. Nothing waits
//! for it before it is applied.

use super::edges::{Counts, NewEdge, connect, data_ref, downstreams};
use super::view::{FlowView, Halt};
use super::{DecideFlow, On};
use crate::erasure::result_erased;
use crate::error::{ConflictKind, StateKind};
use crate::flow::{CYCLE_SEARCH_NODES_MAX, Reach, check_dependency_kind, check_edges, check_revision, reaches};
use crate::ids::{EdgeId, ExecutionId, FlowId};
use crate::record::flow::FlowKey;
use crate::text;

/// Arguments of `stage_dependency_edge`.
///
/// Refused, in this order, with `invalid_input` (texts, dependency kind),
/// `self_referencing_edge`, `flow_not_found`, `flow_already_terminal`,
/// `stale_graph_revision`, `execution_not_in_flow` (upstream, then
/// downstream), `cycle_detected`, `dependency_already_exists`,
/// `not_runnable` (the downstream has ended) and `invalid_input` (the flow is
/// full).
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StageDependencyEdge {
    /// The id of the flow.
    pub flow_id: FlowId,
    /// Minted by the caller.
    pub edge_id: EdgeId,
    /// The member that must succeed.
    pub upstream_execution_id: ExecutionId,
    /// The member that waits for the upstream.
    pub downstream_execution_id: ExecutionId,
    /// Only `success_only` exists.
    pub dependency_kind: String,
    /// Not empty: the upstream's result becomes the downstream's payload.
    /// At most [`text::KIND_BYTES_MAX`] bytes.
    pub data_passing_ref: Option<String>,
    /// The revision the caller knows.
    pub expected_graph_revision: u64,
}

/// Answer of `stage_dependency_edge`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Staged {
    /// The dependency.
    pub edge_id: EdgeId,
    /// The revision the graph has now.
    pub new_graph_revision: u64,
}

impl DecideFlow for StageDependencyEdge {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Staged, Halt> {
        let (flow_id, edge_id) = (self.flow_id, self.edge_id);
        let (upstream, downstream) = (self.upstream_execution_id, self.downstream_execution_id);
        check_dependency_kind(&self.dependency_kind)?;
        text::optional(text::label, "data_passing_ref", self.data_passing_ref.as_deref())?;
        if upstream == downstream {
            return Err(ConflictKind::SelfReferencingEdge.into());
        }
        let flow = view.growing_flow(flow_id)?;
        check_revision(self.expected_graph_revision, flow.graph_revision)?;
        for end in [upstream, downstream] {
            view.find_member(flow_id, end)?.ok_or(StateKind::ExecutionNotInFlow)?;
        }
        let search = reaches(downstream, upstream, CYCLE_SEARCH_NODES_MAX, |layer| downstreams(view, flow_id, layer))?;
        if search != Reach::Unreached {
            return Err(ConflictKind::CycleDetected.into());
        }
        if let Some(existing) = view.find_edge(FlowKey::Edge(flow_id, edge_id))? {
            return Err(ConflictKind::DependencyAlreadyExists(Box::new((*existing).clone())).into());
        }
        if view.execution(downstream)?.vector().is_terminal() {
            return Err(StateKind::NotRunnable.into());
        }
        if data_ref(self.data_passing_ref.as_deref()).is_some() && view.execution(upstream)?.is_result_erased() {
            return Err(result_erased(upstream).into());
        }
        check_edges(flow.edge_count as usize + 1)?;

        let now = on.context.now;
        let mut next = (*flow).clone();
        next.edge_count += 1;
        next.graph_revision += 1;
        next.last_mutation_at = now;
        let new_graph_revision = next.graph_revision;
        view.put(next);
        let data_passing_ref = self.data_passing_ref.clone();
        let edge = NewEdge { edge_id, upstream, downstream, data_passing_ref };
        connect(view, flow_id, &edge, Counts::Later, now)?;
        Ok(Staged { edge_id, new_graph_revision })
    }
}
