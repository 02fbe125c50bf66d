//! Clients and workers whose servers stop, refuse or fall silent.

use crate::remote::proxy::{LOSE, PASS, listen};
use crate::remote::{PATIENCE, Rig};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{Executions, Maintenance, Reads, ReplayExecution};
use leasehold_sdk::RemoteWorker;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The answer of a node whose partition is moving.
const MOVING: &str = concat!(
    "HTTP/1.1 503 No\r\nconnection: close\r\ncontent-length: 74\r\n\r\n",
    r#"{"error":"unavailable","code":"partition_unavailable","retry_after_ms":10}"#
);

fn engine(url: &str) -> HttpEngine {
    HttpEngine::new(Client::new(url, None).unwrap())
}

/// Returns a replay, which is not safe to repeat, of an execution that has ended.
async fn replay(rig: &Rig) -> ReplayExecution {
    let execution_id = rig.client.submit("work", "").await.unwrap().execution_id;
    rig.client.cancel(execution_id, "ended").await.unwrap();
    ReplayExecution::new(execution_id)
}

#[tokio::test]
async fn a_write_that_a_moving_partition_refuses_is_sent_again() {
    let rig = Rig::start().await;
    let (url, tries) = listen(&rig, "/replay HTTP", MOVING);
    engine(&url).replay_execution(replay(&rig).await).await.unwrap();
    assert_eq!(*tries.borrow(), 2);

    let impatient = engine(&listen(&rig, "/replay HTTP", MOVING).0).patience(Duration::ZERO);
    assert_eq!(impatient.replay_execution(replay(&rig).await).await.unwrap_err().code(), "partition_unavailable");

    let first = engine(&listen(&rig, "/replay HTTP", MOVING).0).patience(Duration::ZERO);
    first.or(Client::new(&rig.url, None).unwrap()).replay_execution(replay(&rig).await).await.unwrap();
}

#[tokio::test]
async fn a_node_that_keeps_refusing_ends_the_call_with_its_refusal() {
    let rig = Rig::start().await;
    let (args, (url, tries)) = (replay(&rig).await, listen(&rig, "/replay HTTP", PASS));
    rig.engine.shutdown_prepare(PATIENCE).await.unwrap();
    // The node advises a pause of one second.
    let error = engine(&url).patience(Duration::from_millis(1900)).replay_execution(args).await.unwrap_err();
    assert!(error.code() == "partition_unavailable" && *tries.borrow() <= 2, "{error}, {tries:?}");
}

#[tokio::test]
async fn one_address_gets_a_second_connection_only_for_a_call_that_is_safe_to_repeat() {
    let rig = Rig::start().await;
    let (url, tries) = listen(&rig, "/prepare HTTP", LOSE);
    engine(&url).prepare().await.unwrap();
    assert_eq!(*tries.borrow(), 2);
    let (url, tries) = listen(&rig, "/replay HTTP", LOSE);
    assert_eq!(engine(&url).replay_execution(replay(&rig).await).await.unwrap_err().code(), "outcome_unknown");
    assert_eq!(*tries.borrow(), 1);
}

#[tokio::test]
async fn a_worker_renews_at_its_next_address_when_the_first_falls_silent() {
    // One renewal goes alone, and two share a batch.
    for (count, route) in [(1, "/renew HTTP"), (2, "{\"renew\":")] {
        let rig = Rig::start().await;
        let (silent, _) = listen(&rig, route, "");
        let (next, mut renewals) = listen(&rig, route, PASS);
        let submitted = rig.client.submit_many((0..count).map(|_| rig.client.submit("work", ""))).await;
        let gate = CancellationToken::new();
        let opened = gate.clone();
        let worker = RemoteWorker::new(&silent, None).unwrap().or(&next).unwrap().lease_ttl(Duration::from_secs(5));
        let worker = worker.slots(count).on("work", move || opened.clone().cancelled_owned());
        tokio::spawn(worker.run(CancellationToken::new()));
        timeout(PATIENCE, renewals.changed()).await.unwrap().unwrap();
        gate.cancel();
        for one in submitted {
            let id = one.unwrap().execution_id;
            assert!(rig.client.wait(id, PATIENCE).await.unwrap().is_success());
            assert_eq!(rig.engine.list_attempts(id, None, 10).await.unwrap().attempts.len(), 1);
        }
    }
}
