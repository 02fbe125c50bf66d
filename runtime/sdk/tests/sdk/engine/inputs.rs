//! Arguments that would silently mean something else.

use crate::engine::rig::{Rig, request};
use crate::engine::steps::{begin, misuse};
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_sdk::{HandlerError, HandlerOutcome, Steps, Wait};

const SECONDS: TimestampMs = TimestampMs(1_799_136_000);

#[tokio::test]
async fn a_mistaken_argument_is_refused_alone_in_a_flow_and_for_the_inbox() {
    let rig = Rig::start().await;
    let new = || rig.client.submit("mail", "");
    for (submission, cause) in [
        (new().priority(-10), "9000"),
        (new().priority(9001), "9000"),
        (new().keep_for(std::time::Duration::ZERO), "below the minimum of 1 s"),
        (new().delay_until(SECONDS), "as seconds"),
        (new().deadline_at(SECONDS), "as seconds"),
        (new().policy_json(r#"{"retry_policy": {"retries": 5}}"#), "did you mean `max_retries`"),
        (new().policy_json(r#"{"retry_policy": {"max_retries": "many"}}"#), "retry_policy.max_retries"),
    ] {
        let error = submission.clone().await.unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
        assert_eq!(submission.clone().into_insert().await.unwrap_err().to_string(), error.to_string());
        assert_eq!(rig.client.flow("f").node("a", submission).await.unwrap_err().to_string(), error.to_string());
    }
    let kept = request(new().keep_for(std::time::Duration::from_secs(2)).policy_json("{}")).await;
    assert_eq!(kept.policy_json.unwrap(), r#"{"retention_ms":2000}"#);
    let stored = async |json| request(new().policy_json(json)).await.policy_json.unwrap();
    assert_eq!(stored(r#"{"max_retries": 2}"#).await, r#"{"retry_policy":{"max_retries":2}}"#);
    assert_eq!(stored(r#"{ "retry_policy": {} }"#).await, r#"{ "retry_policy": {} }"#);
}

#[tokio::test]
async fn a_handler_that_gives_seconds_is_told_both_readings() {
    let rig = Rig::start().await;
    let wait = |steps: Steps| async move {
        steps.wait("then", Wait::until(SECONDS)).await.map(drop).map_err(HandlerError::from)
    };
    rig.worker().on("wait", wait).on("delay", || async { HandlerOutcome::Delay(SECONDS) }).start().await.unwrap();
    assert!(misuse(&rig, begin(&rig, "wait").await).await.contains("as seconds"));

    let id = rig.client.submit("delay", "").await.unwrap().execution_id;
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
    assert!(rig.client.status(id).await.unwrap().unwrap().reason.unwrap().contains("as seconds"));
}

#[tokio::test]
async fn a_duplicate_names_its_differences() {
    let rig = Rig::start().await;
    for (kind, payload, differs) in [("mail", "a", &[][..]), ("mail", "a", &[]), ("mail", "b", &["payload"])] {
        assert_eq!(rig.client.submit(kind, payload).idempotency_key("k").send_compared().await.unwrap().1, differs);
    }
}

#[tokio::test]
async fn a_start_is_moved_and_brought_forward() {
    let rig = Rig::start().await;
    let (id, at) = (rig.client.submit("mail", "").await.unwrap().execution_id, TimestampMs(SECONDS.0 * 1000));
    assert_eq!(rig.client.reschedule(id, SECONDS).await.unwrap_err().code(), "invalid_input");
    assert_eq!(rig.client.reschedule(id, at).await.unwrap().delay_until, Some(at));
    assert_eq!(rig.client.promote(id).await.unwrap().public_state, PublicState::Waiting);
}
