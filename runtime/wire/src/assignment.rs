//! The answer of a poll, whose tasks may come with their steps.

use crate::work::TaskView;
use leasehold_contract::{ActorTask, EngineError, EngineResult, Task, TaskSteps, TaskTerms};
use leasehold_core::handle::BackendTag;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// A task with its steps.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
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
    /// Shows a task of the store `tag`. `with_json` adds the JSON form of its payload.
    pub fn new(mut task: Task, tag: BackendTag, with_json: bool) -> Self {
        Self {
            steps: task.steps.take(),
            terms: task.terms.take(),
            actor: task.actor.take(),
            fair: task.fair,
            task: TaskView::new(task, tag, with_json),
        }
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

/// Reads a task without its steps and its state. `flatten` parses them too, and fails on JSON such as `1e400`.
fn task_alone(json: &str) -> serde_json::Result<TaskView> {
    let mut members: BTreeMap<&str, &RawValue> = serde_json::from_str(json)?;
    members.retain(|name, _| !["steps", "actor"].contains(name));
    serde_json::from_str(&serde_json::to_string(&members)?)
}

impl TryFrom<AssignmentView> for Task {
    type Error = EngineError;

    fn try_from(AssignmentView { task, steps, terms, actor, fair }: AssignmentView) -> EngineResult<Self> {
        Ok(Self { steps, terms, actor, fair, ..task.try_into()? })
    }
}

/// The response of `poll_tasks`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = PollTasksAnswer)]
#[non_exhaustive]
pub struct AssignmentsAnswer {
    /// The claimed tasks; empty if none came in time. A response is limited to 16 MiB of payloads, tags, suspensions
    /// and steps, so it can have fewer tasks than `credits`.
    pub tasks: Vec<AssignmentView>,
}

impl From<Vec<AssignmentView>> for AssignmentsAnswer {
    fn from(tasks: Vec<AssignmentView>) -> Self {
        Self { tasks }
    }
}
