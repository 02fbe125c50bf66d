//! Fills the form that submits a declared task.
//!
//! The schema only provides a sample. The payload is not validated until a worker receives it.

use crate::fields::Fields;
use crate::parts::json::tidied;
use crate::parts::refusal::absent;
use crate::prelude::*;
use leasehold_contract::{JsonText, ListTasks, TaskEntry};
use serde_json::Value;

/// The maximum number of schema nodes that a sample visits, because a schema can be recursive.
const PARTS_MAX: u32 = 100;

/// Returns the task that the query names, if it names one.
pub(crate) async fn declared(cx: &Cx) -> EngineResult<Option<TaskEntry>> {
    let Some(kind) = cx.query.raw("task") else { return Ok(None) };
    let mut args = ListTasks::default();
    args.namespace = Some(cx.query.need("of")?);
    args.lane_id = Some(cx.query.need("lane")?);
    args.execution_kind = Some(kind.to_owned());
    loop {
        let mut page = cx.engine.list_tasks(args.clone()).await?;
        if let Some(task) = page.items.pop() {
            return Ok(Some(task));
        }
        args.cursor = Some(page.next.ok_or_else(|| absent("task"))?);
    }
}

/// Returns the values with which the form begins: the task's options, and a payload in the shape of its schema.
pub(crate) fn draft(cx: &Cx, task: &TaskEntry) -> Fields {
    // JSON that is nested too deeply to parse is put into the form unchanged.
    let read = |text: &JsonText| {
        serde_json::from_slice::<Value>(text.bytes()).map_err(|_| String::from_utf8_lossy(text.bytes()).into_owned())
    };
    let policy =
        task.policy.as_ref().map(|text| read(text).map_or_else(|text| text, |it| format!("{:#}", tidied(&it))));
    let schema = task.payload_schema.as_ref().and_then(|text| read(text).ok());
    let mut room = PARTS_MAX;
    let fields = [
        ("kind", task.execution_kind.clone()),
        ("lane", task.lane_id.to_string()),
        ("in", cx.namespace.as_ref().unwrap_or(&task.namespace).to_string()),
        ("priority", task.priority.unwrap_or(0).to_string()),
        ("policy", policy.filter(|text| text != "null" && text != "{}").unwrap_or_default()),
        ("payload", schema.map_or_default(|schema| format!("{:#}", sample(&schema, &schema, &mut room)))),
    ];
    Vec::from(fields.map(|(name, value)| (name.to_owned(), value))).into()
}

/// Renders the schema of a task below its form.
pub(crate) fn about(task: &TaskEntry) -> Html {
    html! {
        @if let Some(schema) = &task.payload_schema {
            section.card.schema { header { h2 { "Schema of the payload" } } (json::value(schema.bytes(), None)) }
        }
    }
}

/// Returns the default or the example of a part of a JSON Schema, or else the empty value of its type.
///
/// `root` is the whole schema, in which a `$ref` is looked up. `room` is the number of parts that may still be visited.
fn sample(root: &Value, part: &Value, room: &mut u32) -> Value {
    let Some(left) = room.checked_sub(1) else { return Value::Null };
    *room = left;
    let first = |paths: &[&str]| paths.iter().find_map(|path| part.pointer(path));
    if let Some(given) = first(&["/default", "/const", "/examples/0", "/enum/0"]) {
        return given.clone();
    }
    let target = part["$ref"].as_str().and_then(|path| root.pointer(path.strip_prefix('#')?));
    if let Some(other) = target.or_else(|| first(&["/anyOf/0", "/oneOf/0", "/allOf/0"])) {
        return sample(root, other, room);
    }
    match first(&["/type/0", "/type"]).and_then(Value::as_str) {
        Some("object") => {
            let members = part["properties"].as_object().into_iter().flatten().take(*room as usize);
            members.map(|(name, member)| (name.clone(), sample(root, member, room))).collect()
        }
        Some("array") => Value::Array(Vec::new()),
        Some("string") => "".into(),
        Some("integer" | "number") => {
            part.get("minimum").filter(|least| least.as_f64() > Some(0.0)).cloned().unwrap_or(0.into())
        }
        Some("boolean") => false.into(),
        _ => Value::Null,
    }
}
