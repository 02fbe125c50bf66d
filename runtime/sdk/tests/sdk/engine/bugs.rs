//! The failures of steps for which `OnBug::Park` waits for new code.

use crate::engine::races::World;
use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, begin, entries, misuse, ok};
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
async fn only_a_panic_parks_a_step_and_the_handler_never_sees_it() {
    let cases = [
        ("panic", Completed, Some("2")),
        ("caught", Completed, Some("2")),
        ("converted", Failed, None),
        ("imitated", Failed, None),
        ("chosen", Completed, Some("2")),
        ("compensated", Completed, Some("2")),
    ];
    let rig = Rig::start().await;
    let worker = cases.iter().fold(rig.worker(), |worker, (kind, ..)| worker.on(*kind, ship));
    worker.on("unlisted", ship).start().await.unwrap();

    for (kind, state, result) in cases {
        let outcome = rig.outcome(begin(&rig, kind).await).await;
        assert_eq!((outcome.public_state, outcome.result.as_deref()), (state, result.map(str::as_bytes)), "{kind}");
    }

    let id = begin(&rig, "unlisted").await;
    rig.pass(Duration::from_secs(60)).await;
    assert!(misuse(&rig, id).await.contains("has a bug and allows no retry"));
    assert_eq!(entries(&rig, id, EntryKind::Error).await.len(), 1);
}

#[tokio::test]
async fn a_sibling_of_the_bug_continues_after_the_park() {
    let (rig, _, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let joined = tokio::try_join!(steps.run("ship", |step| typo(&step)), steps.receive::<u32>("go", "go"));
        // This wait would store that the sibling was given up.
        world.timer(10).await;
        Ended::Ok(Json(joined?))
    };
    let defaults = StepDefaults::new().retry_policy(one_retry(&[]));
    worker.on_bug(OnBug::Park).step_defaults(defaults).on("job", handler).start().await.unwrap();

    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_millis(500)).await;
    assert_eq!(entries(&rig, id, EntryKind::GaveUp).await.len(), 0);
    rig.client.send(id, "go", &7).await.unwrap();
    assert_eq!(rig.outcome(id).await.result.unwrap(), "[2,7]");
}
