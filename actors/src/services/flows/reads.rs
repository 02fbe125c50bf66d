//! Reads flows directly from the store.
//!
//! A flow's `Flow` record, its summary, its members and its dependencies are separate records in the same partition.

use super::views::{flow_snapshot, group};
use crate::engine::records::{required, typed, unless_removed};
use crate::engine::{EngineHandle, paging};
use leasehold_backend::StoreError;
use leasehold_contract::{EdgeDirection, EdgeSnapshot, EngineResult, FlowEntry, FlowPage, FlowSnapshot, FlowStatus};
use leasehold_core::error::EngineError;
use leasehold_core::flow::{EdgeGroupPolicy, Graph, PublicFlowState};
use leasehold_core::ids::{EdgeId, ExecutionId, FlowId};
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::{
    Edge, Flow, FlowKey, FlowRecord, FlowSummary, InPage, Member, MemberPage, OutPage, PAGE_MEMBERS,
};
use leasehold_core::record::{Record, RecordKey, RecordKind};
use std::sync::Arc;

impl EngineHandle {
    pub(super) async fn flow_snapshot(&self, flow_id: FlowId) -> EngineResult<Option<FlowSnapshot>> {
        const OP: &str = "describe_flow";
        let home = self.flow_home(flow_id);
        let keys = [FlowKey::Flow(flow_id).into(), FlowKey::Summary(flow_id).into()];
        let loaded = self.env.backend.load(home, &keys, &[]).await.map_err(self.store_failed(OP))?;
        let mut records = loaded.records.into_iter();
        let Some(flow) = typed::<Flow>(&keys[0], records.next().flatten())? else { return Ok(None) };
        let summary = required::<FlowSummary>(&keys[1], records.next().flatten())?;
        let members = self.members(OP, &flow, 0..flow.node_count).await?;
        let groups = members.iter().filter_map(|member| group(member)).collect();
        let state = self.flow_state(OP, &flow, &summary).await?;
        Ok(Some(flow_snapshot(&flow, &summary, state, groups)))
    }

    /// Returns the state of a flow. Reads its graph only when all members have ended, some without success.
    pub(super) async fn flow_state(
        &self,
        op: &'static str,
        flow: &Flow,
        summary: &FlowSummary,
    ) -> EngineResult<PublicFlowState> {
        let by_counts = flow.public_flow_state(summary);
        if by_counts != PublicFlowState::Failed {
            return Ok(by_counts);
        }
        let members = self.members(op, flow, 0..flow.node_count).await?;
        // If every member needs all of its dependencies, no failure can have been tolerated.
        if members.iter().all(|member| member.inbound.policy() == EdgeGroupPolicy::AllOf) {
            return Ok(by_counts);
        }
        Ok(Graph::new(self.rows(op, Partition::flow(flow.partition), members).await?)?.state())
    }

    /// Reads all members of a flow with their executions and dependencies.
    pub(crate) async fn graph(&self, op: &'static str, flow_id: FlowId) -> EngineResult<Graph> {
        let flow = self.read_flow::<Flow>(op, FlowKey::Flow(flow_id)).await?;
        let flow = flow.ok_or(EngineError::not_found(leasehold_core::error::Entity::Flow))?;
        let members = self.members(op, &flow, 0..flow.node_count).await?;
        Graph::new(self.rows(op, Partition::flow(flow.partition), members).await?)
    }

    /// Returns the ids of the members at these positions, which must be below `flow.node_count`.
    pub(super) async fn member_ids(
        &self,
        op: &'static str,
        flow: &Flow,
        ordinals: std::ops::Range<u32>,
    ) -> EngineResult<Vec<ExecutionId>> {
        if ordinals.is_empty() {
            return Ok(Vec::new());
        }
        let pages = ordinals.start / PAGE_MEMBERS..ordinals.end.div_ceil(PAGE_MEMBERS);
        let first = pages.start * PAGE_MEMBERS;
        let keys = pages.map(|page| FlowKey::MemberPage(flow.flow_id, page));
        let pages: Vec<Arc<MemberPage>> = self.read_required(op, Partition::flow(flow.partition), keys).await?;
        let ids: Vec<_> = pages.iter().flat_map(|page| page.members.iter().copied()).collect();
        let range = (ordinals.start - first) as usize..(ordinals.end - first) as usize;
        let missing =
            || EngineError::corruption("flow_member_page", "members", "fewer members than the flow's header records");
        Ok(ids.get(range).ok_or_else(missing)?.to_vec())
    }

