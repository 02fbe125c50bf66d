//! The moment of a park, the cost of a run, and the ends that new code can cause.

use crate::engine::log::Log;
use crate::engine::races::{World, nap, undo};
use crate::engine::rig::{limited, plain, retries};
use crate::engine::steps::{Ended, begin, misuse, ok};
use leasehold_core::state::PublicState;
use leasehold_sdk::{
    Context, Data, HandlerError, Json, OnBug, StepDefaults, Steps, TaskDef, TaskInfo, TaskOptions, Wait,
};
use std::time::Duration;

#[tokio::test]
async fn a_park_waits_for_busy_and_for_the_context_and_logs_another_branch_once() {
    let (log, (rig, world, worker)) = (Log::start(), World::start().await);
    let handler = |world: Data<World>, context: Context, task: TaskInfo, steps: Steps| async move {
        let ask = async {
            match &*task.execution_kind {
                "busy" => steps.busy(world.timer(50)).await,
                "progress" => context.progress(Some(10), None).await.map(drop).unwrap(),
                _ => world.timer(50).await,
            }
            world.act(&steps, &task.execution_kind, 0).await
        };
        tokio::try_join!(ask, steps.receive::<()>("answer", "answer")).map(drop)
    };
    worker.on("busy", handler).on("progress", handler).on("bare", handler).start().await.unwrap();
    for (kind, warnings) in [("busy", 0), ("progress", 0), ("bare", 1), ("bare", 1)] {
        begin(&rig, kind).await;
        log.has(warnings, &["cancelled a future", file!()]);
    }
    assert_eq!(world.effects(), ["busy", "progress"]);
}

#[tokio::test]
async fn a_short_backoff_stays_in_the_run_unless_the_attempt_timeout_is_near() {
    for (policy, runs) in [(plain(), 1), (limited(800), 2)] {
        let (rig, world, worker) = World::start().await;
        let handler = |world: Data<World>, steps: Steps| async move {
            world.note("run");
            let flaky = |count| async move { if count == 0 { Err(HandlerError::transient("busy")) } else { Ok(()) } };
            steps.run("call", |step| flaky(step.retry_count())).await
        };
        worker.on("job", handler).start().await.unwrap();
        assert!(rig.outcome(rig.submit("job", &policy).await).await.is_success());
        assert_eq!(world.effects().len(), runs);
    }
}

#[tokio::test]
async fn a_run_without_a_body_and_a_wait_is_logged_after_a_minute() {
    let (log, (rig, _, worker)) = (Log::start(), World::start().await);
    let working = |world: Data<World>, steps: Steps| async move { world.act(&steps, "long", 90_000).await };
    worker.on("stuck", |_: Steps| std::future::pending::<()>()).on("working", working).start().await.unwrap();
    let ids = [begin(&rig, "stuck").await, begin(&rig, "working").await];
    rig.pass(Duration::from_secs(61)).await;
    log.has(1, &["outside any step or wait", &ids[0].to_string()]);
    log.has(0, &[&ids[1].to_string()]);
}

#[tokio::test]
async fn ten_steps_take_twelve_commits() {
    let (rig, _, worker) = World::start().await;
    let handler = |steps: Steps| async move {
        for number in 0..10 {
            steps.run(("step", number), |_| ok(())).await.unwrap();
        }
    };
    worker.on("job", handler).start().await.unwrap();
    rig.settle().await;
    let commits = || rig.backend.requests() - rig.backend.reads();
    let before = commits();
    assert!(rig.client.wait(rig.submit("job", &plain()).await, Duration::MAX).await.unwrap().is_success());
    assert_eq!(commits() - before, 12);
}

#[tokio::test]
async fn only_a_bug_parks_and_only_once_no_retry_follows() {
    let (rig, world, worker) = World::start().await;
    let handler = |task: TaskInfo, steps: Steps| async move {
        steps.run("charge", |_| ok(())).undo(undo).await?;
        match &*task.execution_kind {
            "panic" => panic!("no fee"),
            "chosen" => Err(HandlerError::transient("no fee")),
            _ => Ended::<u8>::Ok(Json("no fee".parse()?)),
        }
    };
    let worker = worker.on_bug(OnBug::Park).on("panic", handler).on("converted", handler).on("chosen", handler);
    let exempt = TaskDef::<(), u8>::new("exempt").task_options(|| TaskOptions::new().on_bug(OnBug::Fail));
    let typed = move |(): (), task: TaskInfo, steps: Steps| async move { handler(task, steps).await.map(|fee| fee.0) };
    worker.task(exempt, typed).start().await.unwrap();
    let mut narrow = retries(1);
    narrow.retry_policy.as_mut().unwrap().retryable_categories.push("network".to_owned());
    for (kind, policy, attempts) in [("panic", plain(), 1), ("converted", retries(1), 2), ("converted", narrow, 1)] {
        let id = rig.submit(kind, &policy).await;
        rig.pass(Duration::from_millis(200)).await;
        assert!(misuse(&rig, id).await.contains("failed outside a step"));
        assert_eq!((rig.attempts(id).await.len(), world.effects().len()), (attempts, 0));
    }
    for kind in ["chosen", "exempt"] {
        assert_eq!(rig.outcome(begin(&rig, kind).await).await.public_state, PublicState::Failed);
    }
}

