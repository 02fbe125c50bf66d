//! Makes a node that reaches the store but no peer give up its partitions, until it reaches a peer again.
//!
//! Such a node would keep its share of the keys unavailable to all others. Each node publishes the peers that it cannot
//! reach, so a node can tell from the roster whether it alone is cut off. If no two others reach each other, as in a
//! cluster of two, nothing shows which side is at fault, and every node keeps its partitions.
//!
//! The node cannot hand its partitions over, so it ends its lease, and the others take over as after a crash.

use super::Rebalancer;
use crate::cluster::directory::Directory;
use crate::cluster::node_info::NodeInfo;
use crate::cluster::peer::Reachability;
use crate::cluster::placement::NodeRole;
use crate::node::NodeMsg;
use leasehold_core::ids::NodeId;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

impl Directory {
    /// Returns the peers that do not respond.
    pub fn unreachable_peers(&self) -> BTreeSet<NodeId> {
        let unreachable = self.peers.values().filter(|peer| matches!(peer.reach(), Reachability::Unreachable(_)));
        unreachable.map(|peer| peer.node).collect()
    }

    /// Lists the peers with their node info.
    fn peer_infos(&self) -> impl Iterator<Item = (NodeId, &NodeInfo)> {
        self.peers.keys().filter_map(|node| Some((*node, self.members.get(node)?.as_ref()?)))
    }

    /// Lists the peers that take free partitions, whether or not this node reaches them.
    fn takers(&self) -> impl Iterator<Item = (NodeId, &NodeInfo)> {
        self.peer_infos()
            .filter(|(node, info)| matches!(NodeRole::of(*node, Some(*info), &self.overrides), NodeRole::Sharing(_)))
    }

    /// Returns true if two peers reach each other, and at least one of them would take this node's partitions.
    fn has_connected_peers(&self) -> bool {
        self.takers().any(|(taker, of_taker)| {
            self.peer_infos().any(|(other, of_other)| {
                other != taker && !of_taker.unreachable.contains(&other) && !of_other.unreachable.contains(&taker)
            })
        })
    }
}

impl Rebalancer {
    /// Gives up this node's partitions if it alone is cut off, or lets it take partitions again once it no longer is.
    ///
    /// Call it after the roster was read.
    pub(super) fn step_back_or_return(&mut self) {
        let member = self.member.clone();
        let cluster = &*member.cluster;
        let node = member.incarnation.node;
        let directory = cluster.directory();

        if cluster.has_stepped_back() {
            // Also return if no other node takes partitions. A node that serves only its own callers is better than no
            // owner at all.
            if directory.peers.values().any(|peer| peer.is_up()) || directory.takers().next().is_none() {
                tracing::info!("this node takes partitions again");
                cluster.has_stepped_back.store(false, Ordering::Release);
                self.alone_since = None;
                // The next round publishes that.
                cluster.wake();
            }
            return;
        }

        let is_alone = !directory.peers.is_empty() && directory.unreachable_peers().len() == directory.peers.len();
        self.alone_since = is_alone.then(|| self.alone_since.unwrap_or_else(|| member.now()));
        // Wait for a roster that was requested a whole node lease after the peers fell silent. Crashed peers would be
        // gone from it, so those that it still lists are alive, and merely unreachable.
        let has_lasted = self.alone_since.is_some_and(|at| self.roster_sent >= at + member.env().options.node_lease);
        if !has_lasted || !directory.has_connected_peers() {
            return;
        }

        tracing::error!(
            "this node reaches no other node, although they reach each other; it gives up its partitions until it \
             reaches one again. Check its network, and run `leasehold cluster why`"
        );
        cluster.has_stepped_back.store(true, Ordering::Release);
        cluster.wake();
        if let (Some(actor), Some(_)) = (&member.engine.node.actor, directory.owned(node).next()) {
            // An error means that the node has stopped.
            drop(actor.cast(NodeMsg::EndLease(node)));
        }
    }
}
