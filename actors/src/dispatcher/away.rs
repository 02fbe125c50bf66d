//! Holds the ready work of other nodes, and spends credits on it.

use super::needs::{Need, Needs};
use super::{WorkerKey, WorkerSpec};
use crate::watched::Changes;
use leasehold_contract::Task;
use leasehold_core::ids::NodeId;
use std::collections::BTreeMap;
use tokio::sync::mpsc;

/// The most credits of one claim at another node.
const FETCH_MAX: u32 = 128;
/// Work elsewhere competes with work at home once its rank is ahead by so many milliseconds.
pub(super) const AHEAD_MS: i64 = 1000;

/// Another node is to claim for a worker. Its credits are subtracted already.
pub(crate) struct Fetch {
    pub node: NodeId,
    pub worker: WorkerKey,
    pub spec: WorkerSpec,
    pub credits: u32,
    pub sink: mpsc::Sender<Vec<Task>>,
}

/// The board's part in a cluster.
pub(super) struct Away {
    pub needs: BTreeMap<NodeId, Needs>,
    /// Counts the lists of this node's own needs.
    pub serial: u64,
    /// It holds at most one entry for each credit.
    pub fetches: mpsc::UnboundedSender<Fetch>,
    /// Wakes the streams of news.
    pub news: Changes,
}

impl Away {
    pub fn has_work(&self) -> bool {
        self.needs.values().any(|needs| !needs.groups.is_empty())
    }

    /// Replaces the needs of a node, unless newer ones are known.
    pub fn set(&mut self, node: NodeId, needs: Needs) {
        let known = self.needs.entry(node).or_default();
        if known.serial < needs.serial {
            *known = needs;
        }
    }

    /// Returns the best need that a worker can meet.
    pub fn best(&mut self, spec: &WorkerSpec) -> Option<(NodeId, &mut Need)> {
        let all = self.needs.iter_mut().flat_map(|(node, needs)| needs.groups.iter_mut().map(|need| (*node, need)));
        all.filter(|(_, need)| {
            need.count > 0 && spec.lanes.contains(&need.lane_id) && need.requirements.is_subset_of(&spec.capabilities)
        })
        .min_by_key(|(_, need)| need.rank)
    }
}

impl Need {
    /// Subtracts a claim, and returns its size.
    pub(super) fn spend(&mut self, credits: u32) -> u32 {
        let spent = credits.min(self.count).min(FETCH_MAX);
        self.count -= spent;
        spent
    }
}