    pub(super) async fn edge_snapshot(&self, flow_id: FlowId, edge_id: EdgeId) -> EngineResult<Option<EdgeSnapshot>> {
        let found = self.read_flow::<Edge>("describe_edge", FlowKey::Edge(flow_id, edge_id)).await?;
        Ok(found.map(|found| (&*found).into()))
    }

    pub(super) async fn edges(&self, flow_id: FlowId, direction: EdgeDirection) -> EngineResult<Vec<EdgeSnapshot>> {
        const OP: &str = "list_edges";
        let home = self.flow_home(flow_id);
        let (EdgeDirection::Outgoing(end) | EdgeDirection::Incoming(end)) = direction;
        let Some(member) = self.read_flow::<Member>(OP, FlowKey::Member(flow_id, end.uuid())).await? else {
            return Ok(Vec::new());
        };
        if member.execution_id != end {
            return Ok(Vec::new());
        }

        let mut ids: Vec<EdgeId> = match direction {
            EdgeDirection::Outgoing(_) => {
                let pages: Vec<Arc<OutPage>> = self.read_required(OP, home, member.out_pages()).await?;
                let further = pages.iter().flat_map(|page| &page.edges);
                member.first_out.iter().chain(further).map(|edge| edge.edge_id).collect()
            }
            EdgeDirection::Incoming(_) => {
                let pages: Vec<Arc<InPage>> = self.read_required(OP, home, member.in_pages()).await?;
                let further = pages.iter().flat_map(|page| &page.edges);
                member.first_in.iter().chain(further).map(|edge| edge.edge_id).collect()
            }
        };
        ids.sort_unstable();
        let edges: Vec<Arc<Edge>> =
            self.read_required(OP, home, ids.iter().map(|id| FlowKey::Edge(flow_id, *id))).await?;
        Ok(edges.iter().map(|found| (&**found).into()).collect())
    }

    pub(super) async fn flow_page(
        &self,
        partition: Partition,
        cursor: Option<FlowId>,
        limit: usize,
    ) -> EngineResult<FlowPage> {
        const OP: &str = "list_flows";
        let index = self.flow_partition(partition)?;
        if let Some(foreign) = cursor.filter(|id| self.flow_home(*id) != index) {
            let detail = format!("cursor {foreign} is not in partition {partition}; use a cursor from its own pages");
            return Err(EngineError::invalid_input(detail));
        }

        let backend = &self.env.backend;
        let page = paging::page(
            cursor,
            limit,
            |flow: &Arc<Flow>| flow.flow_id,
            |after, limit| async move {
                let after = after.map(|id| RecordKey::Flow(FlowKey::Flow(id)));
                let records = backend.scan_kept(index, RecordKind::Flow.into(), after.as_ref(), limit).await?;
                records.into_iter().map(header).collect::<Result<Vec<_>, _>>().map_err(StoreError::Corrupt)
            },
        );
        let (flows, next_cursor) = page.await.map_err(self.store_failed(OP))?;

        // Retention may delete a flow after the scan. Its status is then unknown.
        let keys: Vec<RecordKey> = flows.iter().map(|flow| FlowKey::Summary(flow.flow_id).into()).collect();
        let summaries = self.read(OP, index, &keys).await?;
        let mut entries = Vec::with_capacity(flows.len());
        for (flow, (key, summary)) in flows.iter().zip(keys.iter().zip(summaries)) {
            let status = match typed::<FlowSummary>(key, summary)? {
                Some(summary) => {
                    unless_removed(self.flow_state(OP, flow, &summary).await)?.map_or(FlowStatus::Unknown, Into::into)
                }
                None => FlowStatus::Unknown,
            };
            entries.push(FlowEntry { flow_id: flow.flow_id, created_at: flow.created_at, status });
        }
        Ok(FlowPage { flows: entries, next_cursor })
    }

    pub(super) async fn flow_tag(&self, flow_id: FlowId, key: &str) -> EngineResult<Option<String>> {
        let flow = self.read_flow::<Flow>("get_flow_tag", FlowKey::Flow(flow_id)).await?;
        Ok(flow.and_then(|flow| flow.tags.get(key).cloned()))
    }
}

pub(super) fn header(record: Record) -> EngineResult<Arc<Flow>> {
    let key = record.key();
    match record {
        Record::Flow(FlowRecord::Flow(flow)) => Ok(flow),
        _ => Err(crate::engine::records::wrong_kind(&key)),
    }
}
