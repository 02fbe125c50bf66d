//! Tests the parts of steps that only Rust has, and faults that the shared scenarios cannot script.

use crate::engine::rig::{Rig, plain};
use crate::engine::waits::Desk;
use futures::FutureExt;
use leasehold_backend::prelude::*;
use leasehold_backend::{Batch, Clock, Expected, Part, PartOutcome};
use leasehold_contract::{EntryKind, Reads, StepEntry};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::{ExecutionId, NodeId};
use leasehold_core::record::{Record, RecordKey};
use leasehold_core::state::PublicState;
use leasehold_memory::CommitFault;
use leasehold_sdk::{Cancel, Child, Data, HandlerError, Issued, Json, OnBug, Payload, Steps, Wait};
use serde::{Deserialize, Serialize};
use std::future::{Ready, ready};
use std::time::Duration;
use tokio::sync::Notify;

pub type Ended<T = ()> = Result<Json<T>, HandlerError>;

pub fn ok<T>(value: T) -> Ready<Result<T, HandlerError>> {
    ready(Ok(value))
}

/// Starts an execution, and lets everything happen that needs no time.
pub async fn begin(rig: &Rig, kind: &str) -> ExecutionId {
    let id = rig.submit(kind, &plain()).await;
    rig.pass(Duration::from_millis(100)).await;
    id
}

pub async fn entries(rig: &Rig, id: ExecutionId, kind: EntryKind) -> Vec<StepEntry> {
    rig.client.steps(id).await.unwrap().into_iter().filter(|entry| entry.kind == kind).collect()
}

/// Returns the reason for which an execution is parked as misused.
pub async fn misuse(rig: &Rig, id: ExecutionId) -> String {
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Delayed));
    let error = entries(rig, id, EntryKind::Error).await.remove(0);
    assert_eq!((error.name, error.category.as_deref()), (None, Some("step_misused")));
    error.reason.unwrap()
}

#[derive(Serialize, Deserialize)]
struct Item {
    id: u64,
}

#[derive(Serialize, Deserialize)]
struct Order {
    items: Vec<Item>,
}

async fn pay(order: &Order, key: String) -> std::io::Result<(usize, String)> {
    tokio::task::yield_now().await;
    Ok((order.items.len(), key))
}

async fn order(Payload(order): Payload<Order>, steps: Steps) -> Result<Json<String>, HandlerError> {
    steps.run("charge", |step| pay(&order, step.idempotency_key())).undo(|paid| Child::json("refund", paid)).await?;
    let packs = order.items.iter().map(|item| steps.spawn(("pack", item.id), Child::json("pack", item)));
    let parcels: Vec<u64> = steps.all(packs).await?;
    // tidy: sleep because it is a step
    steps.sleep("cool-off", Duration::from_mins(1)).await?;
    steps.wait("release", Wait::pause(Duration::from_secs(1))).await?;
    Ok(Json(steps.call("ship", Child::json("ship", &parcels)).await?))
}

#[tokio::test]
async fn floats_keep_their_last_digit_through_a_payload_a_step_and_a_result() {
    let rig = Rig::start().await;
    let echo = |Payload(floats): Payload<Vec<f64>>, steps: Steps| async move {
        Ended::Ok(Json(steps.run("copy", |_| ok(floats.clone())).await?))
    };
    rig.worker().on("echo", echo).start().await.unwrap();
    let floats: Vec<_> = (0..10_000).map(|number| f64::from(number) * 1.1 / 7.0).collect();
    let id = rig.client.submit_json("echo", &floats).await.unwrap().execution_id;
    let result = rig.outcome(id).await.json::<Vec<f64>>().unwrap();
    assert!(result == floats, "a float has changed");
}

#[tokio::test]
async fn a_handler_borrows_its_payload_in_bodies_and_children() {
    let rig = Rig::start().await;
    let pack = |Payload(item): Payload<Item>| async move { Json(item.id * 10) };
    let ship = |Payload(parcels): Payload<Vec<u64>>| async move { Json(format!("{parcels:?}")) };
    rig.worker().slots(1).on("order", order).on("pack", pack).on("ship", ship).start().await.unwrap();
    let items = vec![Item { id: 2 }, Item { id: 1 }];
    let id = rig.client.submit_json("order", &Order { items }).await.unwrap().execution_id;
    assert_eq!(rig.outcome(id).await.json::<String>().unwrap(), "[20, 10]");
}

