//! The types of `describe_supervision`, which shows the engine's own internal actors and background tasks, and how
//! often they have failed and restarted.

use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `describe_supervision`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DescribeSupervision {}

/// The actors and tasks of all nodes, folded by kind. A node forgets its restarts when its process ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SupervisionTree {
    /// The kinds, each listed after its supervisor.
    pub items: Vec<Supervised>,
    /// The nodes that have not answered. Their counts are missing.
    pub missing_nodes: Vec<String>,
}

/// All actors or tasks of one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Supervised {
    /// Its path beneath the node, such as `partition/reconciler/delivery`. A release may change the paths.
    pub kind: String,
    /// The number that run now.
    pub running: u64,
    /// The number of failures. After each, the work was started again or its caller got an error.
    pub restarts: u64,
    /// The number of those in the last ten minutes, up to 1,000 for each node.
    pub recent: u64,
    /// The time of the last failure.
    pub failed_at: Option<Rfc3339>,
    /// Its node and partition, and its cause.
    pub last_failure: Option<String>,
}
