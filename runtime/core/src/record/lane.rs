//! Defines a partition's record of a lane. Each partition has its own copy of the lane's state, so that a submit or a
//! claim can check it without asking another partition.

use crate::ids::LaneId;
use crate::state::LaneState;
use crate::time::TimestampMs;

/// A lane seen by a partition.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Lane {
    /// Its name.
    pub lane_id: LaneId,
    /// The state of a lane, which determines whether it accepts and hands out work.
    pub state: LaneState,
    /// When this partition first saw it.
    pub registered_at: TimestampMs,
}
