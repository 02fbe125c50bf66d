//! Holds the table of nodes: when each one's lease expires, whether it is marked as dead, and what it has published.
//!
//! Tests can add nodes of an earlier release, which must stop before the store's format is upgraded.

use leasehold_backend::{Member, NodeRow};
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes of the memory store.
#[derive(Debug, Default)]
pub struct Nodes {
    rows: BTreeMap<NodeId, NodeRow>,
    /// The description that each node has published, with its address and versions.
    cards: BTreeMap<NodeId, Vec<u8>>,
    /// The nodes of older releases.
    older: BTreeSet<NodeId>,
}

impl Nodes {
    /// Adds a live node. An id that exists already is left unchanged, so a dead node cannot be revived.
    pub fn register(&mut self, node: NodeId, expires_at: TimestampMs) {
        self.rows.entry(node).or_insert(NodeRow { node, expires_at, dead: false });
    }

    /// Adds a live node of an older release.
    pub fn register_older(&mut self, node: NodeId, expires_at: TimestampMs) {
        self.register(node, expires_at);
        self.older.insert(node);
    }

    /// Returns the nodes of older releases that are not marked as dead.
    pub fn older(&self) -> Vec<NodeRow> {
        self.rows.values().filter(|row| !row.dead && self.older.contains(&row.node)).cloned().collect()
    }

    /// Renews a node's lease. Returns false if the lease has expired, or the node is dead or unknown.
    pub fn heartbeat(&mut self, node: NodeId, now: TimestampMs, ttl_ms: u64) -> bool {
        match self.rows.get_mut(&node) {
            Some(row) if !row.dead && now < row.expires_at => {
                row.expires_at = now.plus(ttl_ms);
                true
            }
            _ => false,
        }
    }

    /// Marks a node as dead if its lease has expired or it is known to be gone. Returns true if it is dead afterwards.
    /// An unknown node counts as dead.
    pub fn bury(&mut self, node: NodeId, now: TimestampMs, proven_gone: bool) -> bool {
        let Some(row) = self.rows.get_mut(&node) else { return true };
        if proven_gone || row.expires_at <= now {
            row.dead = true;
            self.cards.remove(&node);
        }
        row.dead
    }

    /// Returns true if the node is known and not marked as dead, even if its lease has expired.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.rows.get(&node).is_some_and(|row| !row.dead)
    }

    /// Stores the description of a node that is known and not marked as dead.
    pub fn publish(&mut self, node: NodeId, card: &[u8]) {
        if self.is_alive(node) {
            self.cards.insert(node, card.to_vec());
        }
    }

    /// Returns the nodes that are not marked as dead.
    pub fn members(&self) -> Vec<Member> {
        let member = |row: &NodeRow| Member { row: row.clone(), card: self.cards.get(&row.node).cloned() };
        self.rows.values().filter(|row| !row.dead).map(member).collect()
    }

    /// Returns all nodes, including dead ones.
    pub fn rows(&self) -> Vec<NodeRow> {
        self.rows.values().cloned().collect()
    }
}
