//! The types of `describe_cluster`, which lists the nodes of a cluster and the partitions that each owns.
//!
//! Here a *lease* is a node's right to own partitions, which its heartbeat renews. A node's *share* is the number of
//! partitions that it should own. The *families* of partitions are those for executions, budgets, quotas and global
//! records.

use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `describe_cluster`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DescribeCluster {}

/// The nodes of an engine, as the answering one knows them. Counts of partitions cover all families.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ClusterDescription {
    /// False for a node that runs alone. It is then the only item.
    pub is_cluster: bool,
    /// The kind of the store: `sqlite`, `postgres`, `redis` or `memory`.
    pub store: String,
    /// The format of the store.
    pub format: u32,
    /// The version of the answering node.
    pub version: String,
    /// The number of partitions.
    pub partitions: u32,
    /// The number of those without a live owner.
    pub free_partitions: u32,
    /// True if every node has its share.
    pub is_balanced: bool,
    /// The operator who has stopped all balancing, and the reason.
    pub hold: Option<String>,
    /// The nodes by label, and then those that were lost in the last ten minutes.
    ///
    /// It has no live node while the answering one has no lease.
    pub items: Vec<NodeDescription>,
}

/// One node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NodeDescription {
    /// The id of this run of the node. It is empty for a standalone node.
    pub node_id: String,
    /// Its name, which outlives restarts; empty for a node that runs alone.
    pub label: String,
    /// Its state.
    pub state: NodeState,
    /// True for the answering node.
    pub is_self: bool,
    /// Its address for other nodes.
    pub address: Option<String>,
    /// The address of its API.
    pub http_address: Option<String>,
    /// Its zone.
    pub zone: Option<String>,
    /// The version of its program.
    pub version: Option<String>,
    /// The start of its process.
    pub started_at: Option<Rfc3339>,
    /// The number of partitions that it owns.
    pub partitions: u32,
    /// The indexes of those that hold executions and actors. It is empty for a node that runs alone, which has all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub flow_partitions: Vec<u16>,
    /// The number that it owns once all is balanced.
    pub share: u32,
    /// The cause for which it is silent.
    pub trouble: Option<String>,
    /// The time at which its loss was noticed.
    pub lost_at: Option<Rfc3339>,
}

/// The state of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NodeState {
    /// It owns its share, or is getting it.
    #[default]
    Serving,
    /// It has the weight 0, and passes all calls on.
    Forwarding,
    /// An operator has drained it, and it still owns partitions.
    Draining,
    /// An operator has drained it, and it owns nothing.
    Drained,
    /// It hands its partitions over to end.
    Leaving,
    /// It holds its lease, but does not answer the answering node.
    Silent,
    /// It uses the store without being part of the cluster.
    Outside,
    /// Its lease has lapsed before it left.
    Lost,
}

impl NodeState {
    /// Returns its word in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Serving => "serving",
            Self::Forwarding => "forwarding",
            Self::Draining => "draining",
            Self::Drained => "drained",
            Self::Leaving => "leaving",
            Self::Silent => "silent",
            Self::Outside => "outside",
            Self::Lost => "lost",
        }
    }
}
