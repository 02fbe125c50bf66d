//! Tracks the ready work that other nodes advertise, so that this node's workers can claim it.
//!
//! A node may take up to 500 ms to notice tasks that become ready on another node, unless they have a higher priority
//! than those already waiting.
//!
//! Each node advertises a list of [needs](super::needs). They are compared by
//! [rank](leasehold_core::record::Execution::rank) and priority [band](leasehold_core::record::band), and a [`Fetch`]
//! spends some of a worker's credits (requests for one task) on one of them.

use super::needs::{Floors, Need, Needs};
use super::{WorkerKey, WorkerSpec};
use crate::shared::watched::Changes;
use crate::write::admission_queue::QueuePosition;
use leasehold_backend::ReadyGroup;
use leasehold_contract::Task;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, NodeId};
use leasehold_core::record::band;
use std::collections::BTreeMap;
use tokio::sync::mpsc;

/// The most credits of one claim at another node.
pub(super) const FETCH_MAX: u32 = 128;
/// Remote work competes with local work of the same priority once it is this many milliseconds older.
pub(super) const AHEAD_MS: i64 = 1000;

/// A claim to send to another node for a local worker. The worker's credits are already subtracted.
pub(crate) struct Fetch {
    pub node: NodeId,
    pub worker: WorkerKey,
    pub spec: WorkerSpec,
    pub credits: u32,
    /// For each lane, the least urgent band that the claim may take, because work of that band waits elsewhere.
    pub floors: Floors,
    /// Set if the work may have a quota: the claim's position in the admission queue, and its rank.
    /// Claims with a better (lower) rank go first.
    pub position: Option<(QueuePosition, i64)>,
    pub sink: mpsc::Sender<Vec<Task>>,
}

/// The state that the board has only in a cluster.
pub(super) struct RemoteWork {
    /// The ready work that each node advertises (its *needs*), and true if the node is in another zone.
    pub needs: BTreeMap<NodeId, (Needs, bool)>,
    /// The serial number of the last list of ready work that this node advertised.
    pub serial: u64,
    /// Outgoing claims. Each costs at least one credit, which bounds the channel.
    pub fetches: mpsc::UnboundedSender<Fetch>,
    /// Wakes the streams that send this node's ready work to its peers.
    pub status_changed: Changes,
}

impl RemoteWork {
    pub fn has_work(&self) -> bool {
        self.needs.values().any(|(needs, _)| !needs.groups.is_empty())
    }

    /// Iterates over the lanes that have work. A lane may appear several times.
    pub fn lanes(&self) -> impl Iterator<Item = &LaneId> {
        let all = self.needs.values().flat_map(|(needs, _)| &needs.groups);
        all.filter(|need| need.count > 0).map(|need| &need.lane_id)
    }

    /// Replaces the needs of a node, unless newer ones are known.
    pub fn set(&mut self, node: NodeId, needs: Needs, is_other_zone: bool) {
        let known = self.needs.entry(node).or_default();
        if known.0.serial < needs.serial {
            *known = (needs, is_other_zone);
        }
    }

    /// Returns the best remote work that a worker can run. Work in another zone has a penalty of [`AHEAD_MS`].
    pub fn best(&mut self, lanes: &[LaneId], offered: &CapabilitySet) -> Option<(NodeId, &mut Need)> {
        let all = self.needs.iter_mut().flat_map(|(node, (needs, is_other_zone))| {
            let handicap = if *is_other_zone { AHEAD_MS } else { 0 };
            needs.groups.iter_mut().map(move |need| (need.rank.saturating_add(handicap), *node, need))
        });
        all.filter(|(.., need)| need.fits(lanes, offered))
            .min_by_key(|(rank, ..)| *rank)
            .map(|(_, node, need)| (node, need))
    }

    /// Returns the lowest advertised rank of a group that has the same priority as the rank `near`.
    ///
    /// Fair lanes take their current round from it. It includes work whose `count` has been used up by claims.
    pub fn lowest(&self, group: &ReadyGroup, near: i64) -> Option<i64> {
        let all = self.needs.values().flat_map(|(needs, _)| &needs.groups);
        let of_group = all.filter(|need| need.lane_id == group.lane_id && need.requirements == group.requirements);
        of_group.map(|need| need.rank).filter(|rank| band(*rank) == band(near)).min()
    }

    /// Returns the best rank that a worker can get at any node, or at any but one.
    pub fn rank(&self, lanes: &[LaneId], offered: &CapabilitySet, except: Option<NodeId>) -> Option<i64> {
        let all =
            self.needs.iter().filter(|(node, _)| Some(**node) != except).flat_map(|(_, (needs, _))| &needs.groups);
        all.filter(|need| need.fits(lanes, offered)).map(|need| need.rank).min()
    }
}

impl Need {
    /// Returns true if work is left, and a worker with these lanes and the `offered` capabilities can run it.
    fn fits(&self, lanes: &[LaneId], offered: &CapabilitySet) -> bool {
        self.count > 0 && lanes.contains(&self.lane_id) && self.requirements.is_subset_of(offered)
    }

    /// Subtracts a claim, and returns its size.
    pub(super) fn spend(&mut self, credits: u32) -> u32 {
        let spent = credits.min(self.count).min(FETCH_MAX);
        self.count -= spent;
        spent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_claim_takes_at_most_128_of_a_need() {
        let mut need = Need {
            lane_id: LaneId::new("lane"),
            requirements: CapabilitySet::EMPTY,
            rank: 0,
            count: 200,
            has_limit: false,
        };
        assert_eq!([500, 2, 500, 500].map(|credits| need.spend(credits)), [128, 2, 70, 0]);
    }
}
