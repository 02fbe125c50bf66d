//! Several calls of a worker in one request.

use crate::error::ItemError;
use crate::leases::{CompleteRequest, FailAnswer, FailRequest, RenewRequest};
use crate::work::{PollTasksAnswer, PollTasksRequest};
use leasehold_contract::{Completed, Renewed};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The route of a batch.
pub const BATCH_PATH: &str = "/v1/batch";

/// The most calls in one batch.
pub const BATCH_MAX: usize = 512;

/// Calls that run at the same time. Each succeeds or fails by itself.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BatchRequest {
    /// At most 512, with at most one poll.
    pub items: Vec<BatchCall>,
}

/// One call, with the body of its own route. `execution_id` is required.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum BatchCall {
    /// Completes an execution.
    Complete(CompleteRequest),
    /// Fails an attempt.
    Fail(FailRequest),
    /// Renews a lease.
    Renew(RenewRequest),
    /// Takes work that is ready.
    PollTasks(BatchPoll),
}

/// A poll that does not wait for work: `max_wait_ms` is absent or 0.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BatchPoll {
    /// The logical worker.
    pub worker_id: String,
    /// The body of `poll_tasks`.
    pub request: PollTasksRequest,
}

/// A poll that does not wait for work: `max_wait_ms` is absent or 0.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = BatchPoll)]
#[non_exhaustive]
pub struct PrefetchingPoll {
    /// The logical worker.
    pub worker_id: String,
    /// The body of `poll_tasks`.
    pub request: PollTasksRequest,
    /// The number of credits that are for prefetching, beyond the worker's free slots. They only receive tasks that may
    /// wait for a slot. A server before 0.4.0 rejects the whole batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefetch: Option<u32>,
}

impl PrefetchingPoll {
    /// Returns a poll that any server reads if `prefetch` is 0.
    pub fn new(worker_id: String, request: PollTasksRequest, prefetch: u32) -> Self {
        Self { worker_id, request, prefetch: (prefetch > 0).then_some(prefetch) }
    }
}

/// The answers of a batch, in the order of its calls.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BatchAnswer {
    /// One for each call.
    pub items: Vec<BatchOutcome>,
}

/// The response of one call.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "outcome", content = "answer", rename_all = "snake_case")]
pub enum BatchOutcome {
    /// The execution has completed.
    Completed(Completed),
    /// The failure is recorded.
    Failed(FailAnswer),
    /// The lease is renewed.
    Renewed(Renewed),
    /// The tasks of the poll.
    Polled(PollTasksAnswer),
    /// The error of the call.
    Refused(Box<ItemError>),
}
