//! An embedded client retries the calls that a busy engine refuses.

use super::durable::{List, PUSH};
use super::rig::Rig;
use leasehold_actors::EngineOptions;
use leasehold_backend::Clock;
use leasehold_contract::Reads;
use leasehold_memory::CommitFault;
use leasehold_sdk::DurableActor;
use std::time::Duration;

/// Returns an engine that refuses each create after a second, until a slow commit has ended.
async fn busy_for(ms: u64) -> Rig {
    let rig = Rig::with(EngineOptions { permits_namespace: 1, ..EngineOptions::default() }).await;
    rig.settle().await;
    rig.faults.next_commit(CommitFault::DelayBefore(ms));
    tokio::spawn(rig.client.submit("slow", "").send());
    rig.settle().await;
    rig
}

#[tokio::test]
async fn submissions_and_messages_wait_for_a_busy_engine() {
    let rig = busy_for(3500).await;
    let client = &rig.client;
    let began = rig.clock.monotonic();
    let one = client.submit("k", "").idempotency_key("a").send();
    let many = client.submit_many((0..3).map(|_| client.submit("k", "")));
    let list = client.durable(List::at("a"));

    let (one, many, told) = rig.until(Box::pin(futures::future::join3(one, many, list.tell(PUSH, 1)))).await;
    assert!(!one.unwrap().duplicate);
    assert!(many.iter().all(Result::is_ok), "{many:?}");
    told.unwrap();
    assert!(rig.clock.monotonic() >= began + Duration::from_millis(3500));
}

#[tokio::test]
async fn a_retry_never_replaces_a_later_submission() {
    let rig = busy_for(1500).await;
    let older = tokio::spawn(rig.client.submit("k", "older").replacing("a").send());
    rig.pass(Duration::from_millis(700)).await;
    let newer = rig.until(rig.client.submit("k", "newer").replacing("a").send()).await.unwrap();

    assert_eq!(rig.until(older).await.unwrap().unwrap_err().code(), "resource_exhausted");
    assert_eq!(rig.engine.read_execution_state(newer.execution_id).await.unwrap().unwrap().as_str(), "waiting");
}
