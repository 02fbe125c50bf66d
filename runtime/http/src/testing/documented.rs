//! Checks every answer and every accepted request of the tests against the OpenAPI document.

use axum::body::Body;
use axum::extract::{MatchedPath, Query, Request};
use axum::http::Uri;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::Next;
use axum::response::Response;
use http_body_util::BodyExt;
use jsonschema::Validator;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

const JSON: &str = "application/json";

static DOCUMENT: LazyLock<Value> = LazyLock::new(|| crate::router::document().unwrap());

/// Returns the violations of a schema, which is compiled on first use.
fn violations(schema: &Value, value: &Value) -> Vec<String> {
    static COMPILED: Mutex<BTreeMap<String, Validator>> = Mutex::new(BTreeMap::new());
    let mut compiled = COMPILED.lock();
    let validator = compiled.entry(schema.to_string()).or_insert_with(|| {
        let mut whole = schema.clone();
        copy_referenced(schema, &mut whole["components"]["schemas"]);
        jsonschema::draft202012::new(&whole).unwrap()
    });
    validator.iter_errors(value).map(|error| format!("{}: {error}", error.instance_path())).collect()
}

/// Copies into `schemas` the schemas to which `schema` refers, at any depth. Only these are compiled, because compiling
/// all schemas of the document takes longer than a test.
fn copy_referenced(schema: &Value, schemas: &mut Value) {
    match schema {
        Value::Object(members) => members.values().for_each(|member| copy_referenced(member, schemas)),
        Value::Array(items) => items.iter().for_each(|item| copy_referenced(item, schemas)),
        Value::String(text) => {
            if let Some(name) = text.strip_prefix("#/components/schemas/")
                && schemas.get(name).is_none()
            {
                let referenced = DOCUMENT["components"]["schemas"].get(name).expect(text);
                schemas[name] = referenced.clone();
                copy_referenced(referenced, schemas);
            }
        }
        _ => {}
    }
}

/// Removes the field `now` from a request and its items, unless it is a boolean. The server accepts and ignores a time
/// there, but the document does not list that field.
fn drop_ignored(value: &mut Value) {
    let Some(members) = value.as_object_mut() else { return };
    members.retain(|name, value| name != "now" || value.is_boolean());
    members.get_mut("executions").and_then(Value::as_array_mut).into_iter().flatten().for_each(drop_ignored);
}

fn check_body(uri: &Uri, described: &Value, bytes: &[u8]) {
    // A few tests send bodies that are compressed, in UTF-16, or beyond what a `Value` holds.
    let Ok(mut value) = serde_json::from_slice(bytes) else { return };
    drop_ignored(&mut value);
    let found = violations(&described["content"][JSON]["schema"], &value);
    assert!(found.is_empty(), "{uri} departs from the document: {found:#?}");
}

fn check_request(uri: &Uri, operation: &Value, body: &[u8]) {
    let Query(mut query) = Query::<BTreeMap<String, String>>::try_from_uri(uri).unwrap();
    for parameter in operation["parameters"].as_array().unwrap().iter().filter(|given| given["in"] == "query") {
        // A query value is text. It may match the schema as a string, or as JSON such as a number.
        let fits = |value: Value| violations(&parameter["schema"], &value).is_empty();
        let given = query.remove(parameter["name"].as_str().unwrap());
        let is_valid =
            given.map_or(parameter["required"] == false, |text| fits(json!(text)) || text.parse().is_ok_and(fits));
        assert!(is_valid, "{uri} departs from {parameter}");
    }
    assert!(query.keys().all(|name| name == "now" || name == "token"), "{uri}: the document lacks {query:?}");
    assert!(!body.is_empty() || operation["requestBody"]["required"] != true, "{uri} needs no body");
    check_body(uri, &operation["requestBody"], body);
}

