//! The rules that keep the OpenAPI document fit for generators. `cargo xtask clients` runs the generators themselves.

use serde_json::{Value, json};
use std::collections::BTreeSet;

fn schemas() -> serde_json::Map<String, Value> {
    super::document().unwrap()["components"]["schemas"].as_object().unwrap().clone()
}

/// Calls `check` with the name and the schema of each member, variant and item below a schema.
fn walk(schema: &Value, check: &mut dyn FnMut(&str, &Value)) {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    list("allOf").for_each(|part| walk(part, check));
    let members = schema["properties"].as_object().into_iter().flatten().map(|(name, inner)| (name.as_str(), inner));
    let items = ["items", "additionalProperties"].into_iter().filter_map(|place| schema.get(place));
    for (name, inner) in members.chain(list("oneOf").chain(list("anyOf")).chain(items).map(|inner| ("", inner))) {
        check(name, inner);
        walk(inner, check);
    }
}

#[test]
fn every_object_has_a_name() {
    for (name, schema) in schemas() {
        walk(&schema, &mut |_, inner| {
            assert!(inner.get("properties").or(inner.get("allOf")).is_none(), "{name} holds {inner}");
        });
    }
}

#[test]
fn every_id_has_a_pattern_unless_people_choose_it() {
    let chosen = ["lane_id", "worker_id", "worker_instance_id", "scope_id", "correlation_id"];
    let schemas = schemas();
    for (name, schema) in &schemas {
        walk(schema, &mut |member, inner| {
            let is_text = inner["type"] == "string" || inner["type"][0] == "string";
            // A `node_id` is only shown, and is empty outside a cluster.
            if is_text && (member == "id" || member.ends_with("_id")) {
                assert_eq!(
                    inner["pattern"].is_string(),
                    !chosen.contains(&member) && member != "node_id",
                    "{name}.{member}"
                );
            }
        });
    }
    assert!(["ExecutionId", "FlowId"].iter().all(|name| schemas[*name]["pattern"].is_string()));
}

#[test]
fn only_a_promotion_offers_now() {
    let offering = schemas().into_iter().filter(|(_, schema)| schema["properties"].get("now").is_some());
    // That of a task is the server's time, in an answer.
    assert_eq!(offering.map(|(name, _)| name).collect::<Vec<_>>(), ["ActorTask", "PromoteDelayedRequest"]);
}

#[test]
fn the_schema_of_the_policy_has_the_members_that_the_server_takes() {
    let (schemas, unknown) = (schemas(), json!({"qqq": 1}));
    for (name, policy) in [
        ("ExecutionPolicy", unknown.clone()),
        ("RetryPolicy", json!({"retry_policy": unknown})),
        ("Backoff", json!({"backoff": unknown})),
        ("TimeoutPolicy", json!({"timeout_policy": unknown})),
        ("RoutingRequirements", json!({"routing_requirements": unknown})),
        ("StreamPolicy", json!({"stream_policy": unknown})),
        ("SuspensionPolicy", json!({"suspension_policy": unknown})),
        ("FallbackPolicy", json!({"fallback_policy": unknown})),
        ("FallbackTier", json!({"fallback_policy": {"tiers": [unknown]}})),
    ] {
        let members = |name: &str| schemas[name]["properties"].as_object().unwrap().keys().map(String::as_str);
        let refusal = leasehold_input::policy(policy.to_string().as_bytes()).unwrap_err().to_string();
        let mut known: BTreeSet<_> = refusal.split_once("Known: ").unwrap().1.split(", ").collect();
        if name == "ExecutionPolicy" {
            known.extend(
                members("RetryPolicy").chain(leasehold_core::full_policy::Policy::FURTHER_FIELDS.iter().copied()),
            );
        }
        assert_eq!(members(name).collect::<BTreeSet<_>>(), known, "{name}");
        assert_eq!(schemas[name]["additionalProperties"], false, "{name}");
    }
}

#[test]
fn every_route_has_a_summary_and_the_everyday_ones_come_first() {
    let (document, text) = (super::document().unwrap(), leasehold_wire::openapi::text(&super::endpoints()).unwrap());
    assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), document);
    assert_eq!(document["tags"][0]["name"], "everyday");
    let mut places = Vec::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        let operations = || methods.as_object().unwrap().values();
        assert!(operations().all(|operation| operation["summary"].is_string()), "{path}");
        let has = |tag: &str| operations().any(|operation| operation["tags"].as_array().unwrap().contains(&json!(tag)));
        places.push((text.find(&format!("\"{path}\"")).unwrap(), has("everyday")));
    }
    places.sort_unstable();
    assert!(places[0].1 && places.is_sorted_by_key(|(_, is_everyday)| !is_everyday));
    assert_eq!(document["paths"]["/v1/flows/{flow_id}/edges"]["post"]["tags"], json!(["manual_steps"]));
}
