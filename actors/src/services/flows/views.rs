//! Converts the stored records of a flow to the types that the API returns.

use leasehold_contract::{EdgeGroupSnapshot, FlowSnapshot, InboundEdge};
use leasehold_core::error::EngineError;
use leasehold_core::flow::PublicFlowState;
use leasehold_core::record::flow::{Flow, FlowSummary, InEdge, Member};

/// A flow as `describe_flow` shows it.
pub(super) fn flow_snapshot(
    flow: &Flow,
    summary: &FlowSummary,
    public_flow_state: PublicFlowState,
    edge_groups: Vec<EdgeGroupSnapshot>,
) -> FlowSnapshot {
    FlowSnapshot {
        flow_id: flow.flow_id,
        flow_kind: flow.flow_kind.clone(),
        namespace: flow.namespace.clone(),
        public_flow_state,
        graph_revision: flow.graph_revision,
        node_count: flow.node_count,
        edge_count: flow.edge_count,
        created_at: flow.created_at,
        last_mutation_at: flow.last_mutation_at,
        cancelled: flow.cancelled.clone(),
        tags: (*flow.tags).clone(),
        counts: summary.counts.clone(),
        last_summary_update_at: summary.last_summary_update_at,
        edge_groups,
    }
}

/// Counts a member's dependencies by their outcome, or returns `None` if it has none.
pub(super) fn group(member: &Member) -> Option<EdgeGroupSnapshot> {
    let group = &member.inbound;
    (group.staged() > 0).then(|| EdgeGroupSnapshot {
        downstream_execution_id: member.execution_id,
        policy: group.policy(),
        total_deps: group.applied,
        satisfied_count: group.succeeded,
        failed_count: group.failed,
        skipped_count: group.skipped,
        running_count: group.running(),
        group_state: group.state,
    })
}

/// Describes one dependency of a member. `slot` is its index among that member's dependencies.
pub(super) fn inbound(member: &Member, slot: u32, edge: &InEdge) -> Result<InboundEdge, EngineError> {
    let no_place = || EngineError::corruption("flow_member", "inbound", &format!("no dependency at index {slot}"));
    Ok(InboundEdge {
        edge_id: edge.edge_id,
        upstream_execution_id: edge.upstream,
        state: member.inbound.slot(slot).ok_or_else(no_place)?,
        passes_data: edge.passes_data,
    })
}
