//! Defines the records that carry an operator's lane state to every partition.

use super::{KeptKind, Named, RecordKey};
use crate::ids::LaneId;
use crate::state::LaneState;
use crate::time::TimestampMs;

/// The last state that was ordered for a lane. It lives in the system partition.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct LaneOrder {
    /// The lane.
    pub lane_id: LaneId,
    /// The ordered state.
    pub state: LaneState,
    /// The operator's reason.
    pub reason: Option<String>,
    /// The time at which the state was ordered.
    pub set_at: TimestampMs,
    /// Rises with each change of the state.
    pub version: u64,
    /// True once every partition has stored this version.
    pub settled: bool,
}

impl LaneOrder {
    /// Returns the key of a lane's order.
    pub fn key_of(lane: &LaneId) -> RecordKey {
        KeptKind::LaneOrder.key(&[lane.as_str().as_bytes()])
    }
}

impl Named for LaneOrder {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.lane_id)
    }
}

/// The version of the order that a partition's `Lane` reflects.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct LaneVersion {
    /// The lane.
    pub lane_id: LaneId,
    /// The version.
    pub version: u64,
}

impl LaneVersion {
    /// Returns the key of a lane's version.
    pub fn key_of(lane: &LaneId) -> RecordKey {
        KeptKind::LaneVersion.key(&[lane.as_str().as_bytes()])
    }
}

impl Named for LaneVersion {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.lane_id)
    }
}
