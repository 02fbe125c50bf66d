//! API keys at the edge. `leasehold-access` has the tests of the rules themselves.

use crate::testing::{Answer, Harness, json};
use axum::http::{Method, StatusCode};
use serde_json::Value;
use std::sync::Arc;

async fn get(api: &Harness, path: &str) -> Answer {
    api.send(Method::GET, path, None).await
}

async fn post(api: &Harness, path: &str, body: Value) -> Answer {
    api.send(Method::POST, path, Some(body)).await
}

fn verdict(answer: &Answer) -> (u16, &str) {
    (answer.status.as_u16(), answer.body["code"].as_str().unwrap_or_default())
}

#[tokio::test]
async fn whoami_describes_each_kind_of_caller() {
    let root = Harness::keyed(|_| {}).await;
    let terms = json!({"role": "viewer", "namespace": "shop", "lanes": ["mail"], "expires_in_ms": 60_000});
    let key = root.key("checkout", terms).await;
    let expected = json!({
        "kind": "key", "name": "checkout", "key_id": key.bearer().split('_').nth(1), "scopes": ["read"],
        "namespace": "shop", "lanes": ["mail"], "limits": [], "expires_at": "2023-11-14T22:14:20.000Z", "read_only": false,
        "store_id": "00000000-0000-0000-0000-000000000001",
    });
    assert_eq!(get(&key, "/v1/whoami").await.body, expected);
    let open = Harness::with(|options| options.access.read_only = true).await;
    for (api, kind, read_only) in [(&root, "root", false), (&open, "anonymous", true)] {
        let me = get(api, "/v1/whoami").await.body;
        assert_eq!([&me["kind"], &me["name"], &me["read_only"]], [&json!(kind), &json!(kind), &json!(read_only)]);
        assert_eq!(me["scopes"].as_array().unwrap().len(), 8);
    }
}

#[tokio::test]
async fn a_wrong_an_expired_and_a_revoked_key_get_the_answer_of_none_and_are_counted() {
    let root = Harness::keyed(|_| {}).await;
    let expired = root.key("brief", json!({"role": "viewer", "expires_in_ms": 5000})).await;
    let revoked = root.key("gone", json!({"role": "viewer"})).await;
    let wrong = root.bearing(Some(&format!("{}{}", &revoked.bearer()[..20], "0".repeat(64))));
    assert_eq!(verdict(&post(&revoked, "/v1/executions", json!({})).await), (403, "scope_missing"));
    let cancel = revoked.post(Harness::UNKNOWN, "cancel", json!({})).await;
    assert!(cancel.error().contains("scope submit"), "{}", cancel.body);
    let none = get(&root.bearing(None), "/v1/time").await;
    assert_eq!(get(&wrong, "/v1/time").await.body, none.body);
    assert_eq!(root.send(Method::DELETE, "/v1/api-keys/gone", None).await.status, StatusCode::OK);
    root.advance(5000);
    for key in [expired, revoked] {
        let answer = get(&key, "/v1/time").await;
        assert_eq!((answer.status, answer.body), (StatusCode::UNAUTHORIZED, none.body.clone()));
    }
    let metrics = String::from_utf8(get(&root, "/metrics").await.bytes.into()).unwrap();
    for (code, count) in [("unauthorized", 4), ("scope_missing", 2), ("id_taken", 0)] {
        assert!(
            metrics.contains(&format!("\nleasehold_access_denials_total{{code=\"{code}\"}} {count}\n")),
            "{metrics}"
        );
    }
}

