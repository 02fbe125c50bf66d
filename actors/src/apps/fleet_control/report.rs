//! Defines the orders with which an application lists, pauses, resizes or drains fleets, and the reports in response.
//!
//! These types travel between nodes, so their serialised names must not change.

use leasehold_contract::EngineError;
use leasehold_core::ids::{LaneId, NodeId, WorkerId, WorkerInstanceId};
use serde::{Deserialize, Serialize};

/// The reason for which a fleet claims or does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FleetState {
    /// The fleet is claiming tasks.
    Claiming,
    /// The fleet is paused.
    Paused,
    /// The fleet claims on only one node of the cluster (it is *single*), and that is currently another node.
    Standby,
    /// Its handlers have panicked too often.
    Unhealthy,
    /// It waits for its handlers and then stops.
    Draining,
    /// It has ended.
    Stopped,
    /// A later release names a state that this one does not know.
    #[serde(other)]
    Unknown,
}

/// One fleet, after the call took effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FleetView {
    /// The node in whose process it runs.
    pub node: Option<NodeId>,
    /// The worker's name.
    pub worker_id: WorkerId,
    /// The name of this instance.
    pub worker_instance_id: WorkerInstanceId,
    /// The lanes that it claims from.
    pub lanes: Vec<LaneId>,
    /// Its state.
    pub state: FleetState,
    /// The number of executions that may run at once.
    pub slots: u32,
    /// The number of handlers that are running.
    pub running: u32,
    /// The number of tasks that a drain has returned to their queue.
    pub given_back: u64,
}

/// A live node whose fleets are missing in a report.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SilentNode {
    /// Its identity.
    pub node: NodeId,
    /// Its address in the cluster; empty if it has none.
    pub address: String,
    /// The cause. After `outcome_unknown` the call may have taken effect there.
    pub error: EngineError,
}

/// The answers of all nodes to one call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "a node may not have responded"]
pub struct FleetReport {
    /// The fleets that the call has reached, ordered by name and instance.
    pub fleets: Vec<FleetView>,
    /// The nodes that did not answer.
    pub silent: Vec<SilentNode>,
}

/// The action of a call. The names are part of the protocol.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum FleetOrder {
    List,
    Pause,
    Resume,
    Resize { slots: u32 },
    Drain { grace_ms: u64 },
}
