//! Adjusts the OpenAPI schemas of requests where the server accepts something other than the Rust type shows.
//!
//! The server accepts aliases of fields, and a lease's `handle` in place of its ids. It rejects unknown fields.

use super::names::pascal_case;
use super::{Endpoint, reference};
use leasehold_operations::LeaseFields;
use serde_json::{Map, Value, json};

/// The aliases of fields, each as (types, field, alias). `utoipa` does not read `#[serde(alias)]`.
const ALIASES: [(&[&str], &str, &str); 13] = [
    (&["ScheduledExecution", "ScheduledMember"], "execution_kind", "kind"),
    (&["ScheduledExecution", "ScheduledMember"], "lane_id", "lane"),
    (&["ScheduledFlow"], "flow_kind", "kind"),
    (&["CreateExecutionRequest", "MemberRequest"], "execution_kind", "kind"),
    (&["CreateExecutionRequest", "MemberRequest", "SetRetention", "ActorMessage"], "lane_id", "lane"),
    (&["CreateExecutionRequest", "MemberRequest"], "payload", "payload_json"),
    (&["CreateFlowRequest"], "flow_kind", "kind"),
    (&["ChangePriorityRequest"], "new_priority", "priority"),
    (&["CompleteRequest"], "result", "result_json"),
    (&["ReportUsage", "ReportUsageAdmin"], "dedup_key", "idempotency_key"),
    (&["ReserveBudget", "SettleBudget"], "key", "idempotency_key"),
    (&[APPROVAL], "idempotency_suffix", "idempotency_key"),
    (&["PollTasksRequest", "ClaimOrPollRequest", "ClaimRequest"], "request_id", "idempotency_key"),
];

/// The two names of the lane parameter. A query that has either one accepts both.
pub(super) const LANE: [&str; 2] = ["lane", "lane_id"];

/// The only request in which `now` has an effect.
const PROMOTE: &str = "PromoteDelayedRequest";

/// The request that names a waitpoint by its id or its key.
const APPROVAL: &str = "DeliverApprovalSignalRequest";

/// Adjusts the schema `name`, the body of an endpoint, to what the server accepts.
pub(super) fn complete_body(schemas: &mut Map<String, Value>, name: &str, endpoint: &Endpoint) {
    let schema = &mut schemas[name];
    schema["additionalProperties"] = false.into();

    // Other requests accept `now` but ignore it, so the document leaves it out.
    if name == PROMOTE {
        schema["properties"]["now"] =
            json!({"type": "boolean", "description": "True promotes the execution before its time."});
    } else if let Some(members) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        members.remove("now");
    }

    // The path or the query can supply these.
    for parameter in endpoint.path_parameters() {
        make_optional(schema, parameter);
    }
    if endpoint.row().is_some_and(|row| row.at_address) {
        make_optional(schema, "key");
    }

    // A request under a lease may send its `handle` instead of the fields that identify the lease.
    if let Some(lease) = endpoint.row().and_then(|row| row.lease_fields) {
        let member = if lease == LeaseFields::Fence { "fence" } else { "lease_epoch" };
        schema["properties"]["handle"] = reference("Base64");
        schema["properties"]["handle"]["description"] =
            format!("The handle that came with the lease, instead of `execution_id` and `{member}`.").into();
        for member in ["execution_id", member] {
            require_either(schemas, name, member, "handle");
        }
    }
    if name == APPROVAL {
        require_either(schemas, name, "waitpoint_id", "waitpoint_key");
    }
}

/// Adds the fields in [`ALIASES`] to their schemas.
pub(super) fn add_aliases(schemas: &mut Map<String, Value>) {
    for (types, member, alias) in ALIASES {
        for name in types {
            let Some(schema) = schemas.get_mut(*name) else { continue };
            schema["properties"][alias] = schema["properties"][member].clone();
            schema["properties"][alias]["description"] = format!("An alias of `{member}`.").into();
            require_either(schemas, name, member, alias);
        }
    }
}

/// Lets `other` stand for a member of the schema `name`, if that member is required.
fn require_either(schemas: &mut Map<String, Value>, name: &str, member: &str, other: &str) {
    if !make_optional(&mut schemas[name], member) {
        return;
    }
    let variants = [member, other].map(|given| {
        let variant = format!("{name}With{}", pascal_case(given));
        let described = &schemas[name]["properties"][given];
        let schema = json!({"type": "object", "properties": {given: described}, "required": [given]});
        schemas.insert(variant.clone(), schema);
        reference(&variant)
    });
    // With an `anyOf` inside an `allOf`, the TypeScript generator requires one of the two fields, and the Python
    // generator still produces a single class.
    let mut rules = schemas[name]["allOf"].as_array().cloned().unwrap_or_default();
    rules.push(json!({"anyOf": variants}));
    schemas[name]["allOf"] = rules.into();
}

/// Returns true if the member was required.
fn make_optional(schema: &mut Value, member: &str) -> bool {
    let required = schema.get_mut("required").and_then(Value::as_array_mut);
    required.is_some_and(|names| names.extract_if(.., |name| name == member).count() > 0)
}
