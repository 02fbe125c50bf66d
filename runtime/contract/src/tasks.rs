//! The types of the *catalogue*: the list of the kinds of tasks for which workers have declared a handler, by lane.

use crate::JsonText;
use leasehold_core::catalogue::DeclaredTask;
pub use leasehold_core::catalogue::{
    DECLARE_TASKS_MAX, DeclareTasks, DeclaredActor, DeclineOutcome, DeclineTask, TaskDeclaration, TaskDeclined,
    TasksDeclared,
};
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `list_tasks`. Refused with `invalid_input` for a malformed cursor or a limit out of range.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListTasks {
    /// Lists only this namespace.
    pub namespace: Option<Namespace>,
    /// Lists only this lane.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// Lists only this kind.
    #[serde(alias = "kind")]
    pub execution_kind: Option<String>,
    /// The `next` of the previous page.
    pub cursor: Option<String>,
    /// The most tasks in the page, from 1 to the default of 256.
    pub limit: Option<u32>,
}

/// Declared tasks by namespace, then kind, then lane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TaskPage {
    /// The tasks.
    pub items: Vec<TaskEntry>,
    /// The cursor of the next page. A short page may have one too.
    pub next: Option<String>,
}

/// A declared task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TaskEntry {
    /// The namespace in which it is listed.
    pub namespace: Namespace,
    /// The kind.
    pub execution_kind: String,
    /// The lane in which it is served.
    pub lane_id: LaneId,
    /// A sentence for people.
    pub description: Option<String>,
    /// The priority with which it is submitted.
    pub priority: Option<i32>,
    /// The policy with which it is submitted; null if unknown.
    #[schema(value_type = Option<Value>)]
    pub policy: Option<JsonText>,
    /// The JSON Schema of its payload.
    #[schema(value_type = Option<Value>)]
    pub payload_schema: Option<JsonText>,
    /// The time of its last change or daily refresh.
    pub declared_at: Rfc3339,
    /// The number of live workers of the lane that list the kind.
    pub workers: u32,
    /// The actor whose method it is, if its worker has said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<DeclaredActor>,
}

impl TaskEntry {
    /// Describes a stored declaration.
    #[doc(hidden)]
    pub fn new(declared: DeclaredTask, workers: u32) -> Self {
        let actor = declared.actor();
        let DeclaredTask { namespace, task, declared_at, .. } = declared;
        let TaskDeclaration { execution_kind, lane_id, description, priority, policy, payload_schema, .. } = task;
        let declared_at = Rfc3339(declared_at);
        Self {
            namespace,
            execution_kind,
            lane_id,
            description,
            priority,
            policy,
            payload_schema,
            declared_at,
            workers,
            actor,
        }
    }
}