#[tokio::test]
async fn misuse_names_its_line_and_its_remedy() {
    let rig = Rig::start().await;
    let spawned = |steps: Steps| async move { Ended::Ok(Json(tokio::spawn(steps.run("a", |_| ok(()))).await??)) };
    let long = |steps: Steps| async move { Ended::Ok(Json(steps.run("x".repeat(257), |_| ok(())).await?)) };
    let wait = |steps: Steps| async move { Ended::Ok(Json(tokio::spawn(steps.wait("a", Wait::approval())).await??)) };
    rig.worker().on("spawned", spawned).on("long", long).on("wait", wait).start().await.unwrap();
    let reason = misuse(&rig, begin(&rig, "spawned").await).await;
    assert!(reason.contains(file!()) && reason.contains("spawned task"), "{reason}");
    assert!(misuse(&rig, begin(&rig, "long").await).await.contains("got 257"));
    assert!(misuse(&rig, begin(&rig, "wait").await).await.contains("spawned task"));
}

#[tokio::test]
async fn a_payload_that_new_code_cannot_read_is_misuse_once_a_step_is_stored() {
    let rig = Rig::start().await;
    let old = |steps: Steps| async move {
        steps.run("a", |_| ok(())).await?;
        Ended::<()>::Ok(Json(steps.receive("go", "go").await?))
    };
    let worker = rig.worker().on("job", old).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.until(worker.drain(Duration::ZERO)).await;
    rig.worker().on("job", |_: Payload<Order>, _: Steps| async {}).start().await.unwrap();
    rig.client.send(id, "go", &()).await.unwrap();
    let fresh = begin(&rig, "job").await;
    assert!(misuse(&rig, id).await.contains("the payload is not a"));
    assert_eq!(rig.failures(fresh).await, [Some("extractor_payload_decode".to_owned())]);
}

#[tokio::test]
async fn a_branch_that_yields_runs_before_the_park() {
    let rig = Rig::start().await;
    let handler = |steps: Steps| async move {
        let late = async {
            for _ in 0..40 {
                tokio::task::yield_now().await;
            }
            steps.run("late", |_| ok(())).await
        };
        tokio::try_join!(steps.receive::<()>("never", "never"), late)?;
        Ended::Ok(Json(()))
    };
    rig.worker().on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    assert_eq!(entries(&rig, id, EntryKind::Result).await.len(), 1);
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Delayed));
}

#[tokio::test]
async fn a_panic_is_a_failed_try_in_a_body_and_forgets_the_failed_step_outside() {
    let rig = Rig::start().await;
    let handler = |steps: Steps| async move {
        let body = |_| async { Ok::<u8, HandlerError>(std::hint::black_box(None).expect("in the body")) };
        Json(steps.run("a", body).retries(1).await.unwrap())
    };
    rig.worker().on_bug(OnBug::Fail).on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
    let errors = entries(&rig, id, EntryKind::Error).await;
    assert_eq!(errors.iter().map(|error| error.category.as_deref()).collect::<Vec<_>>(), [Some("handler_panic"); 2]);
    assert_eq!(entries(&rig, id, EntryKind::Forget).await[0].names, Some(vec!["a".to_owned()]));
}

#[tokio::test]
async fn a_child_that_cannot_be_stored_fails_only_its_own_step() {
    let rig = Rig::start().await;
    let handler = |steps: Steps| async move {
        let child = || Child::json("child", &());
        let children = [("good", child()), ("engine", child().priority(-1)), ("worker", child().lane(""))];
        let failed = steps.all::<()>(children.map(|(name, child)| steps.spawn(name, child))).await.unwrap_err();
        let alone = steps.call::<()>("alone", child().lane("")).await.unwrap_err();
        let all = [&failed, &alone].into_iter().chain(&failed.others);
        Json(all.map(|failed| format!("{} {}", failed.name, failed.category)).collect::<Vec<_>>())
    };
    rig.worker().on("job", handler).on("child", || async {}).start().await.unwrap();
    let id = begin(&rig, "job").await;
    let expected = ["engine", "alone", "worker"].map(|name| format!("{name} step_refused"));
    assert_eq!(rig.outcome(id).await.json::<Vec<String>>().unwrap(), expected);
    assert_eq!(entries(&rig, id, EntryKind::Ended).await.len(), 1);
}

#[tokio::test]
async fn a_stopping_worker_uses_up_no_retry_and_starts_no_further_body() {
    let rig = Rig::start().await;
    let old = |Cancel(token), steps: Steps| async move {
        let cut = steps.run("cut", |_| async {
            token.cancelled().await;
            Err::<(), _>(HandlerError::permanent("stopped"))
        });
        let finished = async {
            steps.run("finished", |_| token.cancelled().then(ok)).undo(crate::engine::races::undo).await?;
            steps.run("next", |_| ok(())).await
        };
        tokio::try_join!(finished, cut)?;
        Ended::Ok(Json(()))
    };
    let worker = rig.worker().on("job", old).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.until(worker.drain(Duration::ZERO)).await;
    let names: Vec<_> = rig.client.steps(id).await.unwrap().into_iter().map(|entry| entry.name.unwrap()).collect();
    assert_eq!(names, ["finished"]);
    assert_eq!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Resumable));
}

