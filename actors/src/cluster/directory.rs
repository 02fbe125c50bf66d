//! A node's cached view of the cluster: the members, the owner of each partition and the moves in progress.
//!
//! The view may be stale. That is safe, because the store checks ownership on every commit.
//!
//! The members come from the roster, the store's list of registered nodes. `moves.rs` explains the steps of a move. The
//! view is cleared when the node's [incarnation](crate::node) ends.

use super::Cluster;
use super::node_info::{NodeInfo, PlacementOverrides};
use super::peer::{Peer, Reachability, transport_error};
use super::placement::{self, NodeRole, PlacementTable};
use leasehold_backend::Owner;
use leasehold_contract::EngineResult;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Another member's id and address, with its client or the reason why it is unreachable.
type Other = (NodeId, String, EngineResult<Arc<Peer>>);

/// The stage of a move on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moving {
    /// This node is handing the partition over.
    Out,
    /// This node has accepted an offer from `previous_owner` and reserves capacity for the partition. The reservation
    /// ends at the monotonic time `until`, when that node leaves the roster, or when the partition gets a new epoch.
    Awaited { previous_owner: NodeId, until: Duration },
    /// This node is acquiring and loading the partition.
    In,
}

/// The view of one incarnation. It is cleared when the incarnation ends.
#[derive(Default)]
pub(super) struct Directory {
    /// This node's id, or `None` between incarnations.
    pub node: Option<NodeId>,
    /// The live nodes, this one included. The value is `None` for a node that has not published its node info.
    pub members: BTreeMap<NodeId, Option<NodeInfo>>,
    /// The other members that have published their node info.
    pub peers: BTreeMap<NodeId, Arc<Peer>>,
    /// The operators' pins, drains and pause of rebalancing.
    pub overrides: PlacementOverrides,
    /// The last known owner and epoch of each partition.
    pub owners: BTreeMap<Partition, Owner>,
    /// Counts the partitions that this node has gained. When it changes, the peers are sent the node's partitions
    /// again.
    pub gains: u64,
    pub moving: BTreeMap<Partition, Moving>,
    /// The monotonic time at which rebalancing may start.
    pub settles_at: Duration,
    /// True once a peer has connected to this node.
    pub is_reached: bool,
    /// The monotonic time since which no partition owner has been reachable.
    pub ownerless_since: Option<Duration>,
    /// The monotonic time since which this node has owned a partition that holds executions.
    pub owner_since: Option<Duration>,
    /// True while this node has no lease, and a peer has shown that the store works for others.
    pub is_shut_out: bool,
    /// The callers that were rejected. Their requests do not trigger another read of the roster.
    pub refused: BTreeSet<NodeId>,
}

impl Directory {
    /// Returns the newest version of records that a member writes.
    pub fn written(&self) -> u8 {
        self.members.values().flatten().map(|info| info.writes).max().unwrap_or(0)
    }

    /// Returns each member's role in placement. A node too old to read the records in use is treated as leaving.
    pub fn roles(&self) -> BTreeMap<NodeId, NodeRole> {
        let written = self.written();
        let role = |node: NodeId, info: Option<&NodeInfo>| match self.peers.get(&node).map(|peer| peer.reach()) {
            // It keeps its partitions and receives no more.
            Some(Reachability::Unreachable(_)) => NodeRole::Fixed,
            Some(Reachability::Up { is_leaving: true }) => NodeRole::Leaving,
            // `record` is the newest record version that the node can read.
            _ if info.is_some_and(|info| info.record < written) => NodeRole::Leaving,
            _ => NodeRole::of(node, info, &self.overrides),
        };
        self.members.iter().map(|(node, info)| (*node, role(*node, info.as_ref()))).collect()
    }

    /// Builds the placement table for the current members, owners and pins. A *pin* assigns a partition to one node.
    pub fn table(&self, config: &PartitionConfig) -> PlacementTable {
        let infos = self.members.iter().filter_map(|(node, info)| Some((*node, info.as_ref()?)));
        let owner_of = |partition| self.owners.get(&partition).map(|owner| owner.node);
        let process_of = |node| Some(self.members.get(&node)?.as_ref()?.process);
        PlacementTable::new(config, self.roles(), owner_of, process_of, placement::pins(&self.overrides, infos))
    }

