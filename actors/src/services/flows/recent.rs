//! Implements `list_recent_flows`, which lists the flows of all partitions, newest first.
//!
//! There is no index by time. Instead, each owner remembers the newest flows of its partitions, in the `flows` of each
//! partition's in-memory statistics (its *tally*). This module merges those lists. It scans a partition only the first
//! time after a takeover, when a page reaches beyond what the owner remembers, or when no owner responds.

use super::reads::header;
use crate::engine::records::unless_removed;
use crate::engine::{EngineHandle, remote_calls};
use crate::shared::meters::newest::{FlowCursor, KEPT_MAX, NewestFlows};
use futures::future::join;
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{EngineResult, RecentFlow, RecentFlowPage};
use leasehold_core::error::EngineError;
use leasehold_core::ids::{FlowId, Namespace};
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::{Flow, FlowKey, FlowSummary};
use leasehold_core::record::{Record, RecordKind};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const OP: &str = "list_recent_flows";

/// The request to each node: the newest `count` flows before a cursor, optionally of `only` one namespace.
#[derive(Serialize, Deserialize)]
pub(crate) struct Wanted {
    only: Option<Namespace>,
    before: Option<FlowCursor>,
    count: usize,
}

/// The newest wanted flows of some partitions.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Newest {
    /// The partitions that `places` covers.
    partitions: BTreeSet<u16>,
    /// The creation time and id of each flow, oldest first.
    places: BTreeSet<FlowCursor>,
}

impl Newest {
    /// Adds a flow if it is wanted, and drops the oldest one if there are then too many.
    fn offer(&mut self, wanted: &Wanted, place: FlowCursor, namespace: &Namespace) {
        if wanted.before.is_none_or(|end| place < end) && wanted.only.as_ref().is_none_or(|only| only == namespace) {
            self.places.insert(place);
            if self.places.len() > wanted.count {
                self.places.pop_first();
            }
        }
    }
}

impl EngineHandle {
    pub(crate) async fn recent_flows(
        &self,
        only: Option<&Namespace>,
        cursor: Option<FlowId>,
        limit: usize,
    ) -> EngineResult<RecentFlowPage> {
        let limit = limit.min(PAGE_MAX);
        let mut wanted = Wanted { only: only.cloned(), before: None, count: limit + 1 };
        let is_own = |flow: &Arc<Flow>| only.is_none_or(|namespace| *namespace == flow.namespace);
        if let Some(id) = cursor {
            let flow = self.read_flow::<Flow>(OP, FlowKey::Flow(id)).await?.filter(is_own);
            let flow = flow.ok_or_else(|| EngineError::invalid_input(format!("cursor: there is no flow {id}")))?;
            wanted.before = Some((flow.created_at, id));
        }

        // Skip the flows that retention has deleted meanwhile.
        let newest = self.newest_flows(&wanted).await?;
        let mut flows = Vec::new();
        for &(_, flow_id) in newest.iter().rev().take(limit) {
            let Some(flow) = self.read_flow::<Flow>(OP, FlowKey::Flow(flow_id)).await?.filter(is_own) else { continue };
            let Some(summary) = self.read_flow::<FlowSummary>(OP, FlowKey::Summary(flow_id)).await? else { continue };
            let Some(public_flow_state) = unless_removed(self.flow_state(OP, &flow, &summary).await)? else { continue };
            flows.push(RecentFlow {
                flow_id,
                flow_kind: flow.flow_kind.clone(),
                namespace: flow.namespace.clone(),
                public_flow_state,
                node_count: flow.node_count,
                created_at: flow.created_at,
            });
        }
        let next_cursor = flows.last().map(|last| last.flow_id).filter(|_| newest.len() > limit);
        Ok(RecentFlowPage { flows, next_cursor })
    }

    /// Returns the wanted flows, and maybe older ones.
    async fn newest_flows(&self, wanted: &Wanted) -> EngineResult<BTreeSet<FlowCursor>> {
        let others = remote_calls::call_all::<Newest>(self, remote_calls::NEWEST_FLOWS, wanted);
        let (own, others) = join(self.newest_flows_here(wanted), others).await;
        let mut newest = own?;
        for other in others {
            newest.partitions.extend(other.partitions);
            newest.places.extend(other.places);
        }
        for partition in self.env.options.partitions.flows() {
            if !newest.partitions.contains(&partition.index) {
                self.scan_flows(partition, wanted, &mut newest).await?;
            }
        }
        Ok(newest.places)
    }

    /// Returns the wanted flows of this node's partitions.
    pub(crate) async fn newest_flows_here(&self, wanted: &Wanted) -> EngineResult<Newest> {
        let mut tallies = self.env.meters.tallies();
        let mut newest = Newest::default();
        tallies.retain(|partition, _| partition.holds_executions());
        // Copy each list, so that the flows offered here and the completeness check below see the same state.
        let kept: Vec<_> = tallies.values().map(|tally| tally.lock().flows.clone()).collect();
        for (place, namespace) in kept.iter().flat_map(NewestFlows::iter) {
            newest.offer(wanted, *place, namespace);
        }

        // Scan a partition unless its list is complete back to the oldest flow of a full page.
        for ((partition, tally), kept) in tallies.into_iter().zip(kept) {
            newest.partitions.insert(partition.index);
            if !kept.is_whole_after(newest.places.first().copied().filter(|_| newest.places.len() >= wanted.count)) {
                // Fill the partition's list from the scan, so that later calls need not repeat it.
                let mark = tally.lock().flows.mark();
                let scanned = self.scan_flows(partition, wanted, &mut newest).await?;
                tally.lock().flows.learn(mark, scanned);
            }
        }
        Ok(newest)
    }

    /// Scans all flows of a partition into `newest`. Returns the partition's newest flows, whether wanted or not.
    async fn scan_flows(
        &self,
        partition: Partition,
        wanted: &Wanted,
        newest: &mut Newest,
    ) -> EngineResult<BTreeMap<FlowCursor, Namespace>> {
        let mut after = None;
        let mut scanned = BTreeMap::new();
        loop {
            let page = self.env.backend.scan_kept(partition, RecordKind::Flow.into(), after.as_ref(), PAGE_MAX).await;
            let page = page.map_err(self.store_failed(OP))?;
            after = page.last().map(Record::key).filter(|_| page.len() == PAGE_MAX);
            for record in page {
                let flow = header(record)?;
                newest.offer(wanted, (flow.created_at, flow.flow_id), &flow.namespace);
                scanned.insert((flow.created_at, flow.flow_id), flow.namespace.clone());
                if scanned.len() > KEPT_MAX + 1 {
                    scanned.pop_first();
                }
            }
            if after.is_none() {
                return Ok(scanned);
            }
        }
    }
}
