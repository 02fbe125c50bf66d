//! The keys of a submission.

use crate::engine::rig::{Rig, plain};
use leasehold_contract::{CreateQuotaPolicy, Quotas};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::state::PublicState;
use leasehold_sdk::{Child, HandlerError, Json, Payload, Steps};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test]
async fn a_debounced_handler_runs_with_the_last_payload_by_its_latest_time() {
    let rig = Rig::start().await;
    let echo = |Payload(number): Payload<u32>| async move { Json(number) };
    let _worker = rig.worker().on("index", echo).start().await.unwrap();
    let submit =
        |number: u32| rig.client.submit_json("index", &number).debounce("7", 3 * SECOND).debounce_max(4 * SECOND);
    let first = submit(1).await.unwrap().execution_id;
    rig.pass(2 * SECOND).await;
    let second = submit(2).await.unwrap();
    assert_eq!((second.execution_id, second.duplicate), (first, true));
    rig.pass(2 * SECOND + SECOND / 2).await;
    assert_eq!(rig.at_once(rig.client.wait(first, SECOND)).await.unwrap().json::<u32>().unwrap(), 2);
}

#[tokio::test]
async fn equal_keys_meet_only_within_one_kind() {
    let rig = Rig::start().await;
    let first = rig.client.submit("sync", "").singleton("7").await.unwrap().execution_id;
    let (again, differs) = rig.client.submit("sync", "").singleton("7").send_compared().await.unwrap();
    assert_eq!((again.execution_id, differs), (first, vec![]));
    assert!(!rig.client.submit("mail", "").replacing("7").await.unwrap().duplicate);
    assert!(rig.client.submit("sync", "").singleton("7").await.unwrap().duplicate);
    assert!(!rig.client.submit("sync", "").replacing("7").await.unwrap().duplicate);
    assert_eq!(rig.outcome(first).await.public_state, PublicState::Cancelled);
}

#[tokio::test]
async fn a_wrong_key_is_refused_with_its_remedy() {
    let rig = Rig::start().await;
    let submit = || rig.client.submit("sync", "");
    for (submission, remedy) in [
        (submit().singleton(""), "singleton: the key has 0 bytes; with this task kind it must have 1 to 251"),
        (submit().replacing("x".repeat(252)), "replacing: the key has 252 bytes"),
        (submit().singleton("a").debounce("a", SECOND), "singleton and debounce cannot be combined"),
        (submit().replacing("a").idempotency_key("b"), "replacing and idempotency_key cannot be combined"),
        (submit().debounce_max(SECOND), "needs on_duplicate `debounce`"),
        (submit().quota_key("a"), "needs a quota policy"),
    ] {
        let error = submission.await.unwrap_err();
        assert!(error.code() == "invalid_input" && error.to_string().contains(remedy), "{error}");
    }
}

#[tokio::test]
async fn children_with_their_own_quota_keys_run_beside_each_other() {
    let (rig, quota) = (Rig::start().await, QuotaPolicyId::from_uuid(uuid::Uuid::nil()));
    rig.engine
        .create_quota_policy(CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(quota) })
        .await
        .unwrap();
    let parent = |steps: Steps| async move {
        for (number, key) in ["acme", "acme", "globex"].into_iter().enumerate() {
            steps.spawn(("export", number), Child::json("export", key).quota_key(key)).await?;
        }
        Ok::<_, HandlerError>(())
    };
    let (sender, mut begun) = tokio::sync::mpsc::unbounded_channel();
    let export = move |Payload(key): Payload<String>| {
        sender.send(key).unwrap();
        std::future::pending::<()>()
    };
    rig.worker().on("parent", parent).on("export", export).start().await.unwrap();
    rig.client.submit("parent", "").quota(quota).quota_key("all").await.unwrap();
    let without_quota = rig.submit("parent", &plain()).await;
    rig.pass(SECOND).await;
    let mut running: Vec<_> = std::iter::from_fn(|| begun.try_recv().ok()).collect();
    running.sort();
    assert_eq!(running, ["acme", "globex"]);
    assert_eq!(rig.failures(without_quota).await, [Some("step_refused".to_owned())]);
}
