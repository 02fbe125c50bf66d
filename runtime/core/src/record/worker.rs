//! Defines the registration of a worker's process, from which the engine lists the live workers and what they serve.
//! Each process is an instance of a worker, whose name stays the same across restarts.

use super::{Named, RecordKey, RecordKind};
use crate::capability::CapabilitySet;
use crate::ids::{LaneId, Namespace, NodeId, WorkerId, WorkerInstanceId};
use crate::time::TimestampMs;
use std::collections::BTreeSet;

/// A registered instance of a worker. The record is in the system partition, which holds a store's global records.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Registration {
    /// The namespace in which it is listed.
    pub namespace: Namespace,
    /// The process.
    pub instance: WorkerInstanceId,
    /// The worker's name, which stays the same when its process restarts.
    pub worker_id: WorkerId,
    /// The lanes that it serves.
    pub lanes: BTreeSet<LaneId>,
    /// The capabilities that it offers.
    pub capabilities: CapabilitySet,
    /// The kinds that it has handlers for; empty if unknown.
    pub kinds: BTreeSet<String>,
    /// The number of executions that it runs at most.
    pub slots: Option<u32>,
    /// The version of its program.
    pub version: Option<String>,
    /// True while it takes no new work.
    pub resting: bool,
    /// The node in whose process it runs. It then lives as long as that node, without heartbeats.
    pub node: Option<NodeId>,
    /// The time that it lives after a heartbeat.
    pub ttl_ms: u64,
    /// The time of its first registration.
    pub registered_at: TimestampMs,
    /// The time of its last heartbeat or registration.
    pub heard_at: TimestampMs,
}

impl Registration {
    /// Returns the key of an instance. With an empty `instance`, the key sorts before all others of its namespace.
    pub fn key_of(namespace: &str, instance: &str) -> RecordKey {
        RecordKind::Registration.key(&[namespace.as_bytes(), &[0], instance.as_bytes()])
    }

    /// Returns true if the worker counts as alive.
    ///
    /// A worker inside a node is alive unless that node is in `dead_nodes`. Any other worker is alive until `ttl_ms`
    /// after its last heartbeat.
    pub fn lives(&self, now: TimestampMs, dead_nodes: &[NodeId]) -> bool {
        self.node.map_or(now < self.heard_at.plus(self.ttl_ms), |node| !dead_nodes.contains(&node))
    }
}

impl Named for Registration {
    fn key(&self) -> RecordKey {
        Self::key_of(self.namespace.as_str(), self.instance.as_str())
    }

    // Estimates the bytes that the record takes in the partition's cache: a fixed part, and 80 for each name in its
    // sets.
    fn weight(&self) -> usize {
        500 + 80 * (self.lanes.len() + self.capabilities.len() + self.kinds.len())
    }
}
