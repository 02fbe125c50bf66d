//! Lists the JSON fields of requests and responses that hold users' values, to which `bodies.rs` applies a codec.
//!
//! The operations that only workers call are left out, because the CLI has no commands for them.

use Form::{Base64, Json, Reason, Spelled, State};
use leasehold_operations::{Operation, named};

/// The way in which a field represents its value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The value is embedded as JSON.
    Json,
    /// A string with the value's bytes in base64.
    Base64,
    /// A string whose encoding is named by the field `encoding` of the same object.
    Spelled,
    /// A string with a failure or cancellation reason.
    Reason,
    /// The state of an actor, some of whose fields may stay unencrypted.
    State,
}

/// The codec's action on a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    /// Decodes a value in a response.
    Decode,
    /// Encodes a payload, which the engine compares with earlier ones.
    Payload,
    /// Encodes a payload to the same bytes each time, so that an equal schedule stays `unchanged`.
    Scheduled,
    /// Encodes any other value.
    Value,
    /// Encodes a value that must stay in the request, and never moves to the codec's folder for large values.
    Inline,
    /// Encodes a state, unless it equals the stored one.
    Import,
}

/// The names and forms of the fields that hold values.
type Members = &'static [(&'static str, Form)];

/// The fields of one operation's body that hold values. `path` leads from the top of the body to the objects that have
/// these `members`. If it passes through a list, it applies to each item.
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

/// Returns the table's entries for an operation, and for all others that share its HTTP route.
pub(super) fn of(table: &[PayloadPath], operation: &str) -> Vec<PayloadPath> {
    let route = |row: &Operation| (row.method, row.path);
    let own = leasehold_operations::all().find(|row| row.name == operation).map(route);
    table.iter().filter(|place| Some(route(place.operation)) == own).copied().collect()
}