    /// Lists the partitions of a node.
    pub fn owned(&self, node: NodeId) -> impl Iterator<Item = &Owner> {
        self.owners.values().filter(move |owner| owner.node == node)
    }

    /// Returns true while a move is giving or taking the partition.
    pub fn is_moving(&self, partition: Partition) -> bool {
        matches!(self.moving.get(&partition), Some(Moving::Out | Moving::In))
    }

    /// Cancels the reservation for an offer from a former owner. A handover under its old epoch can no longer succeed.
    fn stop_awaiting(&mut self, former: Owner) {
        let stage = self.moving.get(&former.partition);
        if matches!(stage, Some(Moving::Awaited { previous_owner, .. }) if *previous_owner == former.node) {
            self.moving.remove(&former.partition);
        }
    }
}

impl Cluster {
    /// Merges ownership updates from the store or from peers. The higher epoch wins, so their order does not matter.
    pub(super) fn learn(&self, owners: impl IntoIterator<Item = Owner>) {
        let mut directory = self.directory();
        let mut has_changed = false;
        let mut affects_this_node = false;
        for owner in owners {
            let known = directory.owners.get(&owner.partition).copied();
            if known.is_none_or(|known| known.epoch < owner.epoch) {
                directory.owners.insert(owner.partition, owner);
                has_changed = true;
                affects_this_node |= [Some(owner.node), known.map(|known| known.node)].contains(&directory.node);
                directory.gains += u64::from(directory.node == Some(owner.node));
                if let Some(former) = known {
                    directory.stop_awaiting(former);
                }
            }
        }

        // New executions get ids in this node's own partitions (its *homes*), so that they need no forwarding. Update
        // that list, and notify the peers.
        if let Some(node) = directory.node.filter(|_| affects_this_node) {
            let own = directory.owned(node).map(|owner| owner.partition);
            self.homes.set(own.filter(|at| at.holds_executions()).map(|at| at.index).collect());
            self.status_changed.note();
        }
        if has_changed {
            self.changed.notify_waiters();
            self.wake();
        }
    }

    /// Returns the peer that owns a partition, if it can be reached.
    pub(crate) fn reachable_owner(&self, partition: Partition) -> Option<Arc<Peer>> {
        self.owner_of(partition).filter(|peer| peer.is_up())
    }

    /// Returns the peer that owns a partition, even if it cannot be reached.
    pub(crate) fn owner_of(&self, partition: Partition) -> Option<Arc<Peer>> {
        let directory = self.directory();
        directory.peers.get(&directory.owners.get(&partition)?.node).cloned()
    }

    /// Returns true if a peer has registered live actors with this name.
    pub(crate) fn peer_has_kind(&self, name: &str) -> bool {
        self.directory().peers.values().any(|peer| peer.kinds.lock().iter().any(|kind| kind == name))
    }

    /// Returns the node info of a member.
    pub(crate) fn info_of(&self, node: NodeId) -> Option<NodeInfo> {
        self.directory().members.get(&node)?.clone()
    }

    /// Lists all other members. Fails if this incarnation has not read the roster yet.
    pub(crate) fn others(&self) -> EngineResult<Vec<Other>> {
        let directory = self.directory();
        if directory.members.is_empty() {
            return Err(transport_error(
                "this node does not know the cluster's members; it has lost its lease or cannot reach the store",
            ));
        }

        let other = |node: &NodeId| match directory.peers.get(node) {
            Some(peer) => match peer.reach() {
                Reachability::Unreachable(cause) => (*node, peer.address.clone(), Err(transport_error(cause))),
                _ => (*node, peer.address.clone(), Ok(peer.clone())),
            },
            None => (*node, String::new(), Err(transport_error("the node has no cluster address"))),
        };
        Ok(directory.members.keys().filter(|node| Some(**node) != directory.node).map(other).collect())
    }

    /// Returns another member, even if it cannot be reached.
    pub(crate) fn member(&self, node: NodeId) -> Option<Arc<Peer>> {
        self.directory().peers.get(&node).cloned()
    }

    /// Returns the peers that can be reached.
    pub(crate) fn peers(&self) -> Vec<Arc<Peer>> {
        self.directory().peers.values().filter(|peer| peer.is_up()).cloned().collect()
    }
}
