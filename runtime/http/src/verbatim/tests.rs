//! Steps and messages over HTTP, as a worker in another language sends them.

use crate::ConnectionLimits;
use crate::testing::{Harness, json, listen};
use axum::http::{Method, StatusCode};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{EntryKind, ListSteps, NewEntry, PollTasks, STEPS_CAPABILITY, Streams, Work, WriteSteps};
use leasehold_core::capability::CapabilitySet;
use serde_json::Value;

/// A `Value` would change its order, its digits and its space.
const ODD: &str = r#"{"z": 1.10, "a": 123456789012345678901234567890}"#;
const JSON: &[(&str, &str)] = &[("content-type", "application/json")];

async fn poll(api: &Harness, capabilities: &[&str]) -> Value {
    let body = json!({
        "worker_instance_id": "w-1", "lanes": ["mail"], "credits": 1, "lease_ttl_ms": 9000, "capabilities": capabilities,
    });
    api.send(Method::POST, "/v1/workers/w/poll-tasks", Some(body)).await.body["tasks"][0].take()
}

#[tokio::test]
async fn values_keep_their_text_on_every_route() {
    let api = Harness::new().await;
    let id = api.create("mail").await;
    let (path, handle) = (format!("/v1/executions/{id}"), api.lease(&id).await["handle"].take());
    let write = |number: u8| {
        let entry = format!(r#"{{"kind": "result", "name": "{number}", "value": {ODD}}}"#);
        format!(r#"{{"handle": {handle}, "sequence": {number}, "seen": {}, "entries": [{entry}]}}"#, number - 1)
    };
    for (path, body) in [
        (format!("{path}/steps"), write(1)),
        ("/v1/batch".to_owned(), format!(r#"{{"items": [{{"write_steps": {}}}]}}"#, write(2))),
        (format!("{path}/messages"), format!(r#"{{"topic": "news", "value": {ODD}}}"#)),
    ] {
        assert_eq!(api.post_bytes(&path, JSON, body).await.status, StatusCode::OK);
    }
    let page = api.send(Method::GET, &format!("{path}/steps"), None).await.bytes;
    assert_eq!(String::from_utf8_lossy(&page).matches(ODD).count(), 3, "{page:?}");
}

#[tokio::test]
async fn a_mistake_in_a_write_names_its_place_and_spares_the_rest_of_a_batch() {
    let api = Harness::new().await;
    let id = api.create("mail").await;
    let handle = api.lease(&id).await["handle"].take();
    let write = |entry: Value| json!({"handle": handle, "sequence": 1, "seen": 0, "entries": [entry]});
    let child = json!({"kind": "ship", "policy": {"max_retrys": 1}});
    for (entry, expected) in [
        (json!({"kind": "result", "nmae": "a"}), "entries[0]: unknown field `nmae`; did you mean `name`"),
        (json!({"kind": "spawn", "name": "a", "child": child}), "max_retrys"),
    ] {
        let answer = api.post(&id, "steps", write(entry)).await;
        assert!(answer.status == StatusCode::BAD_REQUEST && answer.error().contains(expected), "{}", answer.body);
    }
    let misspelt = write(json!({"kind": "result", "nmae": "a"}));
    let items = json!([{"write_steps": misspelt}, {"renew": {"execution_id": id, "handle": handle}}]);
    let items = api.send(Method::POST, "/v1/batch", Some(json!({"items": items}))).await.body["items"].take();
    assert_eq!([&items[0]["outcome"], &items[1]["outcome"]], ["refused", "renewed"], "{items}");
}

#[tokio::test]
async fn only_a_poll_that_offers_steps_gets_them() {
    let api = Harness::new().await;
    api.create("mail").await;
    api.create("mail").await;
    let plain = poll(&api, &[]).await;
    assert!(plain["handle"].is_string() && plain.get("steps").is_none(), "{plain}");
    assert_eq!(poll(&api, &[STEPS_CAPABILITY]).await["steps"], json!({"floor": 1, "length": 0, "items": []}));
}

#[tokio::test]
async fn the_client_sends_writes_that_are_pending_together_in_one_batch() {
    let api = Harness::new().await;
    api.create("mail").await;
    api.create("mail").await;
    let only_batches = |request: axum::extract::Request, next: axum::middleware::Next| async {
        assert!(request.method() == Method::GET || !request.uri().path().ends_with("/steps"));
        next.run(request).await
    };
    let address =
        listen(api.router.clone().layer(axum::middleware::from_fn(only_batches)), ConnectionLimits::default());
    let engine = HttpEngine::new(Client::new(&format!("http://{}", address.await), None).unwrap()).batching();
    let poll = PollTasks {
        lanes: vec!["mail".parse().unwrap()],
        worker_id: "w".parse().unwrap(),
        worker_instance_id: "w-1".parse().unwrap(),
        capabilities: CapabilitySet::parse_offered([STEPS_CAPABILITY]).unwrap(),
        credits: 1,
        prefetch: 0,
        lease_ttl_ms: 9000,
        max_wait: std::time::Duration::from_secs(9),
        request_id: None,
    };
    let mut writes = Vec::new();
    for _ in 0..2 {
        let task = engine.poll_tasks(poll.clone()).await.unwrap().remove(0);
        let mut write = WriteSteps::new(task.claimed.execution_id, task.claimed.fence(), 1, task.steps.unwrap().length);
        write.entries.push(NewEntry::named(EntryKind::Result, "a").with_value(ODD));
        writes.push(write);
    }
    let written = futures::future::try_join_all(writes.iter().map(|write| engine.write_steps(write.clone()))).await;
    assert!(written.unwrap().iter().all(|written| written.length == 1));
    let page = engine.list_steps(ListSteps::new(writes[1].execution_id)).await.unwrap();
    assert_eq!(page.items[0].bytes().unwrap(), ODD);
}

#[tokio::test]
async fn a_declared_policy_is_listed_in_its_long_form() {
    let api = Harness::new().await;
    let tasks = json!({"tasks": [{"execution_kind": "a", "lane_id": "mail", "policy": {"max_retries": 2}}]});
    assert_eq!(api.send(Method::POST, "/v1/tasks", Some(tasks)).await.body, json!({"written": 1, "warnings": []}));
    let page = api.send(Method::GET, "/v1/tasks?execution_kind=a", None).await.body;
    assert_eq!(page["items"][0]["policy"], json!({"retry_policy": {"max_retries": 2}}));
}
