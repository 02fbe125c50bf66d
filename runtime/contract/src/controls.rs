//! The types of `describe_lane` and `set_lane_state`.

pub use leasehold_core::command::SetLaneState;
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;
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

/// The state and the ready work of a lane. Partitions are read in turn, so this is no snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LaneDescription {
    /// The state that was last set.
    #[serde(default)]
    pub state: LaneState,
    /// The reason that was given for it.
    pub reason: Option<String>,
    /// The time at which it was set.
    pub state_set_at: Option<Rfc3339>,
    /// True until the state has reached every partition.
    #[serde(default)]
    pub is_changing: bool,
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

/// Outcome of `set_lane_state`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LaneChange {
    /// The present state. It differs from the requested one if another call came later.
    pub state: LaneState,
    /// The state before this call.
    pub previous_state: LaneState,
    /// The number of ready executions that no worker gets in this state, counted up to 10,000.
    pub stranded: u32,
    /// True if more are stranded than were counted.
    pub has_more: bool,
    /// The consequences, for people.
    pub effect: String,
}
