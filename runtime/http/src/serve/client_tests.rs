//! The client against several addresses, some of which fail.

use crate::error::Refusal;
use crate::testing::{Harness, listen};
use crate::{ConnectionLimits, Secret};
use axum::Router;
use axum::body::Body;
use axum::http::StatusCode;
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{
    CommandSource, CompleteExecution, EngineError, Executions, FenceTriple, Leases, Maintenance, PollTasks, Reads,
    ReplayExecution, Work,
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
async fn a_poll_uses_the_alias_on_an_older_server_and_learns_the_store() {
    let api = Harness::new().await;
    api.create("mail").await;
    let older = api.router.clone().layer(axum::middleware::map_request(|request: axum::extract::Request| async {
        if request.uri().path().ends_with("/claim") {
            return Ok(request);
        }
        let uri = request.uri().clone();
        Err(crate::fallback::no_route(uri).await)
    }));
    let engine = HttpEngine::new(served(older).await);
    assert_eq!((engine.poll_tasks(poll(None)).await.unwrap().len(), engine.backend_label()), (1, "memory"));
}
