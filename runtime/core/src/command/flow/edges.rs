//! Adds dependencies to the graph of a [flow](crate::flow), and looks up those of a member.
//!
//! Both ends list a dependency. A member's first few are in its own record, and the rest in pages; `Listed` says where.
//! A dependency's *slot* is its index among the downstream's incoming ones, under which the downstream's `inbound`
//! tracks its state.

use super::view::{FlowView, Halt, missing};
use crate::error::StateKind;
use crate::ids::{EdgeId, ExecutionId, FlowId};
use crate::record::flow::{Edge, FlowKey, InEdge, InPage, Listed, Member, OutEdge, OutPage};
use crate::time::TimestampMs;
use crate::view::Need;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A dependency of a declared flow.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct NewEdge {
    /// Its identity.
    pub edge_id: EdgeId,
    /// The member that must succeed; from this part or an earlier one.
    pub upstream: ExecutionId,
    /// The member that waits for the upstream; from this part or an earlier one.
    pub downstream: ExecutionId,
    /// Any non-empty text makes the upstream's result the downstream's payload.
    pub data_passing_ref: Option<String>,
}

/// When a new dependency starts to block its downstream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Applies {
    /// Immediately, as in a flow that is declared as a whole.
    Now,
    /// Only after `apply_dependency_to_child` is called for it.
    Later,
}

/// Treats an empty `data_passing_ref` as absent.
pub(super) fn data_ref(reference: Option<&str>) -> Option<String> {
    reference.filter(|reference| !reference.is_empty()).map(str::to_owned)
}

/// Adds a dependency between two members.
///
/// # Errors
///
/// `execution_not_in_flow`.
pub(super) fn connect(
    view: &mut FlowView<'_>,
    flow_id: FlowId,
    edge: &NewEdge,
    applies: Applies,
    now: TimestampMs,
) -> Result<(), Halt> {
    let edge_id = edge.edge_id;
    let upstream = edge.upstream;
    let downstream = edge.downstream;
    let data_passing_ref = data_ref(edge.data_passing_ref.as_deref());
    let passes_data = data_passing_ref.is_some();

    // List the dependency at its downstream, where `stage` gives it the next slot.
    let mut to = (*view.find_member(flow_id, downstream)?.ok_or(StateKind::ExecutionNotInFlow)?).clone();
    let slot = to.inbound.stage();
    if applies == Applies::Now {
        to.inbound.apply(slot)?;
    }
    let entry = InEdge { edge_id, upstream, passes_data };
    match Listed::at(slot) {
        Listed::Own(_) => to.first_in.push(entry),
        Listed::Page(page, at) => {
            // The first entry starts a new page, so there is nothing to load.
            let mut next = match at {
                0 => InPage { flow_id, downstream, page, edges: Vec::new() },
                _ => (*in_page(view, &to, page)?).clone(),
            };
            next.edges.push(entry);
            view.put(next);
        }
    }
    view.put(to);

    // List it at its upstream too, and store its own record.
    let mut from = (*view.find_member(flow_id, upstream)?.ok_or(StateKind::ExecutionNotInFlow)?).clone();
    let entry = OutEdge { edge_id, downstream, slot, passes_data };
    match Listed::at(from.out_edges) {
        Listed::Own(_) => from.first_out.push(entry),
        Listed::Page(page, at) => {
            let mut next = match at {
                0 => OutPage { flow_id, upstream, page, edges: Vec::new() },
                _ => (*out_page(view, &from, page)?).clone(),
            };
            next.edges.push(entry);
            view.put(next);
        }
    }
    from.out_edges += 1;
    view.put(from);
    view.put(Edge { edge_id, flow_id, upstream, downstream, slot, data_passing_ref, created_at: now });
    Ok(())
}

/// A page of the dependencies that leave a member.
pub(super) fn out_page(view: &mut FlowView<'_>, member: &Member, page: u32) -> Result<Arc<OutPage>, Halt> {
    let key = FlowKey::OutPage(member.flow_id, member.execution_id.uuid(), page);
    view.find_out_page(key)?.ok_or_else(|| missing(key, member.execution_id))
}

/// A page of the dependencies that enter a member.
pub(super) fn in_page(view: &mut FlowView<'_>, member: &Member, page: u32) -> Result<Arc<InPage>, Halt> {
    let key = FlowKey::InPage(member.flow_id, member.execution_id.uuid(), page);
    view.find_in_page(key)?.ok_or_else(|| missing(key, member.execution_id))
}

/// Returns the members that depend directly on any member of `layer`. Their records are loaded together, so a
/// breadth-first search needs few loads.
pub(super) fn downstreams(
    view: &mut FlowView<'_>,
    flow_id: FlowId,
    layer: &[ExecutionId],
) -> Result<Vec<ExecutionId>, Halt> {
    view.need(layer.iter().map(|id| Need::flow(FlowKey::Member(flow_id, id.uuid()))))?;
    let members = layer.iter().map(|id| view.member(flow_id, *id)).collect::<Result<Vec<_>, _>>()?;
    view.need(members.iter().flat_map(|member| member.out_pages()).map(Need::flow))?;

    let mut found = Vec::new();
    for member in members {
        found.extend(member.first_out.iter().map(|edge| edge.downstream));
        for page in 0..Listed::pages(member.out_edges) {
            found.extend(out_page(view, &member, page)?.edges.iter().map(|edge| edge.downstream));
        }
    }
    Ok(found)
}

/// Every upstream of a member, each once, in the order of their ids.
pub(super) fn upstreams(
    view: &mut FlowView<'_>,
    flow_id: FlowId,
    downstream: ExecutionId,
) -> Result<BTreeSet<ExecutionId>, Halt> {
    let member = view.member(flow_id, downstream)?;
    let upstreams: BTreeSet<_> = in_edges(view, &member)?.iter().map(|edge| edge.upstream).collect();
    view.need(upstreams.iter().map(|id| Need::execution(*id)))?;
    Ok(upstreams)
}

/// Returns the dependencies that enter a member, by slot.
pub(super) fn in_edges(view: &mut FlowView<'_>, member: &Member) -> Result<Vec<InEdge>, Halt> {
    view.need(member.in_pages().map(Need::flow))?;
    let mut edges = member.first_in.clone();
    for page in 0..Listed::pages(member.inbound.staged()) {
        edges.extend(&in_page(view, member, page)?.edges);
    }
    Ok(edges)
}