#[tokio::test]
async fn each_option_comes_from_the_step_or_else_its_task_or_else_its_worker() {
    let (rig, world, worker) = World::start().await;
    let handler = |world: Data<World>, steps: Steps| async move {
        let hang = |step: leasehold_sdk::Step| {
            world.note(step.name());
            std::future::pending::<Result<(), HandlerError>>()
        };
        steps.run("own", hang).retries(0).await.unwrap_err();
        steps.run("task", hang).await
    };
    let worker = worker.step_defaults(StepDefaults::new().retries(5).timeout(Duration::from_millis(100)));
    let options = || TaskOptions::new().step_defaults(StepDefaults::new().retries(1));
    let typed = move |(): (), steps: Steps, world: Data<World>| handler(world, steps);
    worker.task(TaskDef::<()>::new("job").task_options(options), typed).start().await.unwrap();
    rig.outcome(begin(&rig, "job").await).await;
    assert_eq!(world.effects(), ["own", "task", "task"]);
}

#[tokio::test]
async fn a_receive_that_has_timed_out_may_drop_its_timeout() {
    let (rig, _, worker) = World::start().await;
    let old = |steps: Steps| async move {
        steps.receive_within::<u8>("answer", "answer", Duration::ZERO).await?;
        nap(&steps, "nap", 2).await
    };
    let worker = worker.on("option", old).on("number", old).start().await.unwrap();
    let (option, number) = (begin(&rig, "option").await, begin(&rig, "number").await);
    rig.until(worker.drain(Duration::ZERO)).await;
    let new = |steps: Steps| async move { steps.receive::<Option<u8>>("answer", "answer").await.map(Json) };
    let strict = |steps: Steps| async move { steps.receive::<u8>("answer", "answer").await.map(Json) };
    rig.worker().on("option", new).on("number", strict).start().await.unwrap();
    assert_eq!(rig.outcome(option).await.result.unwrap(), "null");
    rig.pass(Duration::from_millis(300)).await;
    assert!(misuse(&rig, number).await.contains("receive an Option"));
}

#[tokio::test]
async fn a_wait_until_a_past_time_is_due_at_once() {
    let (rig, _, worker) = World::start().await;
    let handler = |task: TaskInfo, steps: Steps| async move {
        let past = task.created_at.minus(3_600_000);
        // tidy: sleep because it is a step
        steps.sleep("sleep", past).await?;
        steps.wait("wait", Wait::until(past)).await.map(|resumed| Json(resumed.is_timed_out()))
    };
    worker.on("job", handler).start().await.unwrap();
    assert_eq!(rig.outcome(begin(&rig, "job").await).await.result.unwrap(), "true");
}

#[tokio::test]
async fn messages_that_no_close_takes_are_logged() {
    let (log, (rig, _, worker)) = (Log::start(), World::start().await);
    let handler = |steps: Steps| async move {
        nap(&steps, "collect", 1).await?;
        assert_eq!(steps.close::<bool>("flags", "flag").await?, [true]);
        let items: Vec<u8> = steps.close("items", "item").await?;
        nap(&steps, "flush", 1).await.map(|()| Json(items))
    };
    worker.on_bug(leasehold_sdk::OnBug::Fail).on("job", handler).start().await.unwrap();
    let id = begin(&rig, "job").await;
    for (topic, value) in [("item", 1), ("flag", 2), ("item", 3)] {
        rig.client.send(id, topic, &value).await.unwrap();
    }
    rig.client.send(id, "flag", &true).await.unwrap();
    assert_eq!(rig.outcome(id).await.result.unwrap(), "[1,3]");
    log.has(1, &["skipped message", "is not a bool"]);
    log.has(1, &["Steps::close", "topic=\"flag\" count=1"]);
    log.has(0, &["topic=\"item\""]);
}
