//! Defines the messages in which a node advertises its ready work to other nodes.
//!
//! Each [`Need`] describes a [group](leasehold_backend::ReadyGroup) of ready executions that still needs workers, and
//! how urgent they are by [rank](leasehold_core::record::Execution::rank). A node learns from these where its own idle
//! workers can claim.

use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use serde::{Deserialize, Serialize};

/// Ready work of one group and one priority that no worker of its node has taken.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Need {
    pub lane_id: LaneId,
    pub requirements: CapabilitySet,
    /// The lowest rank among the executions, which is that of the most urgent one.
    pub rank: i64,
    /// The number of ready executions.
    pub count: u32,
    /// True if an execution may have a budget or a quota.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_limit: bool,
}

/// For each lane, the highest priority of the ready work that the sender of a claim knows of on other nodes.
///
/// Each is given as a [band](leasehold_core::record::band). The claim takes no work of a lower priority.
pub(crate) type Floors = Vec<(LaneId, i64)>;

/// All needs of a node. The list with the higher serial is newer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Needs {
    pub serial: u64,
    pub groups: Vec<Need>,
}
