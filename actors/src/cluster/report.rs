//! Defines a node's view of its cluster, as operators see it.
//!
//! Each node reports only what it knows itself, so comparing the reports shows which connections are broken.

use leasehold_core::ids::NodeId;
use serde::{Deserialize, Serialize};

/// The state of a node's connection to one of its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LinkReport {
    /// The peer.
    pub node: NodeId,
    /// True if the peer responds.
    pub is_up: bool,
    /// The reason why the peer is unreachable.
    pub trouble: Option<String>,
}

/// A node that was removed from the cluster without a graceful shutdown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LostNode {
    /// Its identity.
    pub node: NodeId,
    /// Its label.
    pub label: String,
    /// Its address for other nodes.
    pub address: String,
    /// The time since its removal was noticed.
    pub ago_ms: u64,
}

/// One node's view of its cluster. Counts of partitions include those for executions, budgets, quotas and global
/// records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ClusterReport {
    /// The node's id. Absent after it has lost its lease, until it registers again.
    pub node: Option<NodeId>,
    /// True if it has registered once, knows the owners and is not leaving.
    pub is_ready: bool,
    /// True once it has started to hand its partitions over for a shutdown.
    pub is_leaving: bool,
    /// The partitions that it serves.
    pub served: usize,
    /// The partitions that it owns once all is balanced.
    pub share: usize,
    /// The partitions on their way to it.
    pub moving_in: usize,
    /// The partitions on their way from it.
    pub moving_out: usize,
    /// The partitions without a live owner.
    pub free: usize,
    /// The partitions whose owner it cannot reach.
    pub unreachable: usize,
    /// True if every node has its share.
    pub is_balanced: bool,
    /// The time until the membership has been stable for long enough that rebalancing may begin.
    pub settles_in_ms: u64,
    /// The connections to its peers.
    pub links: Vec<LinkReport>,
    /// The rows that the process has committed.
    pub rows: u64,
    /// The commands that the process has forwarded.
    pub forwarded: u64,
    /// The partitions that the process has given away.
    pub moved: u64,
    /// The 99th percentile of commit latency, rounded up to a histogram bucket.
    pub commit_p99_us: Option<u64>,
    /// The peers that it has lost in the last ten minutes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<LostNode>,
    /// The kinds of live actors that it has registered.
    pub actor_kinds: Vec<String>,
    /// The time for which it has owned partitions that hold executions and live actors, or `None` if it owns none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner_for_ms: Option<u64>,
    /// The names of its `single` fleets, which claim on only one node at a time.
    pub single_fleets: Vec<String>,
}
