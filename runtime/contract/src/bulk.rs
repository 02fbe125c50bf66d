//! The types of bulk jobs, which cancel, replay or reprioritise all executions that match a filter.

use crate::looking::BulkFilter;
use leasehold_core::bulk::{BulkJob, IncompleteFlows};
use leasehold_core::ids::{BulkId, FlowId};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

pub use leasehold_core::bulk::{BulkAction, BulkRefusal, BulkState};

/// The longest wait of `describe_bulk`.
pub const BULK_WAIT_MS_MAX: u64 = 20_000;

/// Arguments of `start_bulk`. Refused with `invalid_input`, and with `resource_exhausted` while 16 jobs run.
///
/// The job changes each execution once. It ignores executions that were created or that finished after it started, and
/// skips those that no longer match when it reaches them. The filter's `limit` restricts it to that many of the newest
/// matches. `lane` and `kind` each take one name, not a list.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct StartBulk {
    /// The change.
    pub action: BulkAction,
    /// The executions. It must not be empty, and a replay needs `state`.
    pub filter: BulkFilter,
    /// The new priority, for the action `priority`.
    pub priority: Option<i32>,
    /// The reason of each cancellation or replay.
    pub reason: Option<String>,
    /// Only counts the matches among the next 10,000 executions.
    #[serde(default)]
    pub dry_run: bool,
    /// The id of the job. A retry with the same id returns the existing job.
    pub bulk_id: Option<BulkId>,
}

impl StartBulk {
    /// Names the change and the executions.
    pub const fn new(action: BulkAction, filter: BulkFilter) -> Self {
        Self { action, filter, priority: None, reason: None, dry_run: false, bulk_id: None }
    }
}

/// Arguments of `describe_bulk`. An unknown job is refused with `invalid_input`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DescribeBulk {
    /// The job.
    pub bulk_id: BulkId,
    /// The time to wait for its end, at most 20 s.
    pub wait_ms: Option<u64>,
}

impl DescribeBulk {
    /// Names the job, without a wait.
    pub const fn new(bulk_id: BulkId) -> Self {
        Self { bulk_id, wait_ms: None }
    }
}

/// Arguments of `cancel_bulk`. An unknown job is refused with `invalid_input`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CancelBulk {
    /// The job.
    pub bulk_id: BulkId,
}

impl CancelBulk {
    /// Names the job.
    pub const fn new(bulk_id: BulkId) -> Self {
        Self { bulk_id }
    }
}

/// Arguments of `list_bulks`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListBulks {
    /// Only jobs that have not ended.
    #[serde(default)]
    pub open: bool,
}

/// The last 100 jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BulkReports {
    /// The jobs, newest first.
    pub items: Vec<BulkReport>,
}

/// The progress or the result of a job. At its end, `matched` is the sum of `changed`, `skipped` and `refused`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BulkReport {
    /// The id of the job. A preview returns an unused id that you can pass to the real call.
    pub bulk_id: BulkId,
    /// The change.
    pub action: BulkAction,
    /// The new priority.
    pub priority: Option<i32>,
    /// The reason that was given.
    pub reason: Option<String>,
    /// The state of the job.
    pub state: BulkState,
    /// The matches so far.
    pub matched: u64,
    /// The executions that it changed.
    pub changed: u64,
    /// The executions that no longer matched at their turn, or needed no change.
    pub skipped: u64,
    /// The executions whose change was refused. A preview of a replay counts the children and the executions whose
    /// undos are still running, but not those that will be refused with `unsafe_replay`.
    pub refused: u64,
    /// The time of its start.
    pub created_at: Rfc3339,
    /// When the job finished.
    pub ended_at: Option<Rfc3339>,
    /// The cause of the state `failed`.
    pub error: Option<String>,
    /// The filter, narrowed to the states that the action applies to.
    pub filter: BulkFilter,
    /// The refusals by error code.
    pub refusals: BTreeMap<String, u64>,
    /// The first 20 refusals.
    pub examples: Vec<BulkRefusal>,
    /// The number of flows with a failed or skipped member that a replay did not match. They cannot complete.
    #[serde(default)]
    pub incomplete_flows: u64,
    /// The first 20 of those flows.
    #[serde(default)]
    pub incomplete_examples: Vec<FlowId>,
    /// The `cursor` that continues a preview or a cancelled job; `None` once the search is through.
    pub next: Option<String>,
}

impl From<&BulkJob> for BulkReport {
    fn from(job: &BulkJob) -> Self {
        let (incomplete, unreadable) = match job.extensions.get::<IncompleteFlows>() {
            Ok(incomplete) => (incomplete.unwrap_or_default(), None),
            Err(error) => (IncompleteFlows::default(), Some(error.to_string())),
        };
        Self {
            bulk_id: job.bulk_id,
            action: job.order.action,
            priority: job.order.priority,
            reason: job.order.reason.clone(),
            state: job.state,
            matched: job.matched,
            changed: job.changed,
            skipped: job.skipped,
            refused: job.refusals.values().sum(),
            created_at: Rfc3339(job.created_at),
            ended_at: job.ended_at.map(Rfc3339),
            error: job.error.clone().or(unreadable),
            filter: BulkFilter { limit: job.order.limit, ..job.order.filter.clone().into() },
            refusals: job.refusals.clone(),
            examples: job.examples.clone(),
            incomplete_flows: incomplete.count,
            incomplete_examples: incomplete.examples,
            next: job.next.map(|place| place.to_string()),
        }
    }
}
