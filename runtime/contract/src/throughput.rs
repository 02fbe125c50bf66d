//! The types of `read_throughput`, which counts the executions that were created and that finished in each minute.

use crate::Throughput;
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `read_throughput`. Refused with `invalid_input` for a number out of range.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReadThroughput {
    /// The only lane to count.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// Counts only the private lanes of this namespace, whose names begin with it and a colon.
    pub namespace: Option<Namespace>,
    /// The number of minutes, from 1 to the default of 60. The last is the present one.
    pub minutes: Option<u32>,
    /// The `next` of the page before.
    pub cursor: Option<LaneId>,
    /// The most lanes to list, from 0 to 200; 50 by default.
    pub limit: Option<u32>,
}

/// The executions that came and went in each minute. All its lists of minutes have one length, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ThroughputSeries {
    /// The start of the first minute.
    pub start_at: Rfc3339,
    /// When counting started, or when another node last stopped. Zeros in earlier minutes mean "unknown".
    pub known_since_at: Rfc3339,
    /// The nodes of a cluster that have not answered, each as `label at address`. Their counts are missing.
    pub missing_nodes: Vec<String>,
    /// True if a node saw more than 2,000 lanes in a minute. The further ones count only in the total of all lanes.
    pub is_partial: bool,
    /// The sums over all pages.
    pub total: Vec<Throughput>,
    /// The lanes that had work in these minutes, by name.
    pub items: Vec<LaneSeries>,
    /// The cursor of the next page.
    pub next: Option<LaneId>,
}

impl ThroughputSeries {
    /// Returns a series of zeros.
    pub fn new(start_at: Rfc3339, known_since_at: Rfc3339, minutes: usize) -> Self {
        let missing_nodes = Vec::new();
        let total = vec![Throughput::default(); minutes];
        Self { start_at, known_since_at, missing_nodes, is_partial: false, total, items: Vec::new(), next: None }
    }

    /// Returns how many minutes at the start of the series have unknown counts, because they ended before
    /// `known_since_at`.
    pub fn unknown_minutes(&self) -> usize {
        ((self.known_since_at.0.since(self.start_at.0) / 60_000) as usize).min(self.total.len())
    }
}

/// The minutes of one lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LaneSeries {
    /// The lane.
    pub lane_id: LaneId,
    /// Its counts in each minute.
    pub minutes: Vec<Throughput>,
}

impl LaneSeries {
    /// Returns the series of a lane.
    pub const fn new(lane_id: LaneId, minutes: Vec<Throughput>) -> Self {
        Self { lane_id, minutes }
    }
}
