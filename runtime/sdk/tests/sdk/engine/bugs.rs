//! The failures of steps for which `OnBug::Park` waits for new code.

use crate::engine::races::{World, nap, undo};
use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, begin, entries, ok};
use leasehold_core::backoff::FailureClass;
use leasehold_core::policy::{Backoff, RetryPolicy};
use leasehold_core::state::PublicState::{Completed, Failed};
use leasehold_core::steps::EntryKind;
use leasehold_sdk::{Data, HandlerError, Json, OnBug, Step, StepDefaults, Steps, TaskInfo, category};
use std::future::Ready;
use std::time::Duration;

fn one_retry(categories: &[&str]) -> RetryPolicy {
    let retryable_categories = categories.iter().map(ToString::to_string).collect();
    RetryPolicy { max_retries: 1, backoff: Backoff::Fixed { delay_ms: 0 }, retryable_categories }
}

/// Panics until its one retry is spent, so it succeeds only after a park.
fn typo(step: &Step) -> Ready<Result<u32, HandlerError>> {
    assert!(step.retry_count() >= 2, "no address");
    ok(step.retry_count())
}

async fn ship(task: TaskInfo, steps: Steps) -> Ended<u32> {
    let kind = &*task.execution_kind;
    let body = |step: Step| async move {
        match kind {
            "converted" => Ok("no number".parse()?),
            "imitated" => Err(HandlerError::transient("no address").with_category(category::HANDLER_PANIC)),
            _ => typo(&step).await,
        }
    };
    let policy = one_retry(if kind == "unlisted" { &["network"] } else { &[] });

    match steps.run("ship", body).retry_policy(policy).await {
        Err(failed) if kind == "caught" => Ok(Json(u32::from(failed.reason.starts_with('[')))),
        Err(failed) if kind == "chosen" => Err(HandlerError::from(failed).with_class(FailureClass::Permanent)),
        Err(failed) if kind == "compensated" => {
            steps.run("refund", |_| ok(())).await?;
            Err(failed.into())
        }
        shipped => Ok(Json(shipped?)),
    }
}

#[tokio::test]
async fn a_step_parks_only_for_an_unhandled_panic_that_may_be_retried() {
    let cases = [
        ("panic", Completed, Some("2")),
        ("caught", Completed, Some("0")),
        ("converted", Failed, None),
        ("imitated", Failed, None),
        ("unlisted", Failed, None),
        ("chosen", Failed, None),
        ("compensated", Failed, None),
    ];
    let rig = Rig::start().await;
    let worker = cases.iter().fold(rig.worker(), |worker, (kind, ..)| worker.on(*kind, ship));
    worker.on_bug(OnBug::Park).start().await.unwrap();

    for (kind, state, result) in cases {
        let outcome = rig.outcome(begin(&rig, kind).await).await;
        assert_eq!((outcome.public_state, outcome.result.as_deref()), (state, result.map(str::as_bytes)), "{kind}");
    }
}

#[tokio::test]
async fn a_sibling_that_the_bug_has_dropped_goes_on_after_the_park() {
    let (rig, _, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let joined = tokio::try_join!(steps.run("ship", |step| typo(&step)), steps.receive::<u32>("go", "go"));
        // This wait stores that the sibling was given up.
        world.timer(10).await;
        Ended::Ok(Json(joined?))
    };
    let defaults = StepDefaults::new().retry_policy(one_retry(&[]));
    worker.on_bug(OnBug::Park).step_defaults(defaults).on("job", handler).start().await.unwrap();

    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_millis(500)).await;
    assert_eq!(entries(&rig, id, EntryKind::GaveUp).await.len(), 1);
    rig.client.send(id, "go", &7).await.unwrap();
    assert_eq!(rig.outcome(id).await.result.unwrap(), "[2,7]");
}

/// An order whose `ship` succeeds after two parks. The words of its kind choose the steps around `ship`.
async fn order(world: Data<World>, task: TaskInfo, steps: Steps) -> Ended<u32> {
    let has = |word: &str| task.execution_kind.contains(word);
    if !has("no-undos") {
        world.act(&steps, "reserve", 0).undo(undo).await?;
    }
    let charge = world.act(&steps, "charge", 0);
    if has("mixed") || has("no-undos") { charge } else { charge.undo(undo) }.await?;

    let ship = steps.run("ship", |step| {
        world.note(&format!("key {}", step.key()));
        assert!(step.retry_count() >= 3, "no address");
        ok(step.retry_count())
    });
    let shipped = if has("join") {
        let pack = async {
            nap(&steps, "pack", 10).await?;
            world.act(&steps, "label", 0).await
        };
        let (shipped, label) = tokio::join!(ship, pack);
        assert_eq!(label?, "label");
        shipped
    } else {
        ship.await
    };

    if has("message") {
        steps.receive::<u32>("decision", "decision").await?;
    }
    if shipped.is_err() && has("refund") {
        let refund = world.act(&steps, "refund", 0);
        if has("undoes") { refund.undoes("charge") } else { refund }.await?;
    } else if shipped.is_err() || has("finally") {
        assert_eq!(world.act(&steps, "log", 0).await?, "log");
    }
    Ok(Json(shipped?))
}

/// Returns the result of an order, and its effects without the undos.
async fn run_order(kind: &'static str) -> (Option<u32>, String) {
    let (rig, world, worker) = World::start().await;
    let defaults = StepDefaults::new().retry_policy(one_retry(&[]));
    let id = rig.client.submit(kind, "").await.unwrap().execution_id;
    rig.client.send(id, "decision", &7).await.unwrap();
    worker.on_bug(OnBug::Park).step_defaults(defaults).on(kind, order).start().await.unwrap();
    let result = rig.outcome(id).await.result.map(|bytes| serde_json::from_slice(&bytes).unwrap());

    let effects = world.effects().into_iter().filter(|effect| effect != "undo");
    let (keys, effects): (Vec<_>, Vec<_>) = effects.partition(|effect| effect.starts_with("key "));
    assert!(keys.iter().all(|key| *key == keys[0]), "{kind}: {keys:?}");
    (result, effects.join(" "))
}

#[tokio::test]
async fn a_bug_parks_although_other_steps_follow_it() {
    for (kind, effects) in [
        ("finally", "reserve charge log"),
        ("log", "reserve charge log"),
        ("join-mixed-finally", "reserve charge label log"),
    ] {
        assert_eq!(run_order(kind).await, (Some(3), effects.to_owned()), "{kind}");
    }
}

#[tokio::test]
async fn a_handler_that_may_have_refunded_never_ships() {
    for kind in ["refund-undoes", "refund-mixed", "join-refund-undoes", "join-refund-no-undos", "message-refund"] {
        let (result, effects) = run_order(kind).await;
        assert_eq!(result, None, "{kind}");
        assert!(effects.ends_with("refund"), "{kind}: {effects}");
    }
}
