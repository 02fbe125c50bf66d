//! A step with an undo is never cut short or left behind unnoticed.

use crate::engine::races::{World, nap, undo};
use crate::engine::steps::{Ended, begin, entries, misuse, ok};
use leasehold_core::state::PublicState;
use leasehold_core::steps::EntryKind;
use leasehold_sdk::{Child, Data, HandlerError, Json, Steps, TaskInfo};
use std::time::Duration;

#[tokio::test]
async fn a_timer_or_a_message_waits_for_a_charge_in_another_branch() {
    let (rig, world, worker) = World::start().await;
    let handler = |task: TaskInfo, world: Data<World>, steps: Steps| async move {
        let pay = async { Ok(world.act(&steps, "charge", 3000).undo(undo).await?) };
        let check = async {
            match &*task.execution_kind {
                "timer" => nap(&steps, "patience", 1).await?,
                _ => steps.receive("withdrawn", "withdrawn").await?,
            }
            Err::<(), _>(HandlerError::permanent("withdrawn"))
        };
        Ended::Ok(Json(tokio::try_join!(pay, check)?))
    };
    worker.on("timer", handler).on("message", handler).start().await.unwrap();

    for kind in ["timer", "message"] {
        let id = begin(&rig, kind).await;
        rig.client.send(id, "withdrawn", &()).await.unwrap();
        assert_eq!(rig.outcome(id).await.public_state, PublicState::Failed);
        rig.pass(Duration::from_secs(1)).await;
    }
    assert_eq!(world.effects(), ["charge", "undo", "charge", "undo"]);
}

#[tokio::test]
async fn a_charge_that_a_foreign_timer_drops_parks_before_the_fallback_and_runs_again() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let charge = steps.run("charge", |step| {
            let ms = if world.effects().is_empty() { 9000 } else { 10 };
            world.note(&step.idempotency_key());
            let response = world.timer(ms);
            async move {
                response.await;
                Ok::<_, HandlerError>(())
            }
        });
        tokio::select! {
            biased;
            charged = charge.undo(undo) => charged?,
            () = world.timer(500) => world.act(&steps, "invoice", 0).await.map(drop)?,
        }
        Ended::Ok(Json(()))
    };
    worker.on("job", handler).start().await.unwrap();

    let id = begin(&rig, "job").await;
    rig.pass(Duration::from_millis(600)).await;
    assert!(misuse(&rig, id).await.contains("dropped the step while it was running"));
    assert!(rig.outcome(id).await.is_success());
    let key = &*world.effects()[0];
    assert_eq!(world.effects(), [key, key]);
}

#[tokio::test]
async fn a_workflow_does_not_complete_until_a_charge_that_lost_its_race_is_reversed() {
    let (rig, world, worker) = World::start().await;
    let handler = |task: TaskInfo, world: Data<World>, steps: Steps| async move {
        tokio::select! {
            charged = world.act(&steps, "charge", 3000).undo(undo) => charged.map(drop)?,
            _ = nap(&steps, "patience", 1) => world.act(&steps, "invoice", 0).await.map(drop)?,
        }
        if &*task.execution_kind == "reversed" {
            world.act(&steps, "refund", 0).undoes("charge").await?;
        }
        Ended::Ok(Json(()))
    };
    worker.on("left", handler).on("reversed", handler).start().await.unwrap();

    let id = begin(&rig, "left").await;
    rig.pass(Duration::from_secs(60)).await;
    assert!(misuse(&rig, id).await.starts_with("step \"charge\" took effect"));
    assert_eq!(world.effects(), ["charge", "invoice"]);
    rig.client.cancel(id, "paid twice").await.unwrap();
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!(world.effects()[2..], ["undo"]);

    assert!(rig.outcome(begin(&rig, "reversed").await).await.is_success());
    assert_eq!(world.effects()[3..], ["charge", "invoice", "refund"]);
}

