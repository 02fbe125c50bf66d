//! A named queue, as one partition knows it.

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
