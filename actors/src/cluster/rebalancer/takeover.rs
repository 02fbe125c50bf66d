//! Decides when a node takes free partitions. It takes back its own at once, but leaves those of another node until
//! that node has had time to return.
//!
//! A restart of the store ends the lease of every node, and a short outage can end some. Each node notices that at its
//! own next heartbeat, and registers again under a new id. To its peers, that looks like a crash. If they took its
//! partitions, its live actors would lose their memory. Two rules prevent that:
//!
//! * When a member disappears, a node takes no partitions of others until a later heartbeat has renewed its own lease.
//!   If the store has restarted, that heartbeat fails.
//! * A node that has lost its lease or missed a heartbeat takes no partitions of others for the length of one lease.
//!
//! So a node that crashes while the store is down is replaced one lease after the store has returned.

use super::Rebalancer;
use crate::cluster::member::Member;
use crate::cluster::placement::{PlacementTable, TakeScope};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use std::collections::BTreeSet;
use std::time::Duration;

/// Once partitions have been available for this long, any node below its share may take them.
const SHARE_AFTER: Duration = Duration::from_millis(500);
/// Once partitions have been available for this long, a node may exceed its share to take them.
const ALL_AFTER: Duration = Duration::from_secs(2);

/// The facts that one incarnation has about free partitions and the store's outages. All times are monotonic.
pub(super) struct Takeover {
    /// The node ids of this process's earlier incarnations.
    former_ids: BTreeSet<NodeId>,
    /// When the lease was last renewed.
    renewed_at: Duration,
    /// The end of the last outage of the store, as this node has seen it.
    store_returned_at: Option<Duration>,
    /// When a member was seen to go, until a heartbeat has shown that the store did not restart.
    unconfirmed_departure: Option<Duration>,
    /// Until this time, the free partitions of other nodes are left to their former owners.
    reserved_until: Duration,
    /// The time since which some partition has been free.
    free_since: Option<Duration>,
}

impl Takeover {
    pub fn new(member: &Member, former_ids: BTreeSet<NodeId>) -> Self {
        let now = member.now();
        let mut takeover = Self {
            store_returned_at: (!former_ids.is_empty()).then_some(now),
            former_ids,
            renewed_at: now,
            unconfirmed_departure: None,
            reserved_until: Duration::ZERO,
            free_since: None,
        };
        // Other nodes may have gone between this node's two incarnations.
        takeover.confirm_departures(member);
        takeover
    }

    /// Records a heartbeat that has renewed the lease.
    pub fn note_heartbeat(&mut self, member: &Member, sent: Duration, received: Duration) {
        // A shorter gap is only jitter, or cannot have cost another node its lease.
        let options = &member.env().options;
        let outage_min = (options.heartbeat_every * 3 / 2).max(options.node_lease / 2);
        if received.saturating_sub(self.renewed_at) > outage_min {
            self.store_returned_at = Some(received);
        }
        self.renewed_at = received;

        if self.unconfirmed_departure.is_some_and(|seen_at| sent >= seen_at) {
            self.confirm_departures(member);
        }
    }

    /// Records that a member is missing from a plain read of the roster, and requests a heartbeat.
    ///
    /// Only a heartbeat shows whether the member has really gone, or the store has restarted.
    pub fn note_departure(&mut self, member: &Member) {
        self.unconfirmed_departure = Some(member.now());
        // `notify_one` also reaches a heartbeat task that is not waiting now.
        member.engine.node.lease.iter().for_each(|lease| lease.doubted.notify_one());
    }

    /// Lets this node take the partitions of the members that have gone, once they have had time to return.
    ///
    /// Only a departure extends the reservation. Otherwise a store that fails often would prevent every takeover.
    pub fn confirm_departures(&mut self, member: &Member) {
        self.unconfirmed_departure = None;
        if let Some(returned_at) = self.store_returned_at {
            self.reserved_until = returned_at + member.env().options.node_lease;
        }
    }
}

impl Rebalancer {
    /// Chooses the free partitions to acquire now.
    pub(super) fn free_to_take(&mut self, table: &PlacementTable) -> Vec<Partition> {
        if table.free().next().is_none() {
            self.takeover.free_since = None;
            return Vec::new();
        }

        // First choose the free partitions that this process owned under an earlier node id.
        let node = self.member.incarnation.node;
        let mut wanted = table.to_take(node, TakeScope::All);
        {
            let owners = &self.member.cluster.directory().owners;
            wanted.retain(|at| owners.get(at).is_some_and(|owner| self.takeover.former_ids.contains(&owner.node)));
        }

        // The shares are computed from the table, so they are right only once this node has its own partitions back.
        match self.scope() {
            Some(scope) if wanted.is_empty() => table.to_take(node, scope),
            _ => wanted,
        }
    }

    /// Returns how many of the other nodes' free partitions this node may take. That grows the longer they stay free.
    fn scope(&mut self) -> Option<TakeScope> {
        let free_since = *self.takeover.free_since.get_or_insert(self.member.now());
        let available_since = free_since.max(self.takeover.reserved_until);
        if self.takeover.unconfirmed_departure.is_some() || !self.is_due(available_since) {
            return None;
        }
        if self.is_due(available_since + ALL_AFTER) {
            return Some(TakeScope::All);
        }

        // No peer has connected to this node yet, so partitions taken here might be unreachable for them.
        let is_cut_off = {
            let directory = self.member.cluster.directory();
            !directory.is_reached && !directory.peers.is_empty()
        };
        if is_cut_off {
            return None;
        }
        Some(if self.is_due(available_since + SHARE_AFTER) { TakeScope::Share } else { TakeScope::Own })
    }
}