#[tokio::test]
async fn a_key_that_keeps_scraping_gets_the_metrics_and_nothing_else_throughout_an_outage() {
    let root = Harness::keyed(|_| {}).await;
    let scraper = root.key("prometheus", json!({"role": "viewer"})).await;
    let idle = root.key("former", json!({"role": "viewer"})).await;
    let wrong = root.bearing(Some(&format!("{}{}", &scraper.bearer()[..20], "0".repeat(64))));
    let during_outage = async |key: &Harness, path| {
        root.advance(1000);
        root.break_store();
        get(key, path).await.status.as_u16()
    };
    for key in [&scraper, &idle] {
        assert_eq!(get(key, "/metrics").await.status, StatusCode::OK);
    }

    for _ in 0..6 {
        root.advance(60_000);
        assert_eq!(during_outage(&scraper, "/metrics").await, 200);
    }
    for (key, path) in [(&scraper, "/v1/time"), (&idle, "/metrics"), (&wrong, "/metrics")] {
        assert_eq!(during_outage(key, path).await, 503, "{path}");
    }

    assert_eq!(root.send(Method::DELETE, "/v1/api-keys/prometheus", None).await.status, StatusCode::OK);
    root.advance(1000);
    assert_eq!(get(&scraper, "/metrics").await.status, StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn a_confined_key_creates_in_its_namespace_and_meets_the_same_key_there() {
    let root = Harness::keyed(|_| {}).await;
    let shop = root.key("shop", json!({"scopes": ["submit"], "namespace": "shop"})).await;
    for number in 0..8 {
        let mut create = json!({"kind": "send", "lane": "shop:mail", "idempotency_key": format!("k{number}")});
        let id = post(&shop, "/v1/executions", create.clone()).await.body["Created"]["execution_id"].take();
        let bulk = post(&shop, "/v1/executions/bulk", json!({"executions": [create]})).await.body;
        assert_eq!(bulk[0]["Duplicate"]["execution_id"], id, "{bulk}");
        create["namespace"] = json!("shop");
        assert_eq!(post(&root, "/v1/executions", create).await.body["Duplicate"]["execution_id"], id);
    }
    let flow = json!({"kind": "deploy", "members": [{"name": "a", "kind": "send", "lane": "shop:mail"}]});
    let flow = post(&shop, "/v1/flows", flow).await.body;
    assert_eq!(root.info(flow["Submitted"]["ids"]["a"].as_str().unwrap()).await["namespace"], "shop");

    let foreign = root.create("mail").await;
    for (more, expected) in [
        (json!({"namespace": "default"}), (403, "namespace_refused")),
        (json!({"namespace": "shop", "lane_id": "mail"}), (403, "lane_refused")),
        (json!({"namespace": "shop", "execution_id": foreign}), (409, "id_taken")),
    ] {
        assert_eq!(verdict(&shop.try_create("shop:mail", more).await), expected);
    }
    let viewer = root.key("viewer", json!({"role": "viewer", "namespace": "shop"})).await;
    assert_eq!(verdict(&get(&viewer, "/metrics").await), (403, "namespace_refused"));
}

#[tokio::test]
async fn each_item_of_a_batch_is_checked() {
    let root = Harness::keyed(|_| {}).await;
    let worker = root.key("shop", json!({"role": "worker", "namespace": "shop"})).await;
    let (foreign, own) = (root.create("mail").await, root.create_with("shop:mail", json!({"namespace": "shop"})).await);
    let (stolen, handle) = (root.lease(&foreign).await["handle"].take(), root.lease(&own).await["handle"].take());
    let poll = json!({"worker_instance_id": "w-1", "lanes": ["mail"], "credits": 1, "lease_ttl_ms": 1000});
    let items = json!([
        {"complete": {"execution_id": foreign, "handle": stolen}},
        {"fail": {"execution_id": own, "source": "operator_override", "failure_reason": "no"}},
        {"poll_tasks": {"worker_id": "w", "request": poll}},
        {"renew": {"execution_id": own, "handle": handle}},
    ]);
    let answer = post(&worker, "/v1/batch", json!({"items": items})).await.body;
    let codes: Vec<_> = answer["items"].as_array().unwrap().iter().map(|item| &item["answer"]["code"]).collect();
    assert_eq!(json!(codes), json!(["execution_not_found", "scope_missing", "lane_refused", null]), "{answer}");
    assert_eq!([root.state(&foreign).await, root.state(&own).await], ["active", "active"]);
}

#[tokio::test]
async fn without_its_store_a_server_keeps_known_keys_for_a_minute_and_then_answers_503() {
    let root = Harness::keyed(|_| {}).await;
    let known = root.key("known", json!({"role": "worker"})).await;
    let unused = root.key("unused", json!({"role": "worker"})).await;
    assert_eq!(get(&known, "/v1/whoami").await.status, StatusCode::OK);
    root.store_is_away(true);
    root.advance(59_000);
    assert_eq!(get(&known, "/v1/whoami").await.status, StatusCode::OK);
    root.advance(1000);
    for key in [&known, &unused] {
        let answer = get(key, "/v1/whoami").await;
        assert_eq!((answer.status.as_u16(), answer.header("retry-after")), (503, Some("1")), "{}", answer.body);
        let error = leasehold_wire::Envelope::read(&answer.bytes).unwrap().into_error(503, "whoami");
        assert!(error.is_retryable(), "{error}");
    }
    assert_eq!(get(&root, "/v1/whoami").await.status, StatusCode::OK);
    root.store_is_away(false);
    root.advance(1000);
    assert_eq!(get(&unused, "/v1/whoami").await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_backup_is_audited() {
    let empty_file = || Box::pin(async { Ok(tempfile::tempfile().unwrap()) }) as _;
    let root = Harness::keyed(|options| options.backup = Some(Arc::new(empty_file))).await;
    let admin = root.key("nightly", json!({"scopes": ["admin"]})).await;
    assert_eq!(admin.send(Method::POST, "/v1/admin/backup", None).await.status, StatusCode::OK);
    let entry = &get(&root, "/v1/audit").await.body["items"][0];
    assert_eq!([&entry["call"]["caller"], &entry["call"]["operation"], &entry["outcome"]], ["nightly", "backup", "ok"]);
}
