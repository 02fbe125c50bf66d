//! Holds a node's knowledge of members, owners and moves under way.

use super::Cluster;
use super::callers::Callers;
use super::card::{Card, Wishes};
use super::peer::{Peer, Reach, cut};
use super::placement::{self, Seat, Table};
use leasehold_backend::Owner;
use leasehold_contract::EngineResult;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Another member, its address, and the way to it or the cause for which there is none.
type Other = (NodeId, String, EngineResult<Arc<Peer>>);

/// The stage of a move on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moving {
    /// This node gives the partition.
    Out,
    /// This node has agreed to take it from a giver, until a monotonic time, or the end of that giver or its epoch.
    Awaited { giver: NodeId, until: Duration },
    /// This node takes and loads it.
    In,
}

/// The knowledge of one life.
#[derive(Default)]
pub(super) struct Directory {
    /// This node, while it lives.
    pub node: Option<NodeId>,
    /// The live nodes, this one included.
    pub members: BTreeMap<NodeId, Option<Card>>,
    /// The other members that have a card.
    pub peers: BTreeMap<NodeId, Arc<Peer>>,
    pub wishes: Wishes,
    pub owners: BTreeMap<Partition, Owner>,
    /// Counts the partitions that this node has gained.
    pub gains: u64,
    pub moving: BTreeMap<Partition, Moving>,
    /// The monotonic time from which partitions are balanced.
    pub settles_at: Duration,
    /// True once a peer has connected to this node.
    pub is_reached: bool,
    /// The monotonic time since which this node has reached no owner.
    pub ownerless_since: Option<Duration>,
    /// True while this node has no lease, and a peer has shown that the store works for others.
    pub is_shut_out: bool,
    pub callers: Callers,
}

impl Directory {
    /// Returns the newest version of records that a member writes.
    pub fn written(&self) -> u8 {
        self.members.values().flatten().map(|card| card.writes).max().unwrap_or(0)
    }

    /// Returns the seats as this node sees them.
    pub fn seats(&self) -> BTreeMap<NodeId, Seat> {
        let written = self.written();
        let seat = |node: NodeId, card: Option<&Card>| match self.peers.get(&node).map(|peer| peer.reach()) {
            Some(Reach::Doubtful(_)) => Seat::Fixed,
            Some(Reach::Up { is_leaving: true }) => Seat::Leaving,
            _ if card.is_some_and(|card| card.record < written) => Seat::Leaving,
            _ => Seat::of(node, card, &self.wishes),
        };
        self.members.iter().map(|(node, card)| (*node, seat(*node, card.as_ref()))).collect()
    }

    pub fn table(&self, config: &PartitionConfig) -> Table {
        let cards = self.members.iter().filter_map(|(node, card)| Some((*node, card.as_ref()?)));
        let owner_of = |partition| self.owners.get(&partition).map(|owner| owner.node);
        Table::new(config, self.seats(), owner_of, placement::pins(&self.wishes, cards))
    }

    /// Lists the partitions of a node.
    pub fn owned(&self, node: NodeId) -> impl Iterator<Item = &Owner> {
        self.owners.values().filter(move |owner| owner.node == node)
    }

    /// Returns true while a move is giving or taking the partition.
    pub fn is_moving(&self, partition: Partition) -> bool {
        matches!(self.moving.get(&partition), Some(Moving::Out | Moving::In))
    }

    /// Frees the room that was promised to a former owner. A consent under its epoch can no longer take effect.
    fn stop_awaiting(&mut self, former: Owner) {
        if matches!(self.moving.get(&former.partition), Some(Moving::Awaited { giver, .. }) if *giver == former.node) {
            self.moving.remove(&former.partition);
        }
    }
}

impl Cluster {
    /// Takes in owners from any source. The higher epoch wins, so their order does not matter.
    pub(super) fn learn(&self, owners: impl IntoIterator<Item = Owner>) {
        let mut directory = self.directory();
        let (mut has_changed, mut is_own) = (false, false);
        for owner in owners {
            let known = directory.owners.get(&owner.partition).copied();
            if known.is_none_or(|known| known.epoch < owner.epoch) {
                directory.owners.insert(owner.partition, owner);
                has_changed = true;
                is_own |= [Some(owner.node), known.map(|known| known.node)].contains(&directory.node);
                directory.gains += u64::from(directory.node == Some(owner.node));
                if let Some(former) = known {
                    directory.stop_awaiting(former);
                }
            }
        }
        if let Some(node) = directory.node.filter(|_| is_own) {
            let own = directory.owned(node).map(|owner| owner.partition);
            self.homes.set(own.filter(|at| at.holds_executions()).map(|at| at.index).collect());
            self.news.note();
        }
        if has_changed {
            self.changed.notify_waiters();
            self.wake();
        }
    }

    /// Returns the peer that owns a partition, if it can be reached.
    pub(crate) fn way_to(&self, partition: Partition) -> Option<Arc<Peer>> {
        self.owner_of(partition).filter(|peer| peer.is_up())
    }

    /// Returns the peer that owns a partition, even if it cannot be reached.
    pub(crate) fn owner_of(&self, partition: Partition) -> Option<Arc<Peer>> {
        let directory = self.directory();
        directory.peers.get(&directory.owners.get(&partition)?.node).cloned()
    }

    /// Lists all other members. Fails while this node has not read the roster in its present life.
    pub(crate) fn others(&self) -> EngineResult<Vec<Other>> {
        let directory = self.directory();
        if directory.members.is_empty() {
            return Err(cut("this node has not read the members of its cluster; it has lost its lease or its store"));
        }
        let other = |node: &NodeId| match directory.peers.get(node) {
            Some(peer) => match peer.reach() {
                Reach::Doubtful(cause) => (*node, peer.address.clone(), Err(cut(cause))),
                _ => (*node, peer.address.clone(), Ok(peer.clone())),
            },
            None => (*node, String::new(), Err(cut("it has no address in the cluster"))),
        };
        Ok(directory.members.keys().filter(|node| Some(**node) != directory.node).map(other).collect())
    }

    /// Returns the peers that can be reached.
    pub(crate) fn peers(&self) -> Vec<Arc<Peer>> {
        self.directory().peers.values().filter(|peer| peer.is_up()).cloned().collect()
    }
}
