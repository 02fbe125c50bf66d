//! The client against several addresses, some of which fail.

use crate::error::Refusal;
use crate::testing::{Harness, json, listen};
use crate::{ConnectionLimits, Secret};
use axum::Json;
use axum::Router;
use axum::body::Body;
use axum::http::StatusCode;
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{
    CommandSource, CompleteExecution, EngineError, Executions, FenceTriple, Leases, Maintenance, PollTasks, Reads,
    ReplayExecution, Version, Work,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::RequestId;
use std::time::Duration;
use tokio::net::TcpSocket;

async fn served(router: Router) -> Client {
    Client::new(&format!("http://{}", listen(router, ConnectionLimits::default()).await), None).unwrap()
}

async fn answering(answer: impl IntoResponse + Clone + Send + Sync + 'static) -> Client {
    served(Router::new().fallback(|| async { answer })).await
}

/// Returns an address that carries out each request and then breaks the connection.
async fn losing_answers(api: &Harness) -> Client {
    let broken = |_: Response| async { Body::from_stream(futures::stream::iter([Err::<String, _>("lost")])) };
    served(api.router.clone().layer(map_response(broken))).await
}

/// Returns an address that refuses connections while the socket holds its port.
fn closed() -> (Client, TcpSocket) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    (Client::new(&format!("http://{}", socket.local_addr().unwrap()), None).unwrap(), socket)
}

async fn before(api: &Harness, first: Client) -> HttpEngine {
    HttpEngine::new(first).or(served(api.router.clone()).await)
}

fn replay(id: &str) -> ReplayExecution {
    ReplayExecution::new(id.parse().unwrap())
}

fn poll(request_id: Option<RequestId>) -> PollTasks {
    PollTasks {
        lanes: vec!["mail".parse().unwrap()],
        worker_id: "a/b?c".parse().unwrap(),
        worker_instance_id: "w-1".parse().unwrap(),
        capabilities: CapabilitySet::EMPTY,
        credits: 1,
        prefetch: 0,
        lease_ttl_ms: 1000,
        max_wait: Duration::ZERO,
        request_id,
    }
}

#[tokio::test]
async fn a_call_that_was_not_sent_goes_to_the_next_address_unless_it_stops_a_node() {
    let (api, (closed, _port)) = (Harness::new().await, closed());
    let (id, engine) = (api.completed("mail").await, before(&api, closed).await);
    engine.replay_execution(replay(&id)).await.unwrap();
    let outage = engine.shutdown_prepare(Duration::ZERO).await.unwrap_err();
    assert_eq!((outage.code(), outage.is_retryable()), ("transport", true));
}

#[tokio::test]
async fn a_lost_answer_is_an_unknown_outcome_and_the_next_call_avoids_the_address() {
    let api = Harness::new().await;
    let (id, engine) = (api.completed("mail").await, before(&api, losing_answers(&api).await).await);
    assert_eq!(engine.replay_execution(replay(&id)).await, Err(EngineError::OutcomeUnknown { op: "replay_execution" }));
    assert_eq!(engine.replay_execution(replay(&id)).await.unwrap_err().code(), "execution_not_terminal");
}

#[tokio::test]
async fn the_arguments_decide_if_a_call_is_repeated() {
    let api = Harness::new().await;
    let engine = async || before(&api, losing_answers(&api).await).await;
    api.create("mail").await;
    assert_eq!(engine().await.poll_tasks(poll(None)).await.unwrap_err().code(), "outcome_unknown");
    let execution_id = api.create("mail").await.parse().unwrap();
    let tasks = engine().await.poll_tasks(poll(Some(RequestId::new()))).await.unwrap();
    let complete = |fence, source| CompleteExecution {
        execution_id,
        fence,
        source,
        attempt_index: None,
        result_payload: None,
        result_encoding: None,
    };
    let fenced = complete(tasks[0].claimed.fence().into(), CommandSource::LeaseHolder);
    engine().await.complete_execution(fenced).await.unwrap();
    let unfenced = complete(FenceTriple::NONE, CommandSource::OperatorOverride);
    assert_eq!(engine().await.complete_execution(unfenced).await.unwrap_err().code(), "outcome_unknown");
}

#[tokio::test]
async fn a_standby_is_passed_and_does_not_hide_an_unknown_outcome() {
    let (api, (closed, _port)) = (Harness::new().await, closed());
    let standby = answering(Refusal::from(EngineError::PartitionUnavailable { partition: 0, retry_after_ms: 1 })).await;
    before(&api, standby.clone()).await.prepare().await.unwrap();
    for second in [standby, closed, answering(StatusCode::UNAUTHORIZED).await] {
        let engine = HttpEngine::new(losing_answers(&api).await).or(second).patience(Duration::from_millis(200));
        assert_eq!(engine.prepare().await.unwrap_err().code(), "outcome_unknown");
    }
}

