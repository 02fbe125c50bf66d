//! The types of `list_errors`, which groups recent failures by their error and counts them in five-minute intervals.

use crate::BulkFilter;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The length of one interval of [`ErrorGroup::trend`]: five minutes.
pub const ERROR_STEP_MS: u64 = 300_000;

/// Arguments of `list_errors`. All conditions must hold. Refused with `invalid_input`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListErrors {
    /// Only failures in this namespace.
    pub namespace: Option<Namespace>,
    /// Only failures in this lane.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// Only failures of this kind.
    pub kind: Option<String>,
    /// Only failures of this category, such as `step_misused`.
    pub category: Option<String>,
    /// The time to look back, at most a day; an hour by default. It reaches back to a full five minutes.
    pub window_ms: Option<u64>,
    /// The `next` of the page before. The order changes with the counts, so pages may overlap.
    pub cursor: Option<String>,
    /// The most groups, from 1 to 1,000; 50 by default.
    pub limit: Option<u32>,
}

/// Recent failures, grouped by error. The nodes count them in memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ErrorPage {
    /// The start of the first step of each trend.
    pub start_at: Rfc3339,
    /// When counting started, or when another node last stopped. Earlier failures may be missing.
    pub known_since_at: Rfc3339,
    /// The nodes of a cluster that have not answered, each as `label at address`. Their counts are missing.
    pub missing_nodes: Vec<String>,
    /// The failures whose groups a node has dropped, because it keeps 200. Only `namespace` narrows this number.
    pub ungrouped: u64,
    /// The number of groups on all pages.
    pub total: u32,
    /// The groups, by their final failures and then by their retried ones, most first.
    pub items: Vec<ErrorGroup>,
    /// The cursor of the next page.
    pub next: Option<String>,
}

impl ErrorPage {
    /// Returns a page without failures.
    pub const fn new(start_at: Rfc3339, known_since_at: Rfc3339) -> Self {
        let missing_nodes = Vec::new();
        Self { start_at, known_since_at, missing_nodes, ungrouped: 0, total: 0, items: Vec::new(), next: None }
    }
}

/// The failures of one namespace, kind and category whose reasons differ only in numbers, ids and quoted text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ErrorGroup {
    /// Sixteen hexadecimal digits that name the group on every node and at every time.
    pub id: String,
    /// The namespace.
    pub namespace: Namespace,
    /// The kind.
    pub kind: String,
    /// The category. A passed deadline has none.
    pub category: Option<String>,
    /// The first line of the reason, with `…` for each number, id and quoted text. Steps keep their names.
    pub pattern: String,
    /// True if the executions are undos.
    pub is_undo: bool,
    /// The number of permanent failures and expiries. A replay does not lower it.
    pub failed: u64,
    /// The number of other failed attempts, plus `step_tries`.
    pub retried: u64,
    /// The number of failed tries of steps, and of misuses of steps.
    pub step_tries: u64,
    /// The sum of `failed` and `retried` in each five minutes from `start_at` on.
    pub trend: Vec<u64>,
    /// The counts by lane, in the order of the names.
    pub lanes: Vec<LaneErrors>,
    /// The time of the first failure from `start_at` on.
    pub first_at: Rfc3339,
    /// The time of the last failure.
    pub last_at: Rfc3339,
    /// The reason of the last failure, cut to 1,024 bytes.
    pub sample: String,
    /// Up to five executions that failed lately, the last one first.
    pub execution_ids: Vec<ExecutionId>,
    /// Finds only members, and is a filter for a bulk job. Those that were replayed or removed since are missing.
    ///
    /// It selects the final failures if there are any, and else the executions that wait for a retry.
    /// A search does not see the errors of steps. For those alone it selects the kind's delayed executions.
    pub search: BulkFilter,
}

impl ErrorGroup {
    /// Returns a group without counts and without a search.
    pub fn new(namespace: Namespace, kind: String, at: Rfc3339) -> Self {
        Self {
            id: String::new(),
            namespace,
            kind,
            category: None,
            pattern: String::new(),
            is_undo: false,
            failed: 0,
            retried: 0,
            step_tries: 0,
            trend: Vec::new(),
            lanes: Vec::new(),
            first_at: at,
            last_at: at,
            sample: String::new(),
            execution_ids: Vec::new(),
            search: BulkFilter::default(),
        }
    }

    /// Returns true if handlers use steps in a way that cannot work. Their executions park and try again.
    pub fn is_misuse(&self) -> bool {
        self.category.as_deref() == Some("step_misused")
    }

    /// Returns true if handlers have rejected their messages. A rejection is a deliberate response and not a fault, so
    /// no bulk job replays those messages.
    pub fn is_rejection(&self) -> bool {
        self.category.as_deref().is_some_and(leasehold_core::mailbox::is_rejection)
    }
}

/// The part of a group of errors in one lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LaneErrors {
    /// The lane.
    pub lane_id: LaneId,
    /// The number of final failures.
    pub failed: u64,
    /// The number of retried ones.
    pub retried: u64,
}

impl LaneErrors {
    /// Returns the counts of a lane.
    pub const fn new(lane_id: LaneId, failed: u64, retried: u64) -> Self {
        Self { lane_id, failed, retried }
    }
}
