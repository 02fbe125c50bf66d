//! Submits an execution from a form, which is empty, or holds a declared task or a copy of another execution.
//!
//! "Submit a copy" creates a new execution with the same kind, lane, payload, policy and tags. It does not copy the
//! idempotency key or any fixed date: the start time, the latest start (`start_by`) and the deadline. Relative limits,
//! such as `start_within_ms`, count from the new submit.

use super::tasks;
use crate::fields::{Fields, refused};
use crate::parts::refusal::status;
use crate::prelude::*;
use bytes::Bytes;
use leasehold_contract::{CreateExecution, CreateOutcome, ReadExecutionPolicy, ReadStats, TaskEntry};
use leasehold_core::full_policy::Policy;
use leasehold_core::ids::{ExecutionId, FlowId, LaneId, Namespace};
use leasehold_core::mailbox::{ADDRESS_TAG, MailboxAddress};
use leasehold_core::partition::PartitionConfig;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeMap;

pub(super) const ROUTES: &[Route] =
    &[Route::action("/submit", Scope::Submit, |cx| Box::pin(form(cx)), |cx| Box::pin(submit(cx)))];

/// The largest payload that the form lets people edit.
const EDITED_MAX: usize = 64 * 1024;

/// The execution that is copied.
struct Original {
    id: ExecutionId,
    /// The values with which the form begins.
    fields: Fields,
    /// `None` if the caller may not see it.
    payload: Option<Bytes>,
    encoding: Option<String>,
}

/// Returns the payload as text, if a text area can hold it.
fn editable(payload: &[u8]) -> Option<Cow<'_, str>> {
    let text = str::from_utf8(payload).ok().filter(|text| text.len() <= EDITED_MAX && !text.contains('\0'));
    text.map(leasehold_input::unescaped)
}