#[tokio::test]
async fn a_silent_server_ends_a_call_at_its_deadline() {
    let silent = served(Router::new().fallback(std::future::pending::<()>)).await;
    let engine = HttpEngine::new(silent).deadline(Duration::from_millis(1));
    assert_eq!(engine.prepare().await.unwrap_err().code(), "outcome_unknown");
    assert_eq!(engine.ping().await.unwrap_err().code(), "transport");
}

#[tokio::test]
async fn a_refused_token_and_the_pages_of_a_proxy_have_their_codes() {
    let api = Harness::with(|options| options.token = Some(Secret::try_new("right").unwrap())).await;
    let page = |status| answering((status, "\"hunter2\""));
    for (client, code) in [
        (served(api.router.clone()).await, "unauthorized"),
        (page(StatusCode::OK).await, "transport"),
        (page(StatusCode::NOT_FOUND).await, "transport"),
        (page(StatusCode::PAYLOAD_TOO_LARGE).await, "payload_too_large"),
        (page(StatusCode::TOO_MANY_REQUESTS).await, "resource_exhausted"),
        (page(StatusCode::BAD_GATEWAY).await, "transport"),
    ] {
        let engine = HttpEngine::new(client).retrying_overload(Duration::ZERO);
        let error = engine.read_execution_state(Harness::UNKNOWN.parse().unwrap()).await.unwrap_err();
        assert!(error.code() == code && !error.to_string().contains("hunter2"), "{error}");
    }
}

#[tokio::test]
async fn a_poll_learns_the_store() {
    let api = Harness::new().await;
    api.create("mail").await;
    let engine = HttpEngine::new(served(api.router.clone()).await);
    assert_eq!((engine.poll_tasks(poll(None)).await.unwrap().len(), engine.backend_label()), (1, "memory"));
}

/// Returns a client of a server that reports this version, and knows neither the fields of a replay nor other routes.
async fn lacking(version: Version) -> HttpEngine {
    let capabilities = json!({"identity": {"family": "memory", "version": version}, "supports": {}});
    let unknown_field =
        Refusal::from(leasehold_contract::RefusalCause::UnknownField.of("force").error("unknown field `force`"));
    let router = Router::new()
        .route("/v1/capabilities", get(|| async { Json(capabilities) }))
        .route("/v1/executions/{execution_id}/replay", post(|| async { unknown_field }))
        .route("/v1/admin/prepare", post(|| async { Refusal::invalid_input("another mistake") }))
        .fallback(crate::fallback::no_route);
    HttpEngine::new(served(router).await)
}

#[tokio::test]
async fn a_server_of_an_earlier_release_is_named_as_the_cause_of_what_it_does_not_know() {
    let engine = lacking(Version { major: 0, minor: 5, patch: 9 }).await;
    for error in [
        engine.connect().await.unwrap_err(),
        engine.ping().await.unwrap_err(),
        engine.replay_execution(replay(Harness::UNKNOWN)).await.unwrap_err(),
        engine.clone().batching().poll_tasks(poll(None)).await.unwrap_err(),
    ] {
        assert_eq!((error.code(), error.is_retryable()), ("server_too_old", false));
        assert!(error.to_string().contains("the server has version 0.5.9, but this SDK has version"), "{error}");
    }
    assert_eq!(engine.prepare().await.unwrap_err().code(), "invalid_input");
}

#[tokio::test]
async fn the_errors_of_a_server_of_the_same_or_a_later_release_stay_as_they_are() {
    let current = Version::CURRENT;
    for version in [Version { patch: 0, ..current }, Version { major: current.major + 1, minor: 0, patch: 0 }] {
        let engine = lacking(version).await;
        engine.connect().await.unwrap();
        assert_eq!(engine.ping().await.unwrap_err().code(), "unavailable");
        assert_eq!(engine.replay_execution(replay(Harness::UNKNOWN)).await.unwrap_err().code(), "invalid_input");
    }
}

#[tokio::test]
async fn a_proxy_that_lacks_the_exchange_is_an_error_that_names_the_path() {
    let engine = HttpEngine::new(answering(StatusCode::NOT_FOUND).await).batching();
    let error = engine.poll_tasks(poll(None)).await.unwrap_err();
    assert!(error.to_string().contains("/v1/exchange"), "{error}");
}
