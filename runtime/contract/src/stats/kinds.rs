//! The types of `list_kinds`.

use crate::Throughput;
use leasehold_core::ids::{LaneId, Namespace};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `list_kinds`. All conditions must hold. Refused with `invalid_input`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListKinds {
    /// Only work of this namespace, in any lane.
    pub namespace: Option<Namespace>,
    /// Only work in this lane.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// Only this kind.
    pub kind: Option<String>,
    /// The time to look back, at most the default of an hour. It reaches back to a full five minutes.
    pub window_ms: Option<u64>,
}

/// The recent work of each kind. The nodes count it in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct KindPage {
    /// The period that the counts cover. It is shorter if a node recently started or stopped.
    pub window_ms: u64,
    /// True if counts are missing, because a node has not answered or has seen too many kinds.
    pub is_partial: bool,
    /// The counts by namespace, then kind, then lane.
    pub items: Vec<KindStats>,
}

/// The recent work of one kind in one lane. A *run* lasts from a claim to the return of its lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct KindStats {
    /// The namespace.
    pub namespace: Namespace,
    /// The kind.
    pub kind: String,
    /// The lane.
    pub lane_id: LaneId,
    /// The executions that came and went.
    pub counts: Throughput,
    /// The number of failed attempts and failed tries of steps that were retried.
    pub retried: u64,
    /// The number of runs.
    pub runs: u64,
    /// The time of all runs together.
    pub run_total_ms: u64,
    /// The time of the longest run.
    pub run_max_ms: u64,
}

impl KindStats {
    /// Returns counts of zero.
    pub fn new(namespace: Namespace, kind: String, lane_id: LaneId) -> Self {
        let counts = Throughput::default();
        Self { namespace, kind, lane_id, counts, retried: 0, runs: 0, run_total_ms: 0, run_max_ms: 0 }
    }

    /// Adds other counts.
    pub fn merge(&mut self, other: &Self) {
        self.counts += other.counts;
        self.retried += other.retried;
        self.runs += other.runs;
        self.run_total_ms = self.run_total_ms.saturating_add(other.run_total_ms);
        self.run_max_ms = self.run_max_ms.max(other.run_max_ms);
    }

    /// Returns the mean time of a run, if there was one.
    pub const fn run_mean_ms(&self) -> Option<u64> {
        self.run_total_ms.checked_div(self.runs)
    }
}