#[tokio::test]
async fn a_result_or_an_undo_that_cannot_be_stored_parks_without_a_timer() {
    let (rig, world, worker) = World::start().await;
    let handler = |task: TaskInfo, world: Data<World>, steps: Steps| async move {
        let kind = &*task.execution_kind;
        let charge = steps.run("charge", |_| {
            world.note(kind);
            ok(if kind == "infinite" { f64::INFINITY } else { 1.0 })
        });
        let undo = |_: &f64| match kind {
            "large" => Child::new("undo", vec![0; 65 << 10]),
            "refused" => Child::json("undo", &()).priority(-1),
            _ => panic!("no receipt"),
        };
        Json(charge.undo(undo).await.is_ok())
    };
    let kinds = ["infinite", "large", "refused", "panic"];
    kinds.iter().fold(worker, |worker, kind| worker.on(*kind, handler)).start().await.unwrap();

    for kind in kinds {
        let id = begin(&rig, kind).await;
        rig.pass(Duration::from_secs(10)).await;
        assert!(misuse(&rig, id).await.contains("has taken effect, but its result cannot be stored"), "{kind}");
        assert_eq!(entries(&rig, id, EntryKind::Error).await[0].wake_at, None);
    }
    assert_eq!(world.effects(), kinds);
}

#[tokio::test]
async fn a_workflow_whose_own_result_cannot_be_stored_parks_and_refunds_nothing() {
    let (rig, world, worker) = World::start().await;
    let handler = |task: TaskInfo, world: Data<World>, steps: Steps| async move {
        world.act(&steps, "charge", 0).undo(undo).await?;
        let receipt = if &*task.execution_kind == "large" { vec![1.0; 1 << 19] } else { vec![f64::NAN] };
        Ended::Ok(Json(receipt))
    };
    worker.on("large", handler).on("nan", handler).start().await.unwrap();

    for (kind, cause) in [("large", "the result exceeds 1048576 bytes"), ("nan", "NaN cannot be represented")] {
        let id = begin(&rig, kind).await;
        rig.pass(Duration::from_secs(10)).await;
        assert!(misuse(&rig, id).await.contains(cause), "{kind}");
    }
    assert_eq!(world.effects(), ["charge", "charge"]);
}

#[tokio::test]
async fn a_busy_branch_that_fails_waits_for_the_charge() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let pay = async { Ok(world.act(&steps, "charge", 3000).undo(undo).await?) };
        let check = steps.busy(async {
            world.timer(500).await;
            Err::<(), _>(HandlerError::permanent("sold out"))
        });
        Ended::Ok(Json(tokio::try_join!(pay, check)?))
    };
    worker.on("job", handler).start().await.unwrap();

    assert_eq!(rig.outcome(begin(&rig, "job").await).await.public_state, PublicState::Failed);
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!(world.effects(), ["charge", "undo"]);
}

#[tokio::test]
async fn a_panic_in_a_joined_task_parks_and_refunds_nothing() {
    let (rig, world, worker) = World::start().await;
    let handler = |task: TaskInfo, world: Data<World>, steps: Steps| async move {
        let render = || async { Ended::Ok(Json(tokio::spawn(async { "x".parse::<u32>().unwrap() }).await?)) };
        world.act(&steps, "charge", 0).undo(undo).await?;
        match &*task.execution_kind {
            "step" => Ok(Json(steps.run("label", |_| async { render().await.map(|label| label.0) }).await?)),
            _ => render().await,
        }
    };
    worker.on("step", handler).on("between", handler).start().await.unwrap();

    for kind in ["step", "between"] {
        let id = begin(&rig, kind).await;
        rig.pass(Duration::from_secs(60)).await;
        let errors = entries(&rig, id, EntryKind::Error).await;
        assert!(errors.iter().any(|error| error.category.as_deref() == Some("step_misused")), "{kind}");
    }
    assert_eq!(world.effects(), ["charge", "charge"]);
}
