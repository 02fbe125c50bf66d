//! Encodes the tasks in a response of `POST /v1/exchange` as rows. [The parent module](super) describes the format.
//!
//! The tasks of one poll are mostly alike, so each row has only the JSON members that differ from the task before it.

use super::take;
use crate::base64::Base64;
use crate::lease::issued;
use crate::suspension::SuspensionAnswer;
use crate::values::unreadable;
use bytes::Bytes;
use leasehold_contract::{
    ActorTask, ClaimedExecution, EngineError, EngineResult, Handle, SuspensionView, Task, TaskSteps, TaskTerms,
};
use leasehold_core::handle::{BackendTag, HandleKind};
use leasehold_core::ids::{LaneId, LeaseEpoch, Namespace, WorkerInstanceId};
use leasehold_core::state::AttemptType;
use leasehold_core::time::TimestampMs;
use leasehold_core::trace::TraceContext;
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A task: `id`, `handle`, the size of its payload in the tail, `created_at`, `lease_expires_at` and its changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Row(String, Base64, usize, TimestampMs, TimestampMs, Members);

/// Defines `Members`. Each line is `name: Type = value before the first task;`, where `None` forces the first task to
/// send it.
macro_rules! members {
    ($($name:ident: $type:ty = $first:expr;)*) => {
        /// The members of a task. `None` stands for an unchanged one.
        #[derive(Clone, Debug, Serialize, Deserialize)]
        #[allow(clippy::option_option, reason = "null removes a member, and an absent one stays")]
        struct Members {$(
            #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
            $name: Option<$type>,
        )*}

        impl Members {
            fn initial() -> Self {
                Self { $($name: $first,)* }
            }

            /// Keeps only the members that differ from `last`.
            fn without(self, last: &Self) -> Self {
                Self { $($name: self.$name.filter(|own| last.$name.as_ref() != Some(own)),)* }
            }

            fn apply(&mut self, changes: Self) {
                $(if changes.$name.is_some() {
                    self.$name = changes.$name;
                })*
            }
        }
    };
}

members! {
    namespace: Namespace = None;
    lane_id: LaneId = None;
    execution_kind: Arc<str> = None;
    worker_instance_id: WorkerInstanceId = None;
    kind: HandleKind = None;
    attempt_type: AttemptType = None;
    lease_epoch: LeaseEpoch = None;
    lease_ttl_ms: u64 = None;
    attempt_index: u32 = Some(0);
    priority: i32 = Some(0);
    retry_count: u32 = Some(0);
    lease_reclaim_count: u32 = Some(0);
    tags: Arc<BTreeMap<String, String>> = Some(Arc::default());
    fair: bool = Some(false);
    suspension_unread: bool = Some(false);
    payload_encoding: Option<Arc<str>> = Some(None);
    trace_context: Option<Box<TraceContext>> = Some(None);
    terms: Option<TaskTerms> = Some(None);
    suspension: Option<Suspension> = Some(None);
    steps: Option<TaskSteps> = Some(None);
    actor: Option<Box<ActorTask>> = Some(None);
}

/// Reads a member that is present as `Some`, even if it is `null`.
fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

/// A suspension with the JSON that it has on the other routes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(into = "SuspensionAnswer", try_from = "SuspensionAnswer")]
struct Suspension(Arc<SuspensionView>);

impl From<Suspension> for SuspensionAnswer {
    fn from(Suspension(view): Suspension) -> Self {
        Arc::unwrap_or_clone(view).into()
    }
}

impl TryFrom<SuspensionAnswer> for Suspension {
    type Error = EngineError;

    fn try_from(answer: SuspensionAnswer) -> EngineResult<Self> {
        answer.try_into().map(Arc::new).map(Self)
    }
}