#[tokio::test]
async fn a_wait_that_nobody_could_be_told_of_is_tried_again() {
    let rig = Rig::start().await;
    let (desk, mut letters) = Desk::new();
    let handler = |desk: Data<Desk>, steps: Steps| async move {
        let tell = |issued: Vec<Issued>| match desk.begin() {
            0 => ready(Err(HandlerError::transient("the mail server is down"))),
            _ => desk.mail(issued),
        };
        Ended::Ok(Json(steps.scope("legal").wait("vote", Wait::approval().telling(tell)).await?.is_approved()))
    };
    rig.worker().data(desk).on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    let issued = rig.until(letters.recv()).await.unwrap().remove(0);
    assert_eq!((issued.waitpoint_key.as_str(), entries(&rig, id, EntryKind::Error).await.len()), ("legal/vote", 1));
    rig.until(rig.client.signal(&issued, "approved").send()).await.unwrap();
    assert!(rig.outcome(id).await.json::<bool>().unwrap());
}

#[tokio::test]
async fn a_write_with_an_unknown_outcome_is_stored_once() {
    let rig = Rig::start().await;
    let faults = rig.faults.clone();
    let handler = move |desk: Data<Desk>, steps: Steps| {
        let faults = faults.clone();
        async move {
            let count = steps.run("count", |_| {
                faults.next_commit(CommitFault::Lost);
                ok(desk.begin())
            });
            let count = count.await?;
            faults.next_commit(CommitFault::Lost);
            steps.call::<()>("child", Child::json("child", &())).await?;
            Ended::Ok(Json(count))
        }
    };
    rig.worker().data(Desk::new().0).on("job", handler).on("child", || async {}).start().await.unwrap();
    let id = begin(&rig, "job").await;
    assert_eq!(rig.outcome(id).await.json::<u32>().unwrap(), 0);
    let kinds: Vec<_> = rig.client.steps(id).await.unwrap().iter().map(|entry| entry.kind).collect();
    assert_eq!(kinds, [EntryKind::Result, EntryKind::Spawn, EntryKind::Ended]);
}

#[tokio::test]
async fn a_spawn_waits_under_its_lease_for_room_in_a_full_store() {
    let rig = Rig::start().await;
    let gate = std::sync::Arc::new(Notify::new());
    let handler = |gate: Data<std::sync::Arc<Notify>>, steps: Steps| async move {
        steps.run("gate", |_| gate.notified().then(ok)).await?;
        Ended::<()>::Ok(Json(steps.call("child", Child::json("child", &())).await?))
    };
    let worker = rig.worker().lease_ttl(Duration::from_secs(3)).data(gate.clone());
    worker.on("job", handler).on("child", || async {}).start().await.unwrap();
    let id = begin(&rig, "job").await;
    rig.faults.full(true);
    rig.pass(Duration::from_secs(2)).await;
    gate.notify_one();
    rig.pass(Duration::from_secs(7)).await;
    assert_eq!(entries(&rig, id, EntryKind::Spawn).await, []);
    rig.faults.full(false);
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(rig.failures(id).await, [None]);
}

#[tokio::test]
async fn a_cached_journal_is_dropped_after_a_restored_backup() {
    let rig = Rig::start().await;
    let start = |value: u8| {
        let handler = move |steps: Steps| async move {
            let stored = steps.run("a", |_| ok(value)).await?;
            steps.receive::<()>("go", "go").await?;
            Ended::Ok(Json(stored))
        };
        rig.worker().on("job", handler).start()
    };
    let id = begin(&rig, "job").await;
    let restore = rig.backend.store().back_up();
    let first = start(1).await.unwrap();
    rig.pass(Duration::from_millis(100)).await;
    first.pause();
    rig.settle().await;
    restore();
    // The next commit finds another head, and the partition is taken anew.
    rig.until(rig.client.send(id, "lost", &()).into_future()).await.unwrap_err();
    let second = start(2).await.unwrap();
    rig.pass(Duration::from_secs(5)).await;
    rig.until(second.drain(Duration::ZERO)).await;
    first.resume();
    rig.client.send(id, "go", &()).await.unwrap();
    assert_eq!(rig.outcome(id).await.json::<u8>().unwrap(), 2);
}

