//! The client behind a load balancer: its own answers, and its limit on silence.

use crate::ConnectionLimits;
use crate::error::Refusal;
use crate::testing::{Harness, json, listen};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{
    ClaimPolicy, EngineError, EventStream, Events, Executions, Leases, Maintenance, PollTasks, ReplayExecution,
    Subscribe, Work,
};
use leasehold_core::capability::CapabilitySet;
use serde_json::Value;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

type Script = Arc<Mutex<VecDeque<Response>>>;

async fn engine(router: Router) -> HttpEngine {
    HttpEngine::new(
        Client::new(&format!("http://{}", listen(router, ConnectionLimits::default()).await), None).unwrap(),
    )
}

/// Returns a client whose requests get the answers of the script. They reach the server while it is empty.
async fn balanced(api: &Harness) -> (HttpEngine, Script) {
    let script = Script::default();
    let answers = script.clone();
    let balancer = from_fn(move |request: Request, next: Next| {
        let own = answers.lock().unwrap().pop_front();
        async move { if let Some(answer) = own { answer } else { next.run(request).await } }
    });
    (engine(api.router.clone().layer(balancer)).await, script)
}

fn page(status: u16, text: &'static str) -> Response {
    (StatusCode::from_u16(status).unwrap(), text).into_response()
}

#[tokio::test]
async fn a_balancers_own_error_counts_as_a_broken_connection() {
    let api = Harness::new().await;
    let (engine, script) = balanced(&api).await;
    for (status, text) in [(502, "<html>"), (503, ""), (504, r#"{"error":"upstream timed out"}"#)] {
        let fail = |times| script.lock().unwrap().extend((0..times).map(|_| page(status, text)));
        fail(1);
        engine.prepare().await.unwrap();
        fail(1);
        engine.subscribe_events(Subscribe::default()).await.unwrap();
        fail(2);
        let error = engine.ping().await.unwrap_err();
        assert_eq!((error.code(), error.is_retryable()), ("transport", true));
        let execution_id = api.completed("mail").await.parse().unwrap();
        fail(1);
        let replay = engine.replay_execution(ReplayExecution::new(execution_id));
        assert_eq!(replay.await.unwrap_err().code(), "outcome_unknown");
    }
}

#[tokio::test]
async fn a_balancers_404_is_an_outage_for_reads_once_the_address_has_worked() {
    let api = Harness::new().await;
    let (engine, script) = balanced(&api).await;
    let lose_route = |times| script.lock().unwrap().extend((0..times).map(|_| page(404, "404 page not found")));
    lose_route(1);
    assert!(!engine.ping().await.unwrap_err().is_retryable());
    engine.ping().await.unwrap();
    lose_route(2);
    assert!(engine.ping().await.unwrap_err().is_retryable());
    lose_route(1);
    assert!(!engine.prepare().await.unwrap_err().is_retryable());

    // The feed is cut after its first checkpoint.
    let mut direct = self::engine(api.router.clone()).await.subscribe_events(Subscribe::default()).await.unwrap();
    let checkpoint = format!("data: {}\n\n", json!(direct.next().await.unwrap().unwrap()));
    script.lock().unwrap().push_back(([("content-type", "text/event-stream")], Body::from(checkpoint)).into_response());
    lose_route(3);
    let mut events = EventStream::new(engine.subscribe_events(Subscribe::default()).await.unwrap()).await.unwrap();
    api.create_with("mail", json!({"tags": {"a.b": "c"}})).await;
    assert_eq!(json!(events.next().await.unwrap().unwrap())["key"], "a.b");
}

/// The waits that requests have asked for, and the time that the server has spent on them.
#[derive(Default)]
struct Waited {
    asked_ms: Vec<u64>,
    spent_ms: u64,
}

/// Returns a client of a server that never has anything. It ends each request after `longest_ms` at the latest.
async fn in_vain(longest_ms: u64) -> (HttpEngine, impl Fn() -> Vec<u64>) {
    let waited = Arc::new(Mutex::new(Waited::default()));
    let (noted, timed) = (waited.clone(), waited.clone());
    let router = Router::new().fallback(move |request: Request| async move {
        let (head, body) = request.into_parts();
        let body: Value = serde_json::from_slice(&to_bytes(body, 4096).await.unwrap()).unwrap_or_default();
        let in_query = || head.uri.query()?.strip_prefix("timeout_ms=")?.parse().ok();
        let ms = body["max_wait_ms"].as_u64().or_else(in_query).unwrap();
        let mut waited = noted.lock().unwrap();
        waited.asked_ms.push(ms);
        waited.spent_ms += ms.min(longest_ms);
        if body["credits"].is_null() { page(204, "") } else { page(200, r#"{"tasks":[]}"#) }
    });
    let engine = engine(router).await.timed_by(move || Duration::from_millis(timed.lock().unwrap().spent_ms));
    (engine, move || std::mem::take(&mut waited.lock().unwrap().asked_ms))
}

#[tokio::test]
async fn no_request_waits_longer_than_25_seconds() {
    let (engine, asked) = in_vain(u64::MAX).await;
    let (id, minute) = (Harness::UNKNOWN.parse().unwrap(), Duration::from_mins(1));
    assert_eq!((engine.wait_terminal(id, minute).await, asked()), (Ok(None), vec![25_000, 25_000, 10_000]));
    assert_eq!((engine.wait_terminal(id, Duration::ZERO).await, asked()), (Ok(None), vec![0]));

    let (lane, worker_id, worker_instance_id) = ("mail".parse().unwrap(), "w".parse().unwrap(), "w".parse().unwrap());
    let policy =
        ClaimPolicy { worker_id, worker_instance_id, lease_ttl_ms: 1000, max_wait_ms: Some(50_000), request_id: None };
    assert_eq!((engine.claim(&lane, &CapabilitySet::EMPTY, &policy).await, asked()), (Ok(None), vec![25_000; 2]));
    let poll = PollTasks {
        lanes: vec![lane],
        worker_id: policy.worker_id,
        worker_instance_id: policy.worker_instance_id,
        capabilities: CapabilitySet::EMPTY,
        credits: 1,
        prefetch: 0,
        lease_ttl_ms: 1000,
        max_wait: minute,
        request_id: None,
    };
    assert_eq!((engine.poll_tasks(poll.clone()).await.unwrap().len(), asked()), (0, vec![25_000, 25_000, 10_000]));
    let brief = engine.wait_per_request(Duration::from_secs(10));
    assert_eq!((brief.poll_tasks(poll).await.unwrap().len(), asked()), (0, vec![10_000; 6]));
}

#[tokio::test]
async fn a_wait_that_a_stopping_node_ends_early_goes_on_for_the_rest() {
    let (engine, asked) = in_vain(8000).await;
    let ended = engine.wait_terminal(Harness::UNKNOWN.parse().unwrap(), Duration::from_secs(20)).await;
    assert_eq!((ended, asked()), (Ok(None), vec![20_000, 12_000, 4000]));
}

#[tokio::test]
async fn the_wait_of_a_call_does_not_use_up_its_patience() {
    let api = Harness::new().await;
    let (engine, script) = balanced(&api).await;
    let (engine, id) = (engine.patience(Duration::from_nanos(1)), api.completed("mail").await.parse().unwrap());
    let moving = Refusal::from(EngineError::PartitionUnavailable { partition: 0, retry_after_ms: 1 });
    for answer in [page(502, ""), moving.into_response()] {
        script.lock().unwrap().push_back(answer);
        assert!(engine.wait_terminal(id, Duration::from_secs(25)).await.unwrap().is_some());
    }
}