/// Returns the rows and the payloads. The flag beside each task is its `suspension_unread`, which tells the worker to
/// fetch the task's suspension itself.
pub fn pack(tasks: Vec<(Task, bool)>, tag: BackendTag) -> (Vec<Row>, Vec<Bytes>) {
    let mut last = Members::initial();
    let row = |(task, suspension_unread): (Task, bool)| {
        let lease = task.claimed;
        let handle = Handle::short(tag, lease.execution_id, lease.attempt_index, lease.fence(), lease.lease_ttl_ms);

        // Workers modify a task's journal (`steps`) and actor state (`actor`) in place, so two tasks must not share
        // them. Clearing them in `last` sends them even if they are unchanged.
        if task.actor.is_some() || task.steps.as_ref().is_some_and(|steps| steps.length > 0) {
            last.steps = None;
            last.actor = None;
        }

        let members = Members {
            namespace: Some(task.namespace),
            lane_id: Some(lease.lane_id),
            execution_kind: Some(task.execution_kind),
            worker_instance_id: Some(lease.worker_instance_id),
            kind: Some(lease.kind),
            attempt_type: Some(lease.attempt_type),
            lease_epoch: Some(lease.lease_epoch),
            lease_ttl_ms: Some(lease.lease_ttl_ms),
            attempt_index: Some(lease.attempt_index.0),
            priority: Some(task.priority),
            retry_count: Some(task.retry_count),
            lease_reclaim_count: Some(task.lease_reclaim_count),
            tags: Some(task.tags),
            fair: Some(task.fair),
            suspension_unread: Some(suspension_unread),
            payload_encoding: Some(task.payload_encoding),
            trace_context: Some(task.trace),
            terms: Some(task.terms),
            suspension: Some(task.suspension.map(Suspension)),
            steps: Some(task.steps),
            actor: Some(task.actor),
        };

        let id = lease.execution_id.plain();
        let changes = members.without(&last);
        last.apply(changes.clone());
        (Row(id, handle.into(), task.payload.len(), task.created_at, lease.lease_expires_at, changes), task.payload)
    };
    tasks.into_iter().map(row).unzip()
}

/// Returns the tasks, and the store that their handles name.
pub fn unpack(rows: Vec<Row>, mut tail: &[u8]) -> EngineResult<(Vec<Task>, Option<BackendTag>)> {
    let mut last = Members::initial();
    let mut tasks = Vec::with_capacity(rows.len());
    let mut tag = None;
    for Row(_, handle, size, created_at, lease_expires_at, changes) in rows {
        last.apply(changes);
        let handle = issued(handle, HandleKind::Fresh)?;
        let held = handle.decode(*tag.insert(handle.backend))?;

        // After the changes are applied, a member that is still `None` was never sent.
        let mut read = |own: Members| {
            let claimed = ClaimedExecution {
                execution_id: held.execution_id,
                lease_id: held.lease_id,
                lease_epoch: held.lease_epoch,
                attempt_index: held.attempt_index,
                attempt_id: held.attempt_id,
                attempt_type: own.attempt_type?,
                lease_expires_at,
                lease_ttl_ms: held.lease_ttl_ms,
                lane_id: own.lane_id?,
                worker_instance_id: own.worker_instance_id?,
                kind: own.kind?,
            };
            Some(Task {
                claimed,
                namespace: own.namespace?,
                execution_kind: own.execution_kind?,
                payload: take(&mut tail, size)?,
                payload_encoding: own.payload_encoding?,
                tags: own.tags?,
                priority: own.priority?,
                created_at,
                retry_count: own.retry_count?,
                lease_reclaim_count: own.lease_reclaim_count?,
                suspension: own.suspension?.map(|Suspension(view)| view),
                steps: own.steps?,
                trace: own.trace_context?,
                terms: own.terms?,
                actor: own.actor?,
                fair: own.fair?,
                transit: std::time::Duration::ZERO,
            })
        };

        tasks.push(read(last.clone()).ok_or_else(|| unreadable("a task is missing a field or its payload"))?);
    }
    Ok((tasks, tag))
}
