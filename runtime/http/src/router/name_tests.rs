//! One idea has one name on every route: `handle`, `idempotency_key` and `lane`.

use crate::testing::{Harness, json};
use axum::http::{Method, StatusCode};
use serde_json::Value;

const BUDGET: &str = "00000000-0000-4000-8000-000000000001";

async fn with_budget() -> Harness {
    let api = Harness::new().await;
    let created = api.send(Method::POST, "/v1/budgets", Some(json!({"budget_id": BUDGET}))).await;
    assert_eq!(created.body["outcome"], "created");
    api
}

async fn on_budget(api: &Harness, action: &str, body: Value) -> Value {
    api.send(Method::POST, &format!("/v1/budgets/{BUDGET}/{action}"), Some(body)).await.body
}

#[test]
fn a_request_with_another_form_also_has_the_common_one() {
    let document = super::document().unwrap();
    for endpoint in super::endpoints() {
        let body = &document["paths"][endpoint.path][endpoint.method.to_lowercase()]["requestBody"];
        let Some(reference) = body["content"]["application/json"]["schema"]["$ref"].as_str() else { continue };
        let has = |member: &str| document.pointer(&reference[1..]).unwrap()["properties"].get(member).is_some();
        assert!(has("handle") || !["fence", "lease_epoch"].into_iter().any(has), "{}", endpoint.name);
        let is_keyed = ["dedup_key", "key", "idempotency_suffix", "request_id"].into_iter().any(has);
        // The key of a quota, that of an actor and an API key make no repeat safe.
        let is_keyed = is_keyed && !endpoint.path.contains("keys/{key}") && !endpoint.path.contains("actors/");
        assert!(has("idempotency_key") || !is_keyed, "{}", endpoint.name);
    }
}

#[tokio::test]
async fn frames_and_budgets_take_a_handle_and_an_idempotency_key() {
    let api = with_budget().await;
    let id = api.create("mail").await;
    let handle = api.lease(&id).await["handle"].take();
    let appended = api.post(&id, "frames", json!({"handle": handle, "frames": [{"payload": "a"}]})).await;
    assert_eq!(appended.body["frame_count"], 1, "{}", appended.body);
    let keyed = |key: &str| json!({"handle": handle, "idempotency_key": key, "dimensions": {"tokens": 1}});
    let mut report = keyed("report");
    report["budget_id"] = BUDGET.into();
    let admin = json!({"idempotency_key": "admin", "dimensions": {"tokens": 1}});
    for outcome in ["ok", "already_applied"] {
        assert_eq!(api.post(&id, "usage", report.clone()).await.body["outcome"], outcome);
        assert_eq!(on_budget(&api, "usage", admin.clone()).await["outcome"], outcome);
        assert_eq!(on_budget(&api, "spend", keyed("spend")).await["outcome"], outcome);
    }
    for action in ["reserve", "settle"] {
        assert_eq!(on_budget(&api, action, keyed("call")).await["outcome"], "ok");
    }
    let budget = api.send(Method::GET, &format!("/v1/budgets/{BUDGET}"), None).await.body;
    assert_eq!(budget["usage"]["tokens"], 4, "{budget}");
}

#[tokio::test]
async fn a_handle_must_agree_with_the_rest_of_its_request() {
    let api = with_budget().await;
    let (id, other) = (api.create("mail").await, api.create("post").await);
    let lease = api.lease(&id).await;
    let (handle, frames) = (&lease["handle"], json!([{"payload": "a"}]));
    for (target, body, message) in [
        (&other, json!({"handle": handle, "frames": frames}), "handle: this handle is for "),
        (&id, json!({"handle": handle, "fence": lease["fence"], "frames": frames}), "handle and fence: give only one"),
        (&id, json!({"handle": 7, "frames": frames}), "handle: "),
    ] {
        let answer = api.post(target, "frames", body).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert!(answer.body["message"].as_str().unwrap().starts_with(message), "{}", answer.body);
    }
    let refused = on_budget(&api, "spend", json!({"handle": handle, "execution_id": other, "dimensions": {}})).await;
    assert!(refused["message"].as_str().unwrap().starts_with("handle: this handle is for "), "{refused}");
    api.post(&id, "revoke-lease", json!({})).await;
    let late = api.post(&id, "frames", json!({"handle": handle, "frames": frames})).await;
    assert_eq!(late.status, StatusCode::CONFLICT, "{}", late.body);
}

#[tokio::test]
async fn a_claim_with_the_same_idempotency_key_gets_the_same_lease() {
    let polled = json!({"lanes": ["mail"], "credits": 1});
    for (route, mut body, handle) in [
        ("poll-tasks", polled.clone(), "/tasks/0/handle"),
        ("claim", polled, "/tasks/0/handle"),
        ("claim-one", json!({"lane_id": "mail"}), "/Claimed/handle"),
    ] {
        let api = Harness::new().await;
        api.create("mail").await;
        body["worker_instance_id"] = "me-1".into();
        body["lease_ttl_ms"] = 1000.into();
        body["idempotency_key"] = BUDGET.into();
        let path = format!("/v1/workers/me/{route}");
        let first = api.send(Method::POST, &path, Some(body.clone())).await.body;
        api.create("mail").await;
        let again = api.send(Method::POST, &path, Some(body)).await.body;
        assert!(first.pointer(handle).is_some(), "{first}");
        assert_eq!(first.pointer(handle), again.pointer(handle));
    }
}

#[tokio::test]
async fn every_filter_by_lane_has_both_names() {
    let (api, document) = (Harness::new().await, super::document().unwrap());
    let mut tried = 0;
    for (path, methods) in document["paths"].as_object().unwrap() {
        let mut parameters = methods["get"]["parameters"].as_array().into_iter().flatten();
        if parameters.any(|parameter| parameter["name"] == "lane") {
            // Only a type that knows both names finds a duplicate.
            let answer = api.send(Method::GET, &format!("{path}?lane=a&lane_id=a"), None).await;
            assert!(answer.error().contains("duplicate field"), "{path}: {}", answer.body);
            tried += 1;
        }
    }
    assert!(tried >= 10, "{tried}");
    let worker = json!({"worker_id": "me", "worker_instance_id": "me-1", "lanes": ["mail"]});
    api.send(Method::POST, "/v1/workers", Some(worker)).await;
    for (lane, count) in [("mail", 1), ("post", 0)] {
        let page = api.send(Method::GET, &format!("/v1/workers?lane={lane}"), None).await.body;
        assert_eq!(page["items"].as_array().unwrap().len(), count);
    }
}