/// A middleware that panics if a response, or a request that the server has accepted, does not match the document.
pub(super) async fn check(request: Request, next: Next) -> Response {
    // Find the operation in the document.
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    // A test may nest the router under a prefix.
    let route = &route[route.find("/v1/").unwrap_or(0)..];
    let operation = &DOCUMENT["paths"][route][request.method().as_str().to_lowercase()];
    if ["HEAD", "OPTIONS"].contains(&request.method().as_str()) {
        return next.run(request).await;
    }

    // Copy the request's body while the server reads it. Reading it first would hang, because some tests of the limits
    // never finish their body.
    let (uri, sent) = (request.uri().clone(), Arc::new(Mutex::new(Vec::new())));
    let copy = sent.clone();
    let request = request.map(|body| {
        Body::new(body.map_frame(move |frame| {
            copy.lock().extend_from_slice(frame.data_ref().map_or(&[], |data| data));
            frame
        }))
    });

    // Check the response's status, media type and JSON body.
    let (head, body) = next.run(request).await.into_parts();
    let described = if head.status.is_success() {
        &operation["responses"][head.status.as_str()]
    } else {
        &DOCUMENT["components"]["responses"]["Refusal"]
    };
    let media = head.headers.get(CONTENT_TYPE).map(|media| media.to_str().unwrap().split(';').next().unwrap());
    assert!(
        media.map_or(described, |media| &described["content"][media]).is_object(),
        "{uri}: the document lacks {head:?}"
    );
    let (body, answer) = if media == Some(JSON) {
        let bytes = body.collect().await.unwrap().to_bytes();
        check_body(&uri, described, &bytes);
        (bytes.clone().into(), bytes)
    } else {
        (body, bytes::Bytes::new())
    };

    // Tests send invalid requests on purpose, so only an accepted request must match the document.
    if head.status.is_success() {
        check_request(&uri, operation, &accepted(&sent.lock(), &answer));
    }
    Response::from_parts(head, body)
}

/// Returns a request without the items of a bulk create that its answer refuses.
fn accepted(request: &[u8], answer: &[u8]) -> Vec<u8> {
    let parsed = [request, answer].map(|bytes| serde_json::from_slice(bytes).ok());
    let [Some(mut bulk), Some(Value::Array(outcomes))] = parsed else { return request.to_vec() };
    let mut is_accepted = outcomes.iter().map(|outcome| outcome.get("Error").is_none());
    bulk["executions"].as_array_mut().unwrap().retain(|_| is_accepted.next().unwrap());
    bulk.to_string().into_bytes()
}

#[test]
fn the_schemas_tell_right_from_wrong() {
    for (name, right, wrong) in [
        ("CreateExecutionRequest", json!({"kind": "a"}), json!({"lane": "a"})),
        ("CompleteRequest", json!({"result": [1]}), json!({"output": [1]})),
        (
            "ResumeExecutionAnswer",
            json!({"Resumed": {"public_state": "delayed"}}),
            json!({"Resumed": {"public_state": "late"}}),
        ),
        ("ExecutionPolicy", json!({"max_retries": 3}), json!({"max_retires": 3})),
        ("ExecutionPolicy", json!({"backoff": "fixed"}), json!({"retry_policy": {"backoff": {"delay": 1}}})),
        ("FailRequest", json!({"failure_class": "transient"}), json!({"failure_class": "transeint"})),
        ("LeaseRequest", json!({"execution_id": super::Harness::UNKNOWN}), json!({"execution_id": "7"})),
        ("AppendFrame", json!({"handle": "", "frames": []}), json!({"frames": []})),
        ("Envelope", json!({"error": "a", "code": "a", "message": "b"}), json!({"error": "a", "code": "a"})),
        ("PollTasksAnswer", json!({"tasks": []}), json!({"tasks": [{}]})),
    ] {
        let schema = json!({"$ref": format!("#/components/schemas/{name}")});
        assert_eq!([right, wrong].map(|value| violations(&schema, &value).is_empty()), [true, false], "{name}");
    }
}
