//! Rules that hold for all routes, and their document.

use crate::testing::{Harness, json};
use axum::http::{Method, StatusCode};

/// Names no flow, no waitpoint and no dependency.
const UNKNOWN: &str = "00000000-0000-4000-8000-000000000001";

#[tokio::test]
async fn the_checked_in_document_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/openapi.json");
    let served = Harness::new().await.send(Method::GET, "/v1/openapi.json", None).await;
    assert_eq!(served.status, StatusCode::OK, "{}", served.body);
    if std::env::var_os("LEASEHOLD_WRITE_OPENAPI").is_some_and(|value| value == "1") {
        std::fs::write(path, &served.bytes).unwrap();
    }
    assert!(std::fs::read(path).unwrap() == served.bytes, "docs/openapi.json is outdated; run `cargo xtask openapi`");
}

#[test]
fn the_document_has_every_operation_and_a_name_for_every_type() {
    let document = super::document().unwrap();
    for row in leasehold_operations::all() {
        assert!(document["paths"][row.path][row.method.to_lowercase()].is_object(), "{}", row.name);
    }
    for rest in document.to_string().split("\"$ref\":\"#").skip(1) {
        let (pointer, _) = rest.split_once('"').unwrap();
        assert!(document.pointer(pointer).is_some(), "{pointer}");
    }
}

#[tokio::test]
async fn every_route_takes_its_method_and_answers_others_in_the_envelope() {
    let api = Harness::new().await;
    for (method, path) in all_routes() {
        let answer = api.send(method.clone(), &path, None).await;
        assert_ne!(answer.status, StatusCode::METHOD_NOT_ALLOWED, "{method} {path}");
        assert!(!answer.error().starts_with("no route"), "{method} {path}");
        let answer = api.send(Method::PATCH, &path, None).await;
        assert_eq!(answer.status, StatusCode::METHOD_NOT_ALLOWED, "{method} {path}");
        assert_eq!(answer.error(), "method not allowed: PATCH");
    }
    let answer = api.send(Method::POST, "/healthz", None).await;
    assert_eq!(answer.error(), "method not allowed: POST");
}

/// Returns every method and path under `/v1`.
pub(crate) fn all_routes() -> impl Iterator<Item = (Method, String)> {
    super::routes().endpoints.into_iter().map(|endpoint| {
        let segments = endpoint.path.split('/').map(|segment| match segment {
            "{execution_id}" => Harness::UNKNOWN,
            "{partition}" => "0",
            "{key}" => "a.b",
            other if other.starts_with('{') => UNKNOWN,
            other => other,
        });
        (endpoint.method.parse().unwrap(), segments.collect::<Vec<_>>().join("/"))
    })
}

#[tokio::test]
async fn every_route_refuses_unknown_parameters_and_fields_but_not_now() {
    // A server without a token refuses to issue a key before it reads the request.
    let api = Harness::keyed(|_| {}).await;
    for (method, path) in all_routes() {
        let answer = api.send(method.clone(), &format!("{path}?now=1&colour=red"), None).await;
        assert!(answer.error().contains("unknown parameter `colour`"), "{method} {path}: {}", answer.body);
        assert_eq!(answer.header("cache-control"), Some("no-store"));
        if method != Method::GET {
            let answer = api.send(method, &path, Some(json!({"now": 1, "colour": 1}))).await;
            assert!(answer.error().contains("unknown field `colour`"), "{path}: {}", answer.body);
        }
    }
}

#[tokio::test]
async fn a_server_without_a_token_issues_no_key() {
    let api = Harness::new().await;
    for path in ["/v1/api-keys", "/v1/api-keys/shop/rotate"] {
        let answer = api.send(Method::POST, &format!("{path}?colour=red"), None).await;
        assert!(answer.error().contains("cannot issue API keys"), "{path}: {}", answer.body);
        assert_eq!(answer.header("cache-control"), Some("no-store"));
    }
}

#[tokio::test]
async fn a_mistake_inside_a_request_is_refused_with_its_remedy() {
    let api = Harness::new().await;
    let seconds = 1_799_136_000;
    let count = json!({"kind": "count", "n": 2, "count_kind": "distinct_sources", "waitpoints": [], "match": "a"});
    for (action, body, expected) in [
        ("complete", json!({"output": 1}), "did you mean `result`"),
        ("renew", json!({"fence": {"epoch": 1}}), "fence: unknown field `epoch`; did you mean `lease_epoch`"),
        ("suspend", json!({"resume_condition": {"composite": count}}), "did you mean `matcher`"),
        ("suspend", json!({"waitpoints": [{"fresh": {"key": "a"}}]}), "did you mean `waitpoint_key`"),
        ("suspend", json!({"resume_policy": {"delay_ms": 1}}), "did you mean `resume_delay_ms`"),
        ("suspend", json!({"timeout_at": seconds}), "as seconds"),
        ("delay", json!({"delay_until": seconds}), "as seconds"),
        ("reschedule", json!({"delay_until": seconds}), "as seconds"),
        ("claim", json!({"execution_deadline_at": seconds}), "as seconds"),
        ("signal", json!({"created_at": seconds}), "as seconds"),
    ] {
        let answer = api.post(Harness::UNKNOWN, action, body).await;
        assert!(answer.error().contains(expected), "{action}: {}", answer.body);
    }
    for (query, expected) in [("limt=1", "did you mean `limit`"), ("as_of=1799136000", "as seconds")] {
        let answer = api.send(Method::GET, &format!("/v1/expired-leases?{query}"), None).await;
        assert!(answer.error().contains(expected), "{}", answer.body);
    }
}
