//! Defines a node's view of its cluster, as operators see it.

use leasehold_core::ids::NodeId;
use serde::{Deserialize, Serialize};

/// The way from a node to one of its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LinkReport {
    /// The peer.
    pub node: NodeId,
    /// True if it answers.
    pub is_up: bool,
    /// The cause while it does not.
    pub trouble: Option<String>,
}

/// A node that was buried without having left its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LostNode {
    /// Its identity.
    pub node: NodeId,
    /// Its label.
    pub label: String,
    /// Its address for other nodes.
    pub address: String,
    /// The time since its burial was noticed.
    pub ago_ms: u64,
}

/// One node's view of its cluster. Counts of partitions cover all families.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ClusterReport {
    /// The node's identity; absent between two lives.
    pub node: Option<NodeId>,
    /// True if it has registered once, knows the owners and is not leaving.
    pub is_ready: bool,
    /// True once it hands its partitions over to end.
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
    /// The time until balancing may begin.
    pub settles_in_ms: u64,
    /// The ways to its peers.
    pub links: Vec<LinkReport>,
    /// The rows that the process has committed.
    pub rows: u64,
    /// The commands that the process has forwarded.
    pub forwarded: u64,
    /// The partitions that the process has given away.
    pub moved: u64,
    /// The upper bound of the bucket that holds the 99th percentile of its commits.
    pub commit_p99_us: Option<u64>,
    /// The peers that it has lost in the last ten minutes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<LostNode>,
    /// The kinds of keyed actors that it has registered. A node before 0.5.0 does not report them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor_kinds: Option<Vec<String>>,
    /// The names of its `single` fleets. A node before 0.5.0 does not report them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub single_fleets: Option<Vec<String>>,
}
