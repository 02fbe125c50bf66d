//! Requests and answers that hand out tasks and wait for their end.

use crate::base64::Base64;
use crate::lease::LeaseView;
use crate::payload::as_json;
use crate::suspension::SuspensionAnswer;
use crate::values::millis;
use leasehold_contract::{EngineError, EngineResult, PollTasks, Task};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{AttemptIndex, ExecutionId, Namespace, SuspensionId};
use leasehold_core::record::Requester;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_core::trace::TraceContext;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::Arc;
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

/// The tags and the trace of a task.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TaskLabels {
    /// Labels with keys of the form `namespace.name`.
    pub tags: Arc<BTreeMap<String, String>>,
    /// The span that submitted the execution. Link the span of the run to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_context: Option<TraceContext>,
}

/// A task with all a worker needs.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TaskView {
    /// The lease.
    #[serde(flatten)]
    pub lease: LeaseView,
    /// The tenant.
    pub namespace: Namespace,
    /// Selects the handler.
    pub execution_kind: Arc<str>,
    /// The payload as bytes.
    pub payload: Base64,
    /// The payload as JSON, if common parsers can read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub payload_json: Option<Box<RawValue>>,
    /// A label of the payload's encoding; not interpreted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload_encoding: Option<Arc<str>>,
    /// The tags of a [`Task`]. In JSON its trace is the member `trace_context` beside them.
    #[serde(flatten)]
    pub labels: TaskLabels,
    /// 0 to 9000; higher runs first.
    pub priority: i32,
    /// The time of creation.
    pub created_at: TimestampMs,
    /// The retries before this attempt.
    pub retry_count: u32,
    /// The reclaims so far, this one included.
    pub lease_reclaim_count: u32,
    /// The suspension that applies to this run. Read the outcome of a wait here, not from the task's `kind`. There is
    /// no outcome if this field is null or has no `closed`.
    ///
    /// The field can be absent, after a server restart or if the outcome exceeds 64 KiB. Then call `read_suspension`,
    /// which returns 404 if there is none.
    ///
    /// An outcome lasts for the rest of the attempt, and across a worker crash. After a retry or a replay the execution
    /// must wait again, unless the attempt failed as `extractor_payload_decode` or the wait had `is_step`.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "suspension_or_null")]
    pub suspension: Option<Box<SuspensionAnswer>>,
}

/// Returns true for the placeholder that [`TaskView::deny_suspension`] sets. No real attempt has that index.
const fn is_null(suspension: &SuspensionAnswer) -> bool {
    suspension.attempt_index.0 == u32::MAX
}

#[expect(clippy::ref_option, reason = "serde passes the field by reference")]
fn suspension_or_null<S: Serializer>(suspension: &Option<Box<SuspensionAnswer>>, to: S) -> Result<S::Ok, S::Error> {
    suspension.as_ref().filter(|last| !is_null(last)).serialize(to)
}

impl TaskView {
    /// Shows a task of the store `tag`. `with_json` adds the JSON form of its payload.
    pub fn new(task: Task, tag: BackendTag, with_json: bool) -> Self {
        Self {
            lease: LeaseView::new(&task.claimed, task.claimed.handle(tag)),
            namespace: task.namespace,
            execution_kind: task.execution_kind,
            payload_json: with_json.then(|| as_json(&task.payload)).flatten(),
            payload: task.payload.into(),
            payload_encoding: task.payload_encoding,
            labels: TaskLabels { tags: task.tags, trace_context: task.trace.map(|trace| *trace) },
            priority: task.priority,
            created_at: task.created_at,
            retry_count: task.retry_count,
            lease_reclaim_count: task.lease_reclaim_count,
            suspension: task.suspension.map(|last| Box::new(Arc::unwrap_or_clone(last).into())),
        }
    }

    /// Makes `suspension` null in JSON, where `None` leaves it out.
    #[doc(hidden)]
    pub fn deny_suspension(&mut self) {
        self.suspension = Some(Box::new(SuspensionAnswer {
            suspension_id: SuspensionId::from_uuid(self.lease.execution.execution_id.uuid()),
            attempt_index: AttemptIndex(u32::MAX),
            reason_code: String::new(),
            requested_by: Requester::Worker,
            created_at: self.created_at,
            timeout_at: None,
            timeout_behavior: None,
            continuation_metadata_pointer: None,
            satisfied_at: None,
            closed: None,
            signals: Vec::new(),
        }));
    }
}

impl TryFrom<TaskView> for Task {
    type Error = EngineError;

    fn try_from(task: TaskView) -> EngineResult<Self> {
        Ok(Self {
            claimed: task.lease.try_into()?,
            namespace: task.namespace,
            execution_kind: task.execution_kind,
            payload: task.payload.decoded("payload")?,
            payload_encoding: task.payload_encoding,
            tags: task.labels.tags,
            priority: task.priority,
            created_at: task.created_at,
            retry_count: task.retry_count,
            lease_reclaim_count: task.lease_reclaim_count,
            suspension: task
                .suspension
                .filter(|last| !is_null(last))
                .map(|last| (*last).try_into().map(Arc::new))
                .transpose()?,
            steps: None,
            trace: task.labels.trace_context.map(Box::new),
            terms: None,
            actor: None,
            fair: false,
            transit: std::time::Duration::ZERO,
        })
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
#[non_exhaustive]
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
