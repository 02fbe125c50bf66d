//! The types of `describe_lane`, `set_lane_state` and `set_lane_shares`, with which operators inspect and control
//! lanes.
//!
//! In a *fair* lane, the executions' fair keys, such as customer ids, take turns at being claimed. A key's *weight* is
//! the number of claims that it gets in each round.

pub use leasehold_core::command::SetLaneState;
use leasehold_core::ids::LaneId;
use leasehold_core::state::{LaneState, PublicState};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The most executions that `describe_lane` counts.
pub const LANE_COUNT_MAX: u32 = 10_000;

/// The longest wait of `describe_lane`.
pub const LANE_WAIT_MS_MAX: u64 = 20_000;

/// Arguments of `describe_lane`. Refused with `invalid_input` for a malformed name or a number out of range.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DescribeLane {
    /// The lane.
    pub lane_id: LaneId,
    /// The most ready executions to count, from 1 to the default of 10,000.
    pub limit: Option<u32>,
    /// The time to wait until no execution of the lane is open, at most 20,000; none by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
}

impl DescribeLane {
    /// Names the lane and the time to wait.
    pub const fn new(lane_id: LaneId, wait_ms: Option<u64>) -> Self {
        Self { lane_id, limit: None, wait_ms }
    }
}

/// The state and the work of a lane. Partitions are read in turn, so this is not a consistent snapshot.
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
    /// True until the state and the fair turns have reached every partition.
    #[serde(default)]
    pub is_changing: bool,
    /// True if its keys take turns.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fair: bool,
    /// The keys with a weight above 1.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub weights: BTreeMap<String, u32>,
    /// The number of executions that have not ended. It is absent while partitions are being counted.
    pub open: Option<u64>,
    /// Those executions by state. Held ones count as `waiting`.
    #[serde(default)]
    #[schema(value_type = BTreeMap<String, u64>)]
    pub states: BTreeMap<PublicState, u64>,
    /// The number of `waiting` executions that an operator holds.
    #[serde(default)]
    pub held: u64,
    /// The number of executions that wait only for a worker.
    pub ready: u32,
    /// True if more are ready than the limit. The following fields then cover only those counted.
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
    /// The number of executions that have not ended. It is absent while partitions are being counted.
    pub open: Option<u64>,
    /// The consequences, for people.
    pub effect: String,
    /// Warnings: a note that the lane is new, so that its name may be misspelt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Arguments of `set_lane_shares`. Refused with `invalid_input` for a bad weight, or over 1,000 weights above 1.
///
/// A new weight, or turning fair scheduling off, affects only tasks that become ready afterwards. A task that is
/// retried or resumes queues behind the other tasks with its key. Shares are approximate in a cluster, and after a
/// restart until the earlier backlog is gone. A namespace-scoped API key cannot set a fair key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SetLaneShares {
    /// The lane. It need not exist yet.
    pub lane_id: LaneId,
    /// True turns fair scheduling off. A `fair_key` then no longer turns it on.
    #[serde(default)]
    pub off: bool,
    /// The claims that a key gets in each round, from the default of 1 to 100. Other keys keep their weights.
    #[serde(default)]
    pub weights: BTreeMap<String, u32>,
}

impl SetLaneShares {
    /// Makes a lane fair, and changes no weight.
    pub const fn new(lane_id: LaneId) -> Self {
        Self { lane_id, off: false, weights: BTreeMap::new() }
    }

    /// Sets the weight of a key.
    #[must_use]
    pub fn weight(mut self, key: impl Into<String>, weight: u32) -> Self {
        self.weights.insert(key.into(), weight);
        self
    }

    /// Ends the turns instead.
    #[must_use]
    pub const fn off(mut self) -> Self {
        self.off = true;
        self
    }
}

/// Outcome of `set_lane_shares`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LaneSharesSet {
    /// True if the lane's keys take turns.
    pub fair: bool,
    /// All keys with a weight above 1.
    pub weights: BTreeMap<String, u32>,
    /// True while the work that was ready before is still getting its turns.
    pub is_changing: bool,
    /// Warnings: a note that the lane is new, so that its name may be misspelt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
