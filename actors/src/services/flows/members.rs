//! Implements `list_flow_members`, which lists members with their dependencies.

use super::views::{group, inbound};
use crate::engine::EngineHandle;
use crate::services::executions::reasons::MemberRow;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{EngineResult, FlowMember, FlowMemberPage};
use leasehold_core::error::{EngineError, Entity};
use leasehold_core::ids::FlowId;
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::{Flow, FlowKey, InEdge, InPage, Member};
use leasehold_core::record::{Execution, RecordKey};
use std::sync::Arc;

/// The most dependencies on one page, unless its first member alone has more.
const PAGE_INBOUND: usize = 10_000;

impl EngineHandle {
    /// Reads a page of members. The cursor is the last member's *ordinal*, its position in the flow.
    pub(super) async fn member_page(
        &self,
        flow_id: FlowId,
        cursor: Option<u32>,
        limit: usize,
    ) -> EngineResult<FlowMemberPage> {
        let op = "list_flow_members";
        let flow = self.read_flow::<Flow>(op, FlowKey::Flow(flow_id)).await?;
        let flow = flow.ok_or_else(|| EngineError::not_found(Entity::Flow))?;

        let start = cursor.map_or(0, |last| last.saturating_add(1)).min(flow.node_count);
        let end = start.saturating_add(limit.min(PAGE_MAX) as u32).min(flow.node_count);
        let mut members = self.members(op, &flow, start..end).await?;
        members.truncate(fitting(members.iter().map(|member| member.inbound.staged() as usize)));
        let next_cursor = members.last().map(|last| last.ordinal).filter(|last| last + 1 < flow.node_count);

        let rows = self.rows(op, Partition::flow(flow.partition), members).await?;
        let reasons = self.reasons(op, &rows).await?;
        let members = rows.iter().zip(reasons).map(|(row, reason)| shown(row, reason));
        Ok(FlowMemberPage { members: members.collect::<EngineResult<_>>()?, next_cursor })
    }

    /// Reads the members with these ordinals.
    pub(super) async fn members(
        &self,
        op: &'static str,
        flow: &Flow,
        ordinals: std::ops::Range<u32>,
    ) -> EngineResult<Vec<Arc<Member>>> {
        let ids = self.member_ids(op, flow, ordinals).await?;
        self.read_required(
            op,
            Partition::flow(flow.partition),
            ids.iter().map(|id| FlowKey::Member(flow.flow_id, id.uuid())),
        )
        .await
    }

    /// Reads the executions and dependencies of members.
    pub(super) async fn rows(
        &self,
        op: &'static str,
        partition: Partition,
        members: Vec<Arc<Member>>,
    ) -> EngineResult<Vec<MemberRow>> {
        let keys = members.iter().map(|member| RecordKey::Execution(member.execution_id.uuid()));
        // A missing execution is corruption, unless retention has deleted the whole flow meanwhile.
        let executions = self.read_required::<Execution>(op, partition, keys).await;
        if let (Err(_), Some(member)) = (&executions, members.first()) {
            self.check_flow_exists(op, member.flow_id).await?;
        }
        let executions = executions?;
        let edges = self.in_edges(op, partition, &members).await?;
        let rows = members.into_iter().zip(executions).zip(edges);
        Ok(rows.map(|((member, execution), edges)| (member, execution, edges)).collect())
    }

    /// Reads the dependencies of each member. The first ones are in the member's record, and the rest in separate
    /// pages.
    pub(crate) async fn in_edges(
        &self,
        op: &'static str,
        partition: Partition,
        members: &[Arc<Member>],
    ) -> EngineResult<Vec<Vec<InEdge>>> {
        let pages: Vec<FlowKey> = members.iter().flat_map(|member| member.in_pages()).collect();
        let mut pages = self.read_required::<InPage>(op, partition, pages).await?.into_iter();
        let edges = members.iter().map(|member| {
            let mut edges = member.first_in.clone();
            edges.extend(pages.by_ref().take(member.in_pages().count()).flat_map(|page| page.edges.clone()));
            // Pages may be newer than the member.
            edges.truncate(member.inbound.staged() as usize);
            edges
        });
        Ok(edges.collect())
    }
}

fn shown((member, execution, edges): &MemberRow, reason: Option<String>) -> EngineResult<FlowMember> {
    Ok(FlowMember {
        execution_id: member.execution_id,
        ordinal: member.ordinal,
        name: member.name.clone(),
        execution_kind: execution.spec.kind.to_string(),
        lane_id: execution.lane_id.clone(),
        public_state: execution.vector().public_state(),
        reason,
        edge_group: group(member),
        inbound: (0..).zip(edges).map(|(slot, edge)| inbound(member, slot, edge)).collect::<EngineResult<_>>()?,
    })
}

/// Counts the members that fit on a page, given the dependency count of each. The first member always fits.
fn fitting(inbound: impl Iterator<Item = usize>) -> usize {
    let mut total = 0;
    let mut count = 0;
    for edges in inbound {
        total += edges;
        if count > 0 && total > PAGE_INBOUND {
            break;
        }
        count += 1;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::fitting;

    #[test]
    fn a_page_ends_before_it_has_too_many_dependencies_but_not_before_its_first_member() {
        for (inbound, count) in
            [(vec![], 0), (vec![0, 1, 2], 3), (vec![50_000, 1], 1), (vec![9_999, 1, 1], 2), (vec![1, 50_000], 1)]
        {
            assert_eq!(fitting(inbound.iter().copied()), count, "{inbound:?}");
        }
    }
}
