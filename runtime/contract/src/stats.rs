//! The types of `read_stats` and `read_lane_demand`.

mod findings;
mod kinds;

pub use findings::{Finding, FindingPage, ListFindings, Severity};
pub use kinds::{KindPage, KindStats, ListKinds};

use leasehold_core::ids::LaneId;
use leasehold_core::state::PublicState;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// Arguments of `read_stats`. Refused with `invalid_input` for a number out of range.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReadStats {
    /// The only lane to count.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// The `next` of the page before.
    pub cursor: Option<LaneId>,
    /// The most lanes to list, from 1 to 1,000; 200 by default.
    pub limit: Option<u32>,
    /// The longest wait for exact counts after a restart, at most 20,000; none by default.
    pub wait_ms: Option<u64>,
}

/// The counts of an engine. Partitions are read in turn, so this is not a consistent snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct EngineStats {
    /// False while a partition is still being counted or not served, or a node is missing. Counts may be too low.
    pub exact: bool,
    /// The number of partitions that hold executions.
    pub partitions: u16,
    /// The number of those whose counts are exact.
    pub counted_partitions: u16,
    /// The nodes of a cluster that have not answered, each as `label at address`. Their counts are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<String>,
    /// The period that `last_hour` covers. It is less than an hour if a node recently started or stopped.
    pub window_ms: u64,
    /// The number of executions of any lane that the watchdog reports, by reason. Empty on a healthy node.
    pub stuck: BTreeMap<String, u64>,
    /// The sums over all pages.
    pub total: LaneStats,
    /// The lanes that have executions or had some within the hour, by name.
    pub items: Vec<LaneStats>,
    /// The cursor of the next page.
    pub next: Option<LaneId>,
}

/// The counts of one lane, or of all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LaneStats {
    /// The lane; absent in a total.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lane_id: Option<LaneId>,
    /// The number of stored executions in each state.
    #[schema(value_type = BTreeMap<String, u64>)]
    pub states: BTreeMap<PublicState, u64>,
    /// The number that wait only for a worker, including those whose lease was lost.
    pub runnable: u64,
    /// The longest wait among them.
    pub oldest_runnable_ms: Option<u64>,
    /// The number of `waiting` executions that an operator holds.
    #[serde(default)]
    pub held: u64,
    /// The age of the oldest open undo.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_undo_ms: Option<u64>,
    /// The number of executions that ended without success and keep a step whose undo has failed.
    #[serde(default)]
    pub unreversed: u64,
    /// The executions that came and went within `window_ms`.
    pub last_hour: Throughput,
}

/// Counts of executions over a span of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Throughput {
    /// The number created.
    pub created: u64,
    /// The number that ended, with any outcome.
    pub ended: u64,
    /// The number that ended with success.
    pub completed: u64,
    /// The number that failed permanently or expired.
    pub failed: u64,
}

impl std::ops::AddAssign for Throughput {
    fn add_assign(&mut self, other: Self) {
        self.created += other.created;
        self.ended += other.ended;
        self.completed += other.completed;
        self.failed += other.failed;
    }
}

/// Arguments of `read_lane_demand`. Refused with `resource_exhausted` while executions are counted after a restart,
/// and while a node of the cluster does not answer.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReadLaneDemand {
    /// The lane.
    pub lane_id: LaneId,
}

impl ReadLaneDemand {
    /// Names the lane.
    pub const fn new(lane_id: LaneId) -> Self {
        Self { lane_id }
    }
}

/// The metrics that an autoscaler needs to scale the workers of a lane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LaneDemand {
    /// The number of ready executions, including those whose lease was lost.
    pub waiting: u64,
    /// The number of those that no worker can get now, because of the lane's state, a budget or a quota policy.
    #[serde(default)]
    pub blocked: u64,
    /// The number of live leases.
    pub running: u64,
    /// The slots that could be busy now: `running` plus `waiting`, less `blocked`.
    pub demand: u64,
    /// The longest wait for a worker; 0 if none waits.
    pub oldest_waiting_ms: u64,
}
