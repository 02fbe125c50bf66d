//! The types of `describe_lane`.

use leasehold_core::ids::LaneId;
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most executions that `describe_lane` counts.
pub const LANE_COUNT_MAX: u32 = 10_000;

/// Arguments of `describe_lane`. Refused with `invalid_input` for a malformed name or a limit out of range.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DescribeLane {
    /// The lane.
    pub lane_id: LaneId,
    /// The most executions to count, from 1 to the default of 10,000.
    pub limit: Option<u32>,
}

/// The ready work of a lane. Partitions are read in turn, so this is no snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LaneDescription {
    /// The number of executions that wait only for a worker.
    pub ready: u32,
    /// True if more are ready than the limit. The other fields then cover only those counted.
    pub has_more: bool,
    /// The time at which the longest-waiting one became ready.
    pub oldest_ready_at: Option<Rfc3339>,
    /// The count for each set of required capabilities.
    pub groups: Vec<LaneGroup>,
}

/// The ready executions of a lane that need the same capabilities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LaneGroup {
    /// The capabilities that a worker must offer.
    pub requires: Vec<String>,
    /// The number of executions.
    pub ready: u32,
}
