//! Defines the HTTP requests and responses with which workers poll for tasks, and clients wait for results.

use crate::values::millis;
use leasehold_contract::PollTasks;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The request of `poll_tasks`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PollTasksRequest {
    /// The worker's process.
    pub worker_instance_id: String,
    /// The lanes to take work from, 1 to 64.
    pub lanes: Vec<String>,
    /// The capabilities that the worker offers.
    ///
    /// With `leasehold.timeouts`, an attempt times out only when you renew its lease after the time limit. With
    /// `leasehold.steps`, each task has its journal in `steps`. Add `leasehold.steps.2` to use `gave_up`, `close`,
    /// adoptions and `linger_ms`. Once a journal contains such an entry, only workers with that capability can claim
    /// the execution. To run a durable actor, poll the lane `leasehold.actors` with `leasehold.actor.NAME`.
    #[serde(default)]
    pub capabilities: Vec<String>,
    /// The number of tasks that the worker can start now.
    pub credits: u32,
    /// The duration of the lease.
    pub lease_ttl_ms: u64,
    /// At most 60,000; the default is 30,000.
    pub max_wait_ms: Option<u64>,
    /// A UUID. A retry with the same UUID returns the same tasks. It cannot return those in a partition that is now
    /// unavailable, which run again only after their leases expire.
    #[serde(alias = "idempotency_key")]
    pub request_id: Option<String>,
    /// False leaves the JSON form of payloads out of the answer.
    pub payload_json: Option<bool>,
}

impl From<PollTasks> for PollTasksRequest {
    fn from(args: PollTasks) -> Self {
        Self {
            worker_instance_id: args.worker_instance_id.to_string(),
            lanes: args.lanes.iter().map(ToString::to_string).collect(),
            capabilities: args.capabilities.iter().map(str::to_owned).collect(),
            credits: args.credits,
            lease_ttl_ms: args.lease_ttl_ms,
            max_wait_ms: Some(millis(args.max_wait)),
            request_id: args.request_id.as_ref().map(ToString::to_string),
            payload_json: Some(false),
        }
    }
}

/// The request of `poll_tasks` if it has `credits`, or of `claim_for_worker` if it has `grant_ttl_ms`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ClaimOrPollRequest {
    /// The worker's process.
    pub worker_instance_id: String,
    /// The capabilities that the worker offers.
    #[serde(default)]
    pub capabilities: Vec<String>,
    /// The number of tasks that the worker can start now.
    pub credits: Option<u32>,
    /// The lanes to take work from, 1 to 64.
    pub lanes: Option<Vec<String>>,
    /// The duration of the lease.
    pub lease_ttl_ms: Option<u64>,
    /// The longest wait for work; 30,000 by default, 60,000 at most.
    pub max_wait_ms: Option<u64>,
    /// A UUID. A retry with the same UUID returns the same work.
    #[serde(alias = "idempotency_key")]
    pub request_id: Option<String>,
    /// False leaves the JSON form of payloads out of the answer.
    pub payload_json: Option<bool>,
    /// The lane.
    pub lane_id: Option<String>,
    /// The lifetime of the grant, 1 to 60,000.
    pub grant_ttl_ms: Option<u64>,
}

/// The longest wait of one `wait_terminal` request.
pub const WAIT_MAX_MS: u64 = 60_000;

/// The query of `wait_terminal`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct WaitTerminalQuery {
    /// The longest wait; 30,000 by default, 60,000 at most.
    pub timeout_ms: Option<u64>,
}

/// The header with the final state, in the answer of a `get_execution_result` that has waited.
pub const STATE_HEADER: &str = "leasehold-state";

/// The header that says whether a completed execution lacks its result because of an erasure: `true` or `false`.
pub const ERASED_HEADER: &str = "leasehold-erased";

/// The query of `get_execution_result`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ResultQuery {
    /// The time to wait for the execution to finish, at most 60,000 ms. The header `Leasehold-State` then has the final
    /// state, and is absent if the execution has not finished. The status is 204 if there is no result. For a completed
    /// execution, the 204 also has the header `Leasehold-Erased`, which is `true` if the result was erased and
    /// otherwise `false`.
    pub wait_ms: Option<u64>,
}

/// The response of `wait_terminal`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct WaitTerminalAnswer {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The state of the execution.
    pub public_state: PublicState,
}
