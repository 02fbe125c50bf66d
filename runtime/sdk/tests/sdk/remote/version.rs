//! The check of the server's version, with which a worker begins.

use super::proxy::{PASS, listen};
use super::{PATIENCE, Rig};
use leasehold_client::{Client, Request};
use leasehold_sdk::{RemoteError, RemoteWorker};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

const CAPABILITIES: &str = "/v1/capabilities";

/// Returns the server's answer, with the version 0.5.0.
async fn older_capabilities(rig: &Rig) -> &'static str {
    let response = Client::new(&rig.url, None).unwrap().send(Request::get(CAPABILITIES)).await.unwrap();
    let mut body: Value = serde_json::from_slice(&response.bytes).unwrap();
    body["identity"]["version"] = json!({"major": 0, "minor": 5, "patch": 0});

    let body = body.to_string();
    let head = "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: application/json";
    format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).leak()
}

#[tokio::test]
async fn a_worker_stops_before_its_first_poll_if_the_server_is_older() {
    let mut rig = Rig::start().await;
    let older = older_capabilities(&rig).await;
    let (url, polls) = listen(&rig, "\"credits\"", PASS);
    rig.url = url;
    let worker = || RemoteWorker::new(&listen(&rig, CAPABILITIES, older).0, None).unwrap().on("work", || async {});

    let error = tokio::time::timeout(PATIENCE, worker().run(CancellationToken::new())).await.unwrap().unwrap_err();
    assert!(matches!(error, RemoteError::ServerTooOld(_)), "{error}");
    assert_eq!((error.code(), error.is_retryable()), ("server_too_old", false));
    assert!(error.to_string().contains("the server has version 0.5.0"), "{error}");

    assert_eq!(worker().start().await.unwrap_err().code(), "server_too_old");
    assert_eq!(*polls.borrow(), 0);
}

#[tokio::test]
async fn the_check_is_retried_during_an_outage_and_made_once() {
    let rig = Rig::start().await;
    let (url, checks) = listen(&rig, CAPABILITIES, "HTTP/1.1 503 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    tokio::spawn(RemoteWorker::new(&url, None).unwrap().on("work", || async {}).run(CancellationToken::new()));

    let id = rig.client.submit("work", "").await.unwrap().execution_id;
    assert!(rig.client.wait(id, PATIENCE).await.unwrap().is_success());
    assert_eq!(*checks.borrow(), 2);
}

#[tokio::test]
async fn start_returns_the_refusal_of_a_wrong_token() {
    let rig = Rig::start().await;
    let (url, _) = listen(&rig, CAPABILITIES, "HTTP/1.1 401 No\r\ncontent-length: 0\r\n\r\n");
    let worker = RemoteWorker::new(&url, None).unwrap().on("work", || async {});
    assert_eq!(worker.start().await.unwrap_err().code(), "unauthorized");
}
