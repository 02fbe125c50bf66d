//! Defines the JSON of the tasks that a worker receives from a poll, and converts it from and to [`Task`].

use crate::base64::Base64;
use crate::lease::LeaseView;
use crate::payload::as_json;
use crate::suspension::SuspensionAnswer;
use leasehold_contract::{ActorTask, EngineError, EngineResult, Task, TaskSteps, TaskTerms};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::Namespace;
use leasehold_core::time::TimestampMs;
use leasehold_core::trace::TraceContext;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use utoipa::ToSchema;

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
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<SuspensionAnswer>)]
    #[allow(clippy::option_option, reason = "null and absent have different meanings")]
    pub suspension: Option<Option<Box<SuspensionAnswer>>>,
}

/// A task with its steps.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct AssignmentView {
    /// The task.
    #[serde(flatten)]
    pub task: TaskView,
    /// Its journal at the claim, if the poll offers the capability `leasehold.steps`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<TaskSteps>,
    /// Its limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub terms: Option<TaskTerms>,
    /// Its mailbox and the actor's state, if it is a message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<Box<ActorTask>>,
    /// True if the lane uses fair scheduling. Prefetching many tasks would make it less fair.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fair: bool,
}

impl AssignmentView {
    /// Builds the JSON of a task. `tag` identifies the store in the lease's handle, and `with_json` adds
    /// `payload_json`.
    ///
    /// If the task carries no suspension, the field `suspension` is null. With `is_unread` it is absent instead, which
    /// tells the worker to read the suspension itself.
    pub fn new(task: Task, tag: BackendTag, is_unread: bool, with_json: bool) -> Self {
        let suspension = task.suspension.map(|last| Box::new(SuspensionAnswer::from(Arc::unwrap_or_clone(last))));
        let view = TaskView {
            lease: LeaseView::new(&task.claimed, task.claimed.handle(tag)),
            namespace: task.namespace,
            execution_kind: task.execution_kind,
            payload_json: if with_json { as_json(&task.payload) } else { None },
            payload: task.payload.into(),
            payload_encoding: task.payload_encoding,
            labels: TaskLabels { tags: task.tags, trace_context: task.trace.map(|trace| *trace) },
            priority: task.priority,
            created_at: task.created_at,
            retry_count: task.retry_count,
            lease_reclaim_count: task.lease_reclaim_count,
            suspension: (suspension.is_some() || !is_unread).then_some(suspension),
        };
        Self { task: view, steps: task.steps, terms: task.terms, actor: task.actor, fair: task.fair }
    }
}

/// Reads each part from the text, because `flatten` loses the text of a user's JSON.
impl<'de> Deserialize<'de> for AssignmentView {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Added {
            steps: Option<TaskSteps>,
            terms: Option<TaskTerms>,
            actor: Option<Box<ActorTask>>,
            #[serde(default)]
            fair: bool,
        }
        let json = <&RawValue>::deserialize(from)?.get();
        let Added { steps, terms, actor, fair } = serde_json::from_str(json).map_err(Error::custom)?;
        let task = serde_json::from_str(json).or_else(|_| task_alone(json)).map_err(Error::custom)?;
        Ok(Self { task, steps, terms, actor, fair })
    }
}

/// Reads a task after removing the fields `steps` and `actor`. This is the fallback if the whole text fails to parse:
/// `flatten` parses those fields too, and fails on a user's JSON such as `1e400`.
fn task_alone(json: &str) -> serde_json::Result<TaskView> {
    let mut members: BTreeMap<&str, &RawValue> = serde_json::from_str(json)?;
    members.retain(|name, _| !["steps", "actor"].contains(name));
    serde_json::from_str(&serde_json::to_string(&members)?)
}

impl TryFrom<AssignmentView> for Task {
    type Error = EngineError;

    fn try_from(AssignmentView { task, steps, terms, actor, fair }: AssignmentView) -> EngineResult<Self> {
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
            suspension: task.suspension.flatten().map(|last| (*last).try_into().map(Arc::new)).transpose()?,
            steps,
            trace: task.labels.trace_context.map(Box::new),
            terms,
            actor,
            fair,
            transit: Duration::ZERO,
        })
    }
}

/// The response of `poll_tasks`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = PollTasksAnswer)]
pub struct AssignmentsAnswer {
    /// The claimed tasks; empty if none came in time. A response is limited to 16 MiB of payloads, tags, suspensions
    /// and steps, so it can have fewer tasks than `credits`.
    pub tasks: Vec<AssignmentView>,
}
