//! Defines the JSON of a batch, which is several calls of a worker in one request.

use crate::work::PollTasksRequest;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most calls in one batch.
pub const BATCH_MAX: usize = 512;

/// A poll that does not wait for work: `max_wait_ms` is absent or 0.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BatchPoll {
    /// The logical worker.
    pub worker_id: String,
    /// The body of `poll_tasks`.
    pub request: PollTasksRequest,
    /// The number of credits that are for prefetching, beyond the worker's free slots. They only receive tasks that may
    /// wait for a slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefetch: Option<u32>,
}
