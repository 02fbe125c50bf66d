//! The cluster methods of `EngineHandle`: reporting this node's view, and leaving the cluster gracefully.
//!
//! Reports come from the cached [`Directory`](super::directory::Directory). A node that leaves first moves all its
//! partitions to other nodes, so that no caller has to wait for its lease to expire.

use super::directory::Moving;
use super::peer::Reachability;
use super::placement::NodeRole;
use super::report::{ClusterReport, LinkReport};
use crate::engine::EngineHandle;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::{Homes, NodeId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

impl EngineHandle {
    /// Returns this node's view of its cluster, or `None` without one. It never waits for the store or a peer.
    pub fn cluster_report(&self) -> Option<ClusterReport> {
        let cluster = self.env.cluster.as_ref()?;
        let config = &self.env.options.partitions;
        let (rows, commit_p99_us) = {
            let totals = self.env.meters.totals();
            (totals.commit_rows.sum, totals.commit_p99_us())
        };
        let (forwarded, moved) = {
            let meters = cluster.meters.lock();
            (meters.forwarded_total(), meters.moved_total())
        };

        let now = self.env.clock.monotonic();
        let lost = cluster.lost_nodes(now);
        let actor_kinds = self.node.kinds.names();
        let singles = self.fleets().into_iter().filter(leasehold_fleet::FleetHandle::is_single);
        let single_fleets = singles.map(|fleet| fleet.options().worker_id.to_string()).collect();

        let directory = cluster.directory();
        let table = directory.table(config);
        let moving_out = directory.moving.values().filter(|stage| **stage == Moving::Out).count();
        let is_out_of_reach = |node: &&NodeId| {
            Some(**node) != directory.node && directory.peers.get(node).is_none_or(|peer| !peer.is_up())
        };
        let link = |(node, reach): (NodeId, Reachability)| LinkReport {
            node,
            is_up: matches!(reach, Reachability::Up { .. }),
            trouble: if let Reachability::Unreachable(cause) = reach { Some(cause) } else { None },
        };

        Some(ClusterReport {
            node: directory.node,
            is_ready: cluster.knows_owners.load(Ordering::Acquire) && !cluster.is_leaving(),
            is_leaving: cluster.is_leaving(),
            served: self.router.routes().served().len(),
            share: directory.node.map_or(0, |node| table.share(node)),
            moving_in: directory.moving.len() - moving_out,
            moving_out,
            free: table.free().count(),
            unreachable: directory.members.keys().filter(is_out_of_reach).map(|node| table.owned(*node).count()).sum(),
            is_balanced: table.is_balanced(),
            settles_in_ms: directory.settles_at.saturating_sub(now).as_millis() as u64,
            links: directory.peers.values().map(|peer| link((peer.node, peer.reach()))).collect(),
            rows,
            forwarded,
            moved,
            commit_p99_us,
            lost,
            actor_kinds,
            owner_for_ms: directory.owner_since.map(|since| now.saturating_sub(since).as_millis() as u64),
            single_fleets,
        })
    }

    /// Returns the partitions in which this node places new executions, or `None` without a cluster. They are the
    /// node's own, so that submits need no forwarding.
    pub fn homes(&self) -> Option<Arc<Homes>> {
        self.env.cluster.as_ref().map(|cluster| cluster.homes.clone())
    }

    /// Hands all partitions over to other nodes, and takes no more. The node continues to forward calls.
    ///
    /// Returns at once without a cluster, and as soon as no other node can take anything.
    ///
    /// # Errors
    ///
    /// `timeout` if partitions are still here after `grace`.
    pub async fn leave_cluster(&self, grace: Duration) -> EngineResult<()> {
        let Some(cluster) = &self.env.cluster else { return Ok(()) };

        // Tell the live actors first, because they can postpone the move of their partition.
        crate::apps::live::begin_leaving(self, grace);
        cluster.is_leaving.store(true, Ordering::Release);
        // Wake the status streams, which tell the peers that this node is leaving.
        cluster.status_changed.note();
        // Refresh the roster: a node that has just started could take partitions, but may not be listed yet.
        cluster.refresh_roster();

        let mut timeout = self.env.clock.sleep(grace);
        loop {
            let changed = cluster.changed.notified();
            {
                let directory = cluster.directory();
                // The node has lost its lease, so it owns nothing.
                let Some(own) = directory.node else { return Ok(()) };
                let roles = directory.roles();
                // Only a `Sharing` node accepts partitions.
                let has_receiver = roles.values().any(|role| matches!(role, NodeRole::Sharing(_)));
                let is_empty = directory.owned(own).next().is_none() && directory.moving.is_empty();
                if roles.get(&own) == Some(&NodeRole::Leaving) && (is_empty || !has_receiver) {
                    return Ok(());
                }
            }

            tokio::select! {
                biased;
                () = changed => {}
                () = &mut timeout => {
                    return Err(EngineError::Timeout { op: "leave_cluster", elapsed_ms: grace.as_millis() as u64 });
                }
            }
        }
    }
}
