//! Defines the arguments and the outcome of `declare_tasks`, with which a worker registers the kinds of executions that
//! it has handlers for. Operators can then list them, and the engine can tell a kind whose worker is away from an
//! unknown one.
//!
//! The "tasks" of this call are such kinds with their defaults, and not claimed executions.

use crate::ids::{LaneId, Namespace};
use crate::policy::ExecutionPolicy;
use crate::record::{Extension, Extras, Tag};
use crate::steps::JsonText;
use crate::text::KIND_BYTES_MAX;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The most tasks in one call of `declare_tasks`.
pub const DECLARE_TASKS_MAX: usize = 256;

const POLICY_BYTES_MAX: usize = 4 * 1024;
const SCHEMA_BYTES_MAX: usize = 32 * 1024;

/// Readers of JSON limit its depth, so one deep document could make the whole list unreadable.
const DEPTH_MAX: usize = 64;

/// A kind that a worker serves in a lane.
// Stores encode these fields by position, so add a new one as an extension of `DeclaredTask` instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub struct TaskDeclaration {
    /// The kind.
    #[serde(alias = "kind")]
    pub execution_kind: String,
    /// The lane.
    #[serde(alias = "lane")]
    pub lane_id: LaneId,
    /// A sentence for people. It is cut to its first line and to 256 bytes.
    pub description: Option<String>,
    /// The priority with which the task is submitted.
    pub priority: Option<i32>,
    /// The policy with which the task is submitted, at most 4 KiB. Absent means unknown.
    #[schema(value_type = Option<Value>)]
    pub policy: Option<JsonText>,
    /// The JSON Schema of the payload, at most 32 KiB. The server checks no payload against it.
    #[schema(value_type = Option<Value>)]
    pub payload_schema: Option<JsonText>,
}

impl TaskDeclaration {
    /// Returns a declaration without options.
    pub fn new(execution_kind: impl Into<String>, lane_id: LaneId) -> Self {
        let execution_kind = execution_kind.into();
        Self { execution_kind, lane_id, description: None, priority: None, policy: None, payload_schema: None }
    }

    /// Returns the declaration without the parts that cannot be stored, and adds a warning for each.
    ///
    /// Rejecting it would leave the kind undeclared, and its executions could then fail for lack of a handler.
    pub(crate) fn fitted(&self, warnings: &mut Vec<String>) -> Self {
        let mut keep = |field: &str, json: Option<&JsonText>, check: fn(&[u8]) -> Result<(), String>| {
            let Err(fault) = check(json?.bytes()) else { return json.cloned() };
            warnings.push(format!("the task {:?} is declared without its {field}: {fault}", self.execution_kind));
            None
        };
        Self {
            description: self.description.as_deref().and_then(first_line),
            policy: keep("policy", self.policy.as_ref(), check_policy),
            payload_schema: keep("payload_schema", self.payload_schema.as_ref(), |json| check(json, SCHEMA_BYTES_MAX)),
            ..self.clone()
        }
    }
}

/// The actor whose method a declared task is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub struct DeclaredActor {
    /// Its name.
    pub name: String,
    /// The schema that its workers write.
    pub schema: u32,
}

impl Extension for DeclaredActor {
    const TAG: u16 = Tag::DeclaredActor as u16;
}

/// Returns the first line of a description, cut to the length of a name and without control characters.
fn first_line(text: &str) -> Option<String> {
    let line = text.trim().lines().next()?;
    Some(line[..line.floor_char_boundary(KIND_BYTES_MAX)].replace(char::is_control, " "))
}

/// Checks that a declared policy is small enough and valid. The error is the text for the warning.
fn check_policy(json: &[u8]) -> Result<(), String> {
    check(json, POLICY_BYTES_MAX)?;
    ExecutionPolicy::from_json(json).and_then(|_| Extras::check_members(json)).map_err(|error| error.to_string())
}

/// Checks that a document is JSON within the limits of size and depth. The error is the text for the warning.
fn check(json: &[u8], bytes_max: usize) -> Result<(), String> {
    if json.len() > bytes_max {
        return Err(format!("{} bytes exceed the limit of {bytes_max} bytes", json.len()));
    }
    if depth(&serde_json::from_slice(json).map_err(|error| error.to_string())?) > DEPTH_MAX {
        return Err(format!("the JSON is nested more than {DEPTH_MAX} levels deep"));
    }
    Ok(())
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Arguments of `declare_tasks`. Refused with `invalid_input` for too many tasks or a malformed kind.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeclareTasks {
    /// The namespace in which they are listed; `default` if absent.
    pub namespace: Option<Namespace>,
    /// The tasks, at most 256. Each replaces the declaration with the same kind and lane.
    pub tasks: Vec<TaskDeclaration>,
    /// The schema of each actor's state, by the actor's name. A task whose kind is `NAME.METHOD` is its method.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub actors: BTreeMap<String, u32>,
}

impl DeclareTasks {
    /// Returns arguments for the default namespace.
    pub const fn new(tasks: Vec<TaskDeclaration>) -> Self {
        Self { namespace: None, tasks, actors: BTreeMap::new() }
    }

    /// Returns the actor that has a kind as its method. A name may have dots, so the longest one counts.
    pub(crate) fn actor_of(&self, kind: &str) -> Option<DeclaredActor> {
        let mut names = kind.rmatch_indices('.').map(|(at, _)| &kind[..at]);
        let (name, schema) = names.find_map(|name| self.actors.get_key_value(name))?;
        Some(DeclaredActor { name: name.clone(), schema: *schema })
    }
}

/// Outcome of `declare_tasks`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TasksDeclared {
    /// The number of declarations that were new, changed or a day old.
    pub written: u32,
    /// A sentence for each part that was left out.
    pub warnings: Vec<String>,
}