#[tokio::test]
async fn a_bad_message_fails_its_step_but_code_that_cannot_read_a_taken_one_is_misuse() {
    let rig = Rig::start().await;
    let old = |steps: Steps| async move {
        let failed = steps.receive_within::<u8>("first", "count", Duration::from_hours(1)).await.unwrap_err();
        assert!(failed.category == "message_decode" && failed.reason.contains("not a u8"), "{failed:?}");
        let count: u8 = steps.receive("second", "count").await?;
        Ended::Ok(Json(count + steps.receive::<u8>("third", "count").await?))
    };
    let worker = rig.worker().on_bug(OnBug::Fail).on("job", old).start().await.unwrap();
    let [caught, raised, changed] = [begin(&rig, "job").await, begin(&rig, "job").await, begin(&rig, "job").await];
    for id in [caught, raised, changed] {
        rig.client.send(id, "count", &"many").await.unwrap();
        rig.client.send(id, "count", &2).await.unwrap();
    }
    rig.client.send(caught, "count", &3).await.unwrap();
    rig.client.send(raised, "count", &-1).await.unwrap();
    assert_eq!(rig.outcome(caught).await.json::<u8>().unwrap(), 5);
    assert_eq!(rig.outcome(raised).await.public_state, PublicState::Failed);
    assert_eq!(rig.failures(raised).await, [Some("message_decode".to_owned())]);

    rig.until(worker.drain(Duration::ZERO)).await;
    let new = |steps: Steps| async move { Ended::<bool>::Ok(Json(steps.receive("second", "count").await?)) };
    rig.worker().on("job", new).start().await.unwrap();
    rig.client.send(changed, "count", &3).await.unwrap();
    rig.pass(Duration::from_millis(100)).await;
    assert!(misuse(&rig, changed).await.contains("not a bool"));
}

/// Leaves a journal no room, between two lives of the engine. Real entries would take a gigabyte.
async fn fill_journal(rig: Rig, id: ExecutionId) -> Rig {
    rig.engine.shutdown().await;
    let (store, node, partition) = (&rig.backend, NodeId::from_uuid(id.uuid()), id.home());
    let key = RecordKey::Execution(id.uuid());
    let old = store.load(partition, std::slice::from_ref(&key), &[]).await.unwrap().records.remove(0);
    let Some(Record::Execution(mut execution)) = old.clone() else { panic!("no execution: {old:?}") };
    let mut head = execution.journal().unwrap().unwrap();
    head.bytes = leasehold_core::steps::JOURNAL_BYTES_MAX - 100;
    std::sync::Arc::make_mut(&mut execution).extras.change(|extras| extras.extensions.set(&head).unwrap());
    let changes = vec![Change { key, old, new: Some(Record::Execution(execution)) }];
    store.register_node(node, 1000).await.unwrap();
    let epoch = store.take_partitions(node, 1, &[partition], 0).await.unwrap()[0].epoch;
    let (expected, changes) =
        (Expected { partition, epoch, nonce: 1, seq: 0 }, ChangeSet { changes, ..ChangeSet::default() });
    let parts = vec![Part { expected, time: rig.clock.now(), first_event: 1, changes }];
    assert_eq!(store.commit(&Batch { node, seq: 0, parts }).await.unwrap(), [PartOutcome::Applied]);
    store.bury_node(node, true).await.unwrap();
    rig.restarted_after(Duration::from_mins(2)).await
}

#[tokio::test]
async fn a_full_journal_fails_the_execution_for_good_and_its_undo_still_runs() {
    let rig = Rig::start().await;
    let handler = |steps: Steps| async move {
        steps.run("paid", |_| ok(())).undo(|()| Child::json("refund", &())).await?;
        // tidy: sleep because it is a step
        steps.sleep("rest", Duration::from_mins(1)).await?;
        Ended::Ok(Json(steps.run("large", |_| ok("x".repeat(200))).await.is_ok()))
    };
    rig.worker().on("job", handler).start().await.unwrap();
    let id = rig.submit("job", &crate::engine::rig::retries(3)).await;
    rig.pass(Duration::from_millis(100)).await;
    let rig = fill_journal(rig, id).await;
    rig.worker().on("job", handler).on("refund", || async {}).start().await.unwrap();
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
    assert_eq!(rig.failures(id).await, [Some("step_refused".to_owned())]);
    let reason = rig.attempts(id).await.remove(0).failure_reason.unwrap();
    assert!(reason.contains("the journal is full; shorten it with Steps::restart"), "{reason}");
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!(entries(&rig, id, EntryKind::Ended).await[0].outcome, Some(PublicState::Completed));
}