/// Converts all line ends to LF, because a browser sends every line end as CRLF.
fn lines(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Returns the text of the policy field for a copy.
fn copied_policy(stored: &Value) -> EngineResult<String> {
    if stored.is_null() {
        return Ok(String::new());
    }

    let mut policy = json::tidied(&Policy::parse(stored.to_string().as_bytes())?.for_copy().to_json());
    // The form has its own field for the priority.
    if let Some(members) = policy.as_object_mut() {
        members.remove("priority");
    }
    Ok(format!("{policy:#}"))
}

/// Reads the execution that the query parameter `copy` names, if there is one.
async fn original(cx: &Cx) -> EngineResult<Option<Original>> {
    let Some(id) = cx.query.parse::<ExecutionId>("copy")? else { return Ok(None) };
    let terms = cx.engine.read_execution_policy(ReadExecutionPolicy::new(id)).await?;
    let info = cx.engine.read_execution_info(id).await?;
    let snapshot = cx.engine.describe_execution(id).await?;
    let (info, snapshot) = info.zip(snapshot).ok_or_else(EngineError::execution_not_found)?;
    let payload =
        if cx.has(Scope::Payloads) { Some(cx.engine.read_execution_context(id).await?.input_payload) } else { None };

    let policy = copied_policy(&terms.policy)?;
    // A copy does not belong to the original's schedule, and the engine adds the mailbox's tag itself.
    let tags = snapshot.tags.iter().filter(|(key, _)| !key.starts_with("schedule.") && *key != ADDRESS_TAG);
    let is_json = payload.as_ref().is_none_or(|bytes| bytes.is_empty() || json::describe(bytes).starts_with("JSON"));
    let fields = [
        ("kind", info.execution_kind),
        ("lane", info.lane_id.to_string()),
        ("in", info.namespace.to_string()),
        ("priority", info.priority.to_string()),
        ("payload", payload.as_deref().and_then(editable).unwrap_or_default().into_owned()),
        ("text", if is_json { String::new() } else { "on".to_owned() }),
        ("policy", policy),
        ("tags", tags.map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join("\n")),
    ];
    let fields = Vec::from(fields.map(|(name, value)| (name.to_owned(), value))).into();
    Ok(Some(Original { id, fields, payload, encoding: terms.payload_encoding }))
}

async fn form(cx: &Cx) -> Answer {
    let original = original(cx).await?;
    let task = tasks::declared(cx).await?;
    let draft = task.as_ref().map(|task| tasks::draft(cx, task));
    let fields = original.as_ref().map(|original| &original.fields).or(draft.as_ref()).unwrap_or(&cx.query);
    let warning = if let Some(task) = &task {
        tasks::other_declarations(cx, task).await
    } else {
        html! {}
    };
    page(cx, fields, original.as_ref(), task.as_ref(), &warning).reply()
}

/// Renders the form with the values in `fields`. `warning` appears above them.
fn page(cx: &Cx, fields: &Fields, original: Option<&Original>, task: Option<&TaskEntry>, warning: &Html) -> Page {
    let value = |name| fields.raw(name).unwrap_or_default();
    let namespace = fields.get("in").or(cx.namespace.as_ref().map(Namespace::as_str)).unwrap_or("default");
    let own_lane = cx.caller.namespace().map_or_else(|| "default".to_owned(), |own| format!("{own}:default"));
    let lane = fields.get("lane").unwrap_or(&own_lane);
    // The form includes the id, so posting it twice creates one execution. Partition 0 exists in every store.
    let id = ExecutionId::from_parts(original.map_or(0, |it| it.id.partition()), FlowId::new().as_uuid());
    let id = cx.form.get("id").map_or_else(|| id.plain(), str::to_owned);

    // HTML parsers drop the first newline in a text area, so one is added to protect the value's own.
    let area = |label: &str, name, rows: usize, hint: &str| {
        html! {
            label.field {
                span { (label) }
                textarea.code name=(name) rows=(value(name).lines().count().clamp(rows, 16)) spellcheck="false" {
                    "\n" (value(name))
                }
                small { (hint) }
            }
        }
    };

    // A copied payload that is binary or too large is not shown, and is submitted unchanged.
    let fixed = original.and_then(|it| it.payload.as_ref()).filter(|payload| editable(payload).is_none());

    // Build the command line that is shown below the form.
    let mut words = vec!["submit", fields.get("kind").unwrap_or("KIND"), "--lane", lane, "--namespace", namespace];
    words.extend(match value("payload") {
        payload if fixed.is_some() || payload.len() > 200 || payload.contains('\n') => ["--payload-file", "FILE"],
        "" => ["--payload", "{}"],
        payload => ["--payload", payload],
    });
    let policy =
        fields.get("policy").and_then(|text| serde_json::from_str::<Value>(text).ok()).map(|it| it.to_string());
    words.extend(policy.iter().flat_map(|policy| ["--policy", policy]));
    words.extend(fields.get("priority").filter(|it| *it != "0").into_iter().flat_map(|it| ["--priority", it]));
    let tags = value("tags").lines().map(str::trim).filter(|tag| !tag.is_empty());
    words.extend(tags.flat_map(|tag| ["--tag", tag]));

    let what = if original.is_some() { "a copy" } else { task.map_or("an execution", |task| &task.execution_kind) };
    let heading = format!("Submit {what}");
    let sentence_below = html! {
        @if let Some(original) = original {
            "This creates a new execution. " a.link href=(cx.links.execution(original.id)) {
                "The original"
            } " is not changed."
        } @else if let Some(task) = task {
            (task.description.as_deref().unwrap_or("The form is prefilled with the options that the worker declared."))
        } @else {
            "To try a handler, enter its kind, its lane and a payload."
        }
    };

    let body = html! {
        (title(&heading, html! {}, sentence_below))
        form.card.submit method="post" action=(cx.here) {
            (warning)
            div {
                input type="hidden" name="id" value=(id);
                div.fields {
                    (field("Kind", "kind", value("kind"), "The name of the task."))
                    (field("Lane", "lane", lane, ""))
                    (field("Namespace", "in", namespace, ""))
                    (field("Priority", "priority", fields.get("priority").unwrap_or("0"), "From 0 to 9000."))
                }
                @if let Some(payload) = fixed {
                    p.soft {
                        "The payload (" (json::describe(payload)) ") cannot be edited here. The copy gets it unchanged."
                    }
                } @else {
                    @let is_hidden = original.is_some_and(|it| it.payload.is_none());
                    (area("Payload", "payload", 6, if is_hidden {
                        "To copy the payload, you need the scope payloads."
                    } else { "Optional JSON." }))
                    label.check {
                        input type="checkbox" name="text" checked[fields.get("text").is_some()]; "Send it as plain text"
                    }
                }
                div.fields {
                    (area("Policy", "policy", 3, r#"Optional JSON, such as {"max_retries": 3}."#))
                    (area("Tags", "tags", 3, "Optional. One on each line, such as shop.order=A-20417."))
                }
                div.row { button.button.main.end { "Submit" } }
            }
            (shell(&command(&words)))
        }
        @if let Some(task) = task { (tasks::about(task)) }
    };

    Page::new(if task.is_some() { Section::Tasks } else { Section::Executions }, heading, body)
}

/// Returns the payload and its encoding. A copied payload that was not edited keeps its exact bytes.
fn payload(cx: &Cx, original: Option<&Original>) -> EngineResult<(Bytes, Option<String>)> {
    let text = lines(cx.form.raw("payload").unwrap_or_default());
    let is_text = cx.form.get("text").is_some();
    if let Some(Original { payload: Some(bytes), encoding, fields, .. }) = original
        && editable(bytes).is_none_or(|before| lines(&before) == text && fields.get("text").is_some() == is_text)
    {
        return Ok((bytes.clone(), encoding.clone()));
    }
    if is_text {
        return Ok((text.into(), None));
    }
    let json = text.trim_start_matches('\u{feff}');
    if json.trim().is_empty() {
        return Ok((Bytes::new(), None));
    }
    serde_json::from_str::<serde::de::IgnoredAny>(json).map_err(|error| {
        refused("payload", &format!("invalid JSON ({error}); correct it, or send it as plain text"))
    })?;
    Ok((json.trim().to_owned().into(), Some("json".to_owned())))
}

fn tags(text: &str) -> EngineResult<BTreeMap<String, String>> {
    let tag = |line: &str| {
        let pair = line.split_once('=').map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()));
        pair.ok_or_else(|| refused("tags", &format!("write `{}` as key=value", leasehold_input::shown(line))))
    };
    text.lines().filter(|line| !line.trim().is_empty()).map(tag).collect()
}

fn request(cx: &Cx, original: Option<&Original>) -> EngineResult<CreateExecution> {
    let form = &cx.form;
    let (input_payload, encoding) = payload(cx, original)?;
    let priority = leasehold_input::priority(form.parse("priority")?.unwrap_or(0));
    let policy = form.lines("policy").map(|policy| leasehold_input::policy(policy.as_bytes())).transpose()?;
    Ok(CreateExecution {
        execution_id: form.need("id")?,
        execution_kind: form.need::<String>("kind")?.into(),
        lane_id: form.parse("lane")?.unwrap_or_else(|| LaneId::new("default")),
        namespace: form.parse("in")?.or_else(|| cx.namespace.clone()).unwrap_or_else(|| Namespace::new("default")),
        input_payload,
        payload_encoding: encoding.map(Into::into),
        priority: priority.map_err(|error| refused("priority", &error))?,
        creator_identity: cx.caller.name().into(),
        idempotency_key: None,
        tags: tags(form.raw("tags").unwrap_or_default())?,
        policy_json: policy.map(Into::into),
        delay_until: None,
        execution_deadline_at: None,
    })
}

/// Creates the execution. If it is a message to a mailbox, its id must be in that mailbox's partition.
async fn create(cx: &Cx, original: Option<&Original>) -> EngineResult<CreateOutcome> {
    let mut create = request(cx, original)?;
    if let Some(mailbox) = create.mailbox()? {
        let stats = cx.engine.read_stats(ReadStats { limit: Some(1), ..ReadStats::default() }).await?;
        let config = PartitionConfig { num_flow_partitions: stats.partitions, ..PartitionConfig::default() };
        let address = MailboxAddress::new(create.namespace.clone(), &mailbox.name, &mailbox.key)?;
        create.execution_id = address.place(create.execution_id.uuid(), &config);
    }
    cx.engine.create_execution(create).await
}

async fn submit(cx: &Cx) -> Answer {
    let original = original(cx).await?;
    let task = tasks::declared(cx).await?;
    match create(cx, original.as_ref()).await {
        Ok(CreateOutcome::Created { execution_id, .. }) => {
            Reply::done(cx.links.execution(execution_id), "Submitted the execution.")
        }
        Ok(CreateOutcome::Duplicate { execution_id }) => Reply::done(
            cx.links.execution(execution_id),
            "This form was already submitted, and created this execution.",
        ),
        Err(error) => {
            let alert = html! { div role="alert" { (notice(Tone::Bad, html! { (sentence(&error)) })) } };
            page(cx, &cx.form, original.as_ref(), task.as_ref(), &alert).status(status(&error)).reply()
        }
    }
}
