//! Gives precise OpenAPI schemas to fields that the Rust types hold as plain text or JSON: ids, enums and the policy.

use super::names::pascal_case;
use super::reference;
use serde_json::{Map, Value, json};

/// The schemas that no Rust type provides.
const WRITTEN: &str = include_str!("schemas.json");

/// The fields that get a named schema, each as (types, field, name of the schema).
const TYPED: [(&[&str], &str, &str); 12] = [
    (
        &["CreateExecutionRequest", "MemberRequest", "ScheduledExecution", "ScheduledMember", "ActorMessage"],
        "policy",
        "ExecutionPolicy",
    ),
    (&["FailRequest"], "failure_class", "FailureClass"),
    (&["CancelFlowRequest", "CancelFlowHeaderRequest"], "cancellation_policy", "CancellationPolicy"),
    (&["SuspendRequest"], "requested_by", "Requester"),
    (&["SuspendRequest"], "timeout_behavior", "TimeoutAction"),
    (&["ResumeExecutionRequest"], "trigger_type", "ResumeTrigger"),
    (&["PolicySpec"], "kind", "JoinKind"),
    (&["PolicySpec"], "on_satisfied", "OnSatisfied"),
    (&["ExpireExecutionRequest"], "phase", "ExpirePhase"),
    (&["ResolveDependencyRequest"], "upstream_outcome", "UpstreamOutcome"),
    (&["BlockRequest"], "reason", "AdmissionBlock"),
    (&["UnblockExecutionRequest"], "expected_reason", "BlockingReason"),
];

const UUID: &str = "[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}";

/// The kinds of id that are a plain UUID. For example, `Flow` stands for `FlowId` and `flow_id`.
const UUIDS: [&str; 12] = [
    "Attempt",
    "Budget",
    "Bulk",
    "Edge",
    "Flow",
    "Lease",
    "Limit",
    "QuotaPolicy",
    "Request",
    "Signal",
    "Suspension",
    "Waitpoint",
];

/// Adds the schemas that no Rust type provides, and makes the fields in [`TYPED`] refer to them.
pub(super) fn add_types(schemas: &mut Map<String, Value>) -> Result<(), String> {
    let written: Map<String, Value> = serde_json::from_str(WRITTEN).map_err(|error| format!("schemas: {error}"))?;
    for (name, schema) in written {
        if schemas.insert(name.clone(), schema).is_some() {
            return Err(format!("two types have the name {name}"));
        }
    }
    for (types, member, target) in TYPED {
        for (_, schema) in schemas.iter_mut().filter(|(name, _)| types.contains(&name.as_str())) {
            let is_required = schema["required"].as_array().is_some_and(|names| names.contains(&member.into()));
            let description = schema["properties"][member]["description"].take();
            let typed = &mut schema["properties"][member];
            *typed =
                if is_required { reference(target) } else { json!({"oneOf": [reference(target), {"type": "null"}]}) };
            typed["description"] = description;
        }
    }
    Ok(())
}

/// Adds a pattern to every id in `schema`, at any depth. `name` is the name of the schema, field or parameter.
///
/// Also moves each default into the description, because TypeScript's generator makes a member with a default required.
pub(super) fn refine(name: &str, schema: &mut Value) {
    let is_text = schema["type"] == "string" || schema["type"][0] == "string";
    let Some(keywords) = schema.as_object_mut() else { return };
    if let Some(pattern) = pattern(name).filter(|_| is_text) {
        keywords.insert("pattern".to_owned(), pattern.into());
    }
    if let Some(default) = keywords.remove("default").filter(|default| !default.is_null()) {
        let description = keywords.get("description").and_then(Value::as_str).unwrap_or_default();
        keywords.insert("description".to_owned(), format!("{description} The default is `{default}`.").trim().into());
    }
    for (keyword, inner) in keywords {
        match (keyword.as_str(), inner) {
            ("properties", Value::Object(members)) => members.iter_mut().for_each(|(name, inner)| refine(name, inner)),
            ("oneOf" | "allOf", Value::Array(parts)) => parts.iter_mut().for_each(|part| refine("", part)),
            _ => {}
        }
    }
}

/// Returns the regular expression for an id, judging by its name, or `None` if the name is not that of a known id.
fn pattern(name: &str) -> Option<String> {
    let name = pascal_case(name);
    let thing = name.strip_suffix("Id")?;
    // A bare `id` is an execution's. An execution id has its partition before the UUID, in one of three spellings.
    if thing.is_empty() || thing.ends_with("Execution") {
        return Some(format!(r"^(\{{fp:[0-9]+\}}:|fp:[0-9]+:|fp[0-9]+-){UUID}$"));
    }
    UUIDS.iter().any(|kind| thing.ends_with(kind)).then(|| format!("^{UUID}$"))
}
