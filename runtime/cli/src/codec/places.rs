//! Lists the members of requests and answers that hold users' values. The calls of workers are no commands.

use Form::{Base64, Json, Reason, Spelled, State};
use leasehold_operations::{Operation, named};

/// The way in which a member holds its value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Json,
    Base64,
    /// A text in the `encoding` that stands beside it.
    Spelled,
    Reason,
    /// The state of an actor, which may have public fields.
    State,
}

/// The change of a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Decode,
    /// Encodes a payload, which the engine compares with earlier ones.
    Payload,
    /// Encodes a payload to the same bytes each time, so that an equal schedule stays `unchanged`.
    Scheduled,
    Value,
    /// Encodes a value that never goes to the folder.
    Inline,
    /// Encodes a state, unless it equals the stored one.
    Import,
}

type Members = &'static [(&'static str, Form)];

/// Members of the objects at a path. A list on the path stands for its items.
#[derive(Clone, Copy)]
pub(super) struct PayloadPath {
    pub operation: &'static Operation,
    pub path: &'static [&'static str],
    pub members: Members,
    pub change: Change,
}

const fn at(operation: &str, path: &'static [&'static str], members: Members, change: Change) -> PayloadPath {
    PayloadPath { operation: named(operation), path, members, change }
}

const CREATE: Members = &[("payload", Json), ("payload_json", Json), ("input_payload", Base64)];
const SIGNAL: Members = &[("payload", Base64), ("payload_json", Json)];
const ENTRY: Members = &[("value", Json), ("value_base64", Base64), ("reason", Reason)];
const STATE: Members = &[("state", State)];
const FRAME: Members = &[("payload", Spelled)];
const REASONS: Members = &[("reason", Reason), ("failure_reason", Reason)];

pub(super) const REQUESTS: &[PayloadPath] = &[
    at("create_execution", &[], CREATE, Change::Payload),
    at("create_executions", &["executions"], CREATE, Change::Payload),
    at("compare_execution", &[], CREATE, Change::Payload),
    at("create_flow", &["members"], CREATE, Change::Payload),
    at("send_to_actor", &["items"], CREATE, Change::Payload),
    at("put_schedule", &["execution"], CREATE, Change::Scheduled),
    at("put_schedule", &["flow", "members"], CREATE, Change::Scheduled),
    at("declare_schedules", &["schedules", "execution"], CREATE, Change::Scheduled),
    at("declare_schedules", &["schedules", "flow", "members"], CREATE, Change::Scheduled),
    at("deliver_signal", &[], SIGNAL, Change::Inline),
    at("send_message", &[], ENTRY, Change::Value),
    at("put_actor", &[], STATE, Change::Value),
    at("import_actors", &["items"], STATE, Change::Import),
];

pub(super) const ANSWERS: &[PayloadPath] = &[
    at("read_execution_context", &[], CREATE, Change::Decode),
    at("read_execution_status", &[], REASONS, Change::Decode),
    at("list_attempts", &["attempts"], REASONS, Change::Decode),
    at("list_flow_members", &["members"], REASONS, Change::Decode),
    at("list_steps", &["items"], ENTRY, Change::Decode),
    at("list_steps", &["items", "undo"], CREATE, Change::Decode),
    at("read_suspension", &["signals"], SIGNAL, Change::Decode),
    at(
        "follow_execution",
        &[],
        &[("payload", Spelled), ("result", Spelled), ("failure_reason", Reason)],
        Change::Decode,
    ),
    at("read_stream", &["frames"], FRAME, Change::Decode),
    at("tail_stream", &["frames"], FRAME, Change::Decode),
    at("send_to_actor", &["items"], &[("result", Json), ("reason", Reason)], Change::Decode),
    at("read_actor", &[], STATE, Change::Decode),
    at("watch_actor", &[], STATE, Change::Decode),
    at("put_actor", &[], STATE, Change::Decode),
    at("export_actors", &["items"], STATE, Change::Decode),
    at("get_schedule", &["execution"], CREATE, Change::Decode),
    at("get_schedule", &["flow", "members"], CREATE, Change::Decode),
];

/// Returns the places of an operation, and of all others that share its route.
pub(super) fn of(table: &[PayloadPath], operation: &str) -> Vec<PayloadPath> {
    let route = |row: &Operation| (row.method, row.path);
    let own = leasehold_operations::all().find(|row| row.name == operation).map(route);
    table.iter().filter(|place| Some(route(place.operation)) == own).copied().collect()
}
