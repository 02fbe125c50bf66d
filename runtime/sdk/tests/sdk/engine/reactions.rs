//! Follow-up work, the errors of bodies, and steps that reverse others.

use crate::engine::log::Log;
use crate::engine::races::{World, undo};
use crate::engine::rig::Rig;
use crate::engine::steps::{begin, entries, misuse, ok};
use leasehold_contract::{EntryKind, ExplainExecution, Looking};
use leasehold_sdk::{
    Child, Data, HandlerError, HandlerOutcome, OnError, Payload, StepDefaults, Steps, TaskDef, TaskInfo, TaskOptions,
};
use std::future::ready;
use std::time::Duration;
use tokio::sync::Notify;

type Done = Result<(), HandlerError>;

#[tokio::test]
async fn a_chain_of_150_detached_pages_ends() {
    static LAST: Notify = Notify::const_new();
    async fn page(Payload(number): Payload<u32>, steps: Steps) {
        if number == 150 {
            return LAST.notify_one();
        }
        steps.spawn("next", Child::json("page", &(number + 1)).detached());
    }
    let rig = Rig::start().await;
    rig.worker().on("page", page).start().await.unwrap();
    rig.client.submit_json("page", &1).await.unwrap();
    rig.until(LAST.notified()).await;
}

#[tokio::test]
async fn a_refused_child_that_nobody_awaits_shows_in_its_completed_parent() {
    async fn parent(Payload(is_for_engine): Payload<bool>, steps: Steps) {
        let child = Child::json("child", &());
        steps.spawn("next", if is_for_engine { child.tag("org", "1") } else { child.lane("") });
    }
    let rig = Rig::start().await;
    rig.worker().on("parent", parent).start().await.unwrap();
    for is_for_engine in [true, false] {
        let id = rig.client.submit_json("parent", &is_for_engine).await.unwrap().execution_id;
        assert!(rig.outcome(id).await.is_success());
        let explained = rig.engine.explain_execution(ExplainExecution::new(id)).await.unwrap();
        let warning = explained.warnings.iter().find(|warning| warning.cause == "step_refused");
        assert!(warning.is_some_and(|warning| warning.detail.contains("next")), "{explained:?}");
    }
}

#[tokio::test]
async fn one_function_delays_or_ends_the_failed_tries_of_all_steps() {
    fn react(error: &HandlerError) -> OnError {
        match error.category() {
            "429" => OnError::Delay(Duration::from_mins(1)),
            "404" => OnError::Permanent,
            _ => OnError::Keep,
        }
    }
    async fn call(status: String, steps: Steps, world: Data<World>) -> Done {
        let calling = steps.run("call", |_| {
            world.note("call");
            let error = HandlerError::transient("refused").with_category(status.clone());
            ready(if world.effects().len() < 3 { Err(error) } else { Ok(()) })
        });
        Ok(if status == "own" { calling.on_error(|_| OnError::Permanent) } else { calling }.await?)
    }
    for (status, calls, errors, minutes) in [("429", 3, 0, 2), ("404", 1, 1, 0), ("500", 3, 2, 0), ("own", 1, 1, 0)] {
        let (rig, world, worker) = World::start().await;
        let options = || TaskOptions::new().step_defaults(StepDefaults::new().retries(2));
        let task = TaskDef::<String>::new("call").task_options(options);
        worker.step_defaults(StepDefaults::new().on_error(react)).task(task, call).start().await.unwrap();
        let id = rig.client.submit_json("call", &status).await.unwrap().execution_id;
        assert_eq!(rig.outcome(id).await.is_success(), calls == 3, "{status}");
        let stored = entries(&rig, id, EntryKind::Error).await.len();
        assert_eq!((world.effects().len(), stored, rig.clock_ms() / 60_000), (calls, errors, minutes), "{status}");
    }
}

#[tokio::test]
async fn a_second_delay_on_one_stored_failure_is_logged() {
    async fn job(task: TaskInfo, steps: Steps) -> HandlerOutcome {
        steps.run("call", |_| ready(Done::Err(HandlerError::permanent("429")))).await.unwrap_err();
        HandlerOutcome::Delay(task.claimed.lease_expires_at)
    }
    let (log, rig) = (Log::start(), Rig::start().await);
    rig.worker().on("job", job).start().await.unwrap();
    begin(&rig, "job").await;
    log.has(1, &[]);
    log.has(1, &["a try of a step failed"]);
    rig.pass(Duration::from_secs(100)).await;
    log.has(1, &["delayed again", "on_error"]);
}

#[tokio::test]
async fn a_step_that_reverses_another_drops_only_that_undo() {
    async fn job(steps: Steps, world: Data<World>) -> Done {
        for item in ["tea", "cup"] {
            world.act(&steps.scope(item), "reserve", 0).undo(undo).await?;
        }
        world.act(&steps.scope("tea"), "release", 0).undoes("reserve").await?;
        Err(HandlerError::permanent("no"))
    }
    let (rig, world, worker) = World::start().await;
    worker.on("job", job).start().await.unwrap();
    begin(&rig, "job").await;
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!(world.effects(), ["tea/reserve", "cup/reserve", "tea/release", "undo"]);
}

#[tokio::test]
async fn a_reversal_of_no_step_or_with_an_undo_is_misuse_before_its_body_runs() {
    async fn job(Payload(has_undo): Payload<bool>, steps: Steps, world: Data<World>) -> Done {
        steps.run("reserve", |_| ok(())).undo(undo).await?;
        let release = world.act(&steps, "release", 0);
        if has_undo { release.undoes("reserve").undo(undo) } else { release.undoes("reserv") }.await?;
        Ok(())
    }
    let (rig, world, worker) = World::start().await;
    worker.on("job", job).start().await.unwrap();
    for (has_undo, cause) in [(true, "both undo and undoes"), (false, "it undoes \"reserv\"")] {
        let id = rig.client.submit_json("job", &has_undo).await.unwrap().execution_id;
        rig.settle().await;
        assert!(misuse(&rig, id).await.contains(cause));
    }
    assert!(world.effects().is_empty());
}
