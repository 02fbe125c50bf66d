//! The test kit: a node whose clock skips time.

mod cluster;

use futures::FutureExt;
use leasehold::client::state::PublicState;
use leasehold::codec::{BoxError, Codec, Layer, Members};
use leasehold::testing::{self, TestNode};
use leasehold::worker::{Json, Payload};
use leasehold::{Child, HandlerError, Schedule, Steps};
use leasehold_core::time::TimestampMs;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const DAY: Duration = Duration::from_hours(24);

/// 2001-09-09T01:46:40Z
const START: TimestampMs = TimestampMs(1_000_000_000_000);

async fn trial(Payload(days): Payload<u32>, steps: Steps) -> Result<Json<u32>, HandlerError> {
    // tidy: sleep because the test's clock skips it
    steps.sleep("trial", DAY * days).await?;
    Ok(Json(days))
}

async fn listen(steps: Steps) -> Result<Json<u32>, HandlerError> {
    Ok(Json(steps.receive("number", "numbers").await?))
}

async fn panic_of<T>(call: impl Future<Output = T>) -> String {
    *AssertUnwindSafe(call).catch_unwind().await.err().expect("a panic").downcast().unwrap()
}

#[tokio::test]
async fn a_handler_alone_sleeps_for_years_and_may_fail() {
    assert_eq!(testing::run(trial, &3000).await.json::<u32>().unwrap(), 3000);
    assert_eq!(testing::run(trial, "no number").await.public_state, PublicState::Failed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn time_passes_through_sleeps_and_children_in_order_and_no_further() {
    async fn parent(steps: Steps) -> Result<Json<u32>, HandlerError> {
        // tidy: sleep because the test's clock skips it
        steps.sleep("first", DAY).await?;
        Ok(Json(steps.call("child", Child::json("trial", &400)).await?))
    }
    let node = TestNode::start_at(START).await;
    node.worker("w").on("parent", parent).on("trial", trial).start().await.unwrap();
    let client = node.client();
    let id = client.submit_json("parent", &()).await.unwrap().execution_id;
    node.advance(DAY * 400).await;
    assert_eq!(client.result(id).await.unwrap(), None);
    assert_eq!(node.result::<u32>(id).await, 400);
    assert_eq!(node.now().since(START) / 86_400_000, 401);
    node.advance(DAY * 400).await;
    assert!(client.inspect(id).await.unwrap().is_some(), "retention removes nothing");
}

#[tokio::test]
async fn the_backoff_of_a_retry_is_skipped() {
    let (node, tries) = (TestNode::start_at(START).await, AtomicU32::new(0));
    let flaky = move || {
        let before = tries.fetch_add(1, Ordering::Relaxed);
        std::future::ready(if before < 2 { Err(HandlerError::transient("down")) } else { Ok(Json(before)) })
    };
    node.worker("w").on("flaky", flaky).start().await.unwrap();
    let policy = r#"{"retry_policy": {"max_retries": 2, "backoff": {"type": "fixed", "delay_ms": 3600000}}}"#;
    let id = node.client().submit_json("flaky", &()).policy_json(policy).await.unwrap().execution_id;
    assert_eq!((node.result::<u32>(id).await, node.now().since(START) / 3_600_000), (2, 2));
}

#[tokio::test]
async fn a_schedule_runs_at_each_of_its_times() {
    let (node, runs) = (TestNode::start_at(START).await, Arc::new(AtomicU32::new(0)));
    let counted = runs.clone();
    let count = move || std::future::ready(Json(counted.fetch_add(1, Ordering::Relaxed)));
    let nightly = Schedule::cron("nightly", "30 2 * * *").submit("count", &());
    node.worker("w").on("count", count).schedules("reports", [nightly]).start().await.unwrap();
    node.advance(DAY * 30).await;
    assert_eq!(runs.load(Ordering::Relaxed), 30);
}

#[tokio::test]
async fn what_no_time_ends_is_explained_at_once() {
    let node = TestNode::start_at(START).await;
    node.worker("w").on("listen", listen).on("trial", trial).start().await.unwrap();
    let client = node.client();
    let id = client.submit_json("listen", &()).await.unwrap().execution_id;
    let told = panic_of(node.outcome(id)).await;
    assert!(told.starts_with("skipping time cannot finish") && told.contains("numbers"), "{told}");
    client.send(id, "numbers", &7).await.unwrap();
    assert_eq!(node.result::<u32>(id).await, 7);

    let elsewhere = client.submit_json("trial", &1).lane("other").await.unwrap().execution_id;
    assert!(panic_of(node.outcome(elsewhere)).await.contains("no_worker"));
    let policy = r#"{"routing_requirements": {"required_capabilities": ["gpu"]}}"#;
    let unfit = client.submit_json("trial", &1).policy_json(policy).await.unwrap().execution_id;
    assert!(panic_of(node.outcome(unfit)).await.contains("gpu"));
    let failed = client.submit_json("trial", &"text").await.unwrap().execution_id;
    assert!(panic_of(node.result::<u32>(failed)).await.contains("invalid type"));
}

#[tokio::test]
async fn no_time_is_skipped_while_a_handler_runs() {
    let (node, (began, mut begins)) = (TestNode::start_at(START).await, tokio::sync::mpsc::unbounded_channel());
    let hang = move || {
        began.send(()).unwrap();
        std::future::pending::<Json<u32>>()
    };
    node.worker("w").on("hang", hang).start().await.unwrap();
    let id = node.client().submit_json("hang", &()).await.unwrap().execution_id;
    begins.recv().await;
    let node = node.patience(Duration::from_millis(50));
    let told = panic_of(node.advance(DAY)).await;
    assert!(told.contains(&format!("worker w is still running {id}")) && told.contains("runs on worker"), "{told}");
    assert!(node.now() < START.plus(3_600_000));
}

#[tokio::test]
async fn a_result_is_read_through_a_layer_of_the_users_own() {
    struct Quoted;

    impl Layer for Quoted {
        fn name(&self) -> &'static str {
            "quoted"
        }

        fn encode(&self, data: &[u8], _: &[u8]) -> Result<Members, BoxError> {
            Ok([("text".to_owned(), String::from_utf8(data.to_vec())?)].into())
        }

        fn decode(&self, members: &Members) -> Result<Vec<u8>, BoxError> {
            Ok(members["text"].clone().into_bytes())
        }
    }

    let codec = Codec::new().layer(Quoted);
    let node = TestNode::start().await.codec(codec.clone());
    node.worker("worker").codec(codec).on("seven", || async { "7" }).start().await.unwrap();
    let id = node.client().submit("seven", "").await.unwrap().execution_id;
    assert_eq!(node.result::<u8>(id).await, 7);
    assert!(node.client().result(id).await.is_err());
}

#[tokio::test]
async fn an_outcome_comes_after_the_undos_unless_no_time_runs_them() {
    async fn book(Payload(lane): Payload<String>, steps: Steps) -> Result<Json<u32>, HandlerError> {
        let reserve = steps.run("reserve", |_| async { Ok::<_, HandlerError>(1_u32) });
        reserve.undo(move |_| Child::json("release", &()).lane(lane.as_str())).await?;
        Err(HandlerError::permanent("sold out"))
    }
    let (node, tries) = (TestNode::start_at(START).await, Arc::new(AtomicU32::new(0)));
    let counted = tries.clone();
    let release = move || {
        let before = counted.fetch_add(1, Ordering::Relaxed);
        std::future::ready(if before < 2 { Err(HandlerError::transient("down")) } else { Ok(Json(before)) })
    };
    node.worker("w").on("book", book).on("release", release).start().await.unwrap();
    for lane in ["default", "unserved"] {
        let id = node.client().submit_json("book", &lane).await.unwrap().execution_id;
        assert_eq!((node.outcome(id).await.public_state, tries.load(Ordering::Relaxed)), (PublicState::Failed, 3));
    }
}

#[tokio::test]
async fn a_typed_task_returns_its_output_or_its_reason_without_real_waiting() {
    const TRIAL: leasehold::TaskDef<u8, u8> = leasehold::TaskDef::new("trial").lane("trials").retries(2);
    async fn trial(seats: u8, steps: Steps) -> Result<u8, HandlerError> {
        // tidy: sleep because the test node skips this time
        steps.sleep("trial", Duration::from_hours(24)).await?;
        seats.checked_sub(1).ok_or_else(|| HandlerError::transient("no seat left"))
    }

    assert_eq!(leasehold::testing::run_task(TRIAL, trial, &3).await, Ok(2));
    let error = leasehold::testing::run_task(TRIAL, trial, &0).await.unwrap_err();
    assert!(error.to_string().ends_with("no seat left"), "{error}");
}

#[tokio::test]
async fn an_undo_without_a_handler_does_not_hold_up_the_outcome() {
    async fn book(steps: Steps) -> Result<Json<u32>, HandlerError> {
        let reserve = steps.run("reserve", |_| async { Ok::<_, HandlerError>(1_u32) });
        reserve.undo(|_| Child::json("release", &())).await?;
        Err(HandlerError::permanent("sold out"))
    }
    let node = TestNode::start_at(START).await;
    let worker = node.worker("w").on("book", book).start().await.unwrap();
    let id = node.client().submit_json("book", &()).await.unwrap().execution_id;

    assert_eq!(node.outcome(id).await.public_state, PublicState::Failed);
    assert!(Duration::from_millis(node.now().since(START)) < Duration::from_hours(1));

    // A later call still runs the undo once it has a handler.
    worker.drain(Duration::ZERO).await;
    let runs = Arc::new(AtomicU32::new(0));
    let counted = runs.clone();
    let release = move || std::future::ready(Ok::<_, HandlerError>(Json(counted.fetch_add(1, Ordering::Relaxed))));
    node.worker("w").on("release", release).start().await.unwrap();
    node.outcome(id).await;
    assert_eq!(runs.load(Ordering::Relaxed), 1);
}
