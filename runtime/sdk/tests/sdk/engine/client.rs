//! The client: submitting, waiting, messages and events.

use crate::engine::rig::Rig;
use leasehold_core::state::PublicState;
use std::collections::BTreeSet;
use std::time::Duration;

#[tokio::test]
async fn many_submissions_are_answered_in_order_with_their_own_refusals() {
    let rig = Rig::start().await;
    let many = (0..1203).map(|n| {
        let submission = rig.client.submit("many", format!("{n}"));
        if n == 601 { submission.lane("") } else { submission }
    });
    let answers = rig.until(rig.client.submit_many(many)).await;
    assert_eq!(answers.len(), 1203);
    let ids: BTreeSet<_> = answers.iter().flatten().map(|submitted| submitted.execution_id).collect();
    assert_eq!(ids.len(), 1202);
    assert_eq!(answers[601].as_ref().unwrap_err().code(), "invalid_input");
    let context = rig.client.inspect(answers[1202].as_ref().unwrap().execution_id).await.unwrap();
    assert_eq!(context.unwrap().public_state, PublicState::Waiting);
}

#[tokio::test]
async fn a_key_stands_for_one_execution_of_its_namespace() {
    let rig = Rig::start().await;
    let send =
        |namespace: &'static str| rig.client.submit("pay", "").idempotency_key("order-7").namespace(namespace).send();
    let first = send("a").await.unwrap();
    let again = send("a").await.unwrap();
    let other = send("b").await.unwrap();
    assert!(!first.duplicate && again.duplicate && !other.duplicate);
    assert_eq!(first.execution_id, again.execution_id);
    assert_ne!(first.execution_id, other.execution_id);
}

#[tokio::test]
async fn a_given_id_makes_a_repeat_safe() {
    let rig = Rig::start().await;
    let id = rig.client.submit("once", "").await.unwrap().execution_id;
    let again = rig.client.submit("once", "").execution_id(id).await.unwrap();
    assert_eq!((again.execution_id, again.duplicate), (id, true));
}

#[tokio::test]
async fn what_is_submitted_in_a_row_lies_together() {
    let rig = Rig::start().await;
    let (mut executions, mut flows) = (BTreeSet::new(), BTreeSet::new());
    for _ in 0..16 {
        let id = rig.client.submit("any", "").await.unwrap().execution_id;
        executions.insert(id.partition());
        let flow = rig.client.flow("any").node("only", rig.client.submit("any", "")).await.unwrap();
        flows.insert(flow.members["only"].partition());
    }
    assert_eq!((executions.len(), flows.len()), (1, 1));
}

#[tokio::test]
async fn delays_deadlines_and_cancellations_are_seen_by_who_waits() {
    let rig = Rig::start().await;
    rig.worker().on("fine", || async { "fine" }).start().await.unwrap();
    let later = rig.client.submit("fine", "").delay(Duration::from_secs(5)).await.unwrap().execution_id;
    let never = rig.client.submit("fine", "").lane("nobody").deadline(Duration::from_secs(8)).await.unwrap();
    let error = rig.until(rig.client.wait(later, Duration::from_secs(1))).await.unwrap_err();
    assert_eq!(error.code(), "timeout");
    assert_eq!(rig.outcome(later).await.public_state, PublicState::Completed);
    assert!(rig.clock_ms() >= 5000);
    assert_eq!(rig.outcome(never.execution_id).await.public_state, PublicState::Expired);

    let waits = rig.client.submit("fine", "").lane("nobody").await.unwrap().execution_id;
    rig.client.cancel(waits, "not needed").await.unwrap();
    assert_eq!(rig.outcome(waits).await.public_state, PublicState::Cancelled);
    rig.client.replay(waits, "after all").await.unwrap();
    assert_eq!(rig.client.inspect(waits).await.unwrap().unwrap().public_state, PublicState::Waiting);
}
