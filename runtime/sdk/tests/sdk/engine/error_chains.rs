//! `anyhow` and boxed errors. Added context must change nothing but the reason.

use crate::engine::durable::{ACT, List, PUSH, REJECTS, push};
use crate::engine::races::World;
use crate::engine::rig::{Rig, retries};
use crate::engine::steps::{begin, entries, misuse, ok};
use anyhow::{Context, anyhow, bail};
use leasehold_contract::{Budgets, CreateBudget, EntryKind};
use leasehold_core::ids::{BudgetId, ExecutionId};
use leasehold_core::state::PublicState::Failed;
use leasehold_sdk::codec::BoxError;
use leasehold_sdk::{
    AskError, Data, DurableActor, ErrorContext, HandlerError, Json, Me, OnBug, Spend, StepFailed, Steps, TaskInfo,
};
use std::error::Error;
use std::time::Duration;

fn charge() -> anyhow::Result<()> {
    Err(anyhow!("refused").context("charging"))
}

fn declined() -> HandlerError {
    HandlerError::permanent("declined").with_category("card")
}

/// Waits for an execution to fail, and returns the category and the reason of each attempt.
async fn failures(rig: &Rig, id: ExecutionId) -> Vec<String> {
    assert_eq!(rig.outcome(id).await.public_state, Failed);
    let attempts = rig.attempts(id).await.into_iter();
    attempts.map(|one| format!("[{}] {}", one.failure_category.unwrap(), one.failure_reason.unwrap())).collect()
}

#[tokio::test]
async fn foreign_errors_are_transient_and_keep_their_whole_chain() {
    let rig = Rig::start().await;
    rig.worker()
        .on("returned", || async { charge() })
        .on("converted", || async { Ok::<_, HandlerError>(charge()?) })
        .on("string", || async { Err::<(), _>("charging: refused".to_owned()) })
        .on("box", || async { charge().map_err(Box::<dyn Error>::from) })
        .on("sync-box", || async { charge().map_err(BoxError::from).map_err(HandlerError::from_boxed) })
        .start()
        .await
        .unwrap();

    for kind in ["returned", "converted", "string", "box", "sync-box"] {
        let id = rig.submit(kind, &retries(1)).await;
        assert_eq!(failures(&rig, id).await, ["[handler_error] charging: refused"; 2], "{kind}");
    }
}

#[test]
fn an_error_of_the_sdk_is_recovered_from_anyhow_and_from_a_box() {
    let bare = || -> anyhow::Result<()> { bail!(declined()) };
    assert_eq!(HandlerError::from(bare().unwrap_err()), declined());
    assert_eq!(HandlerError::from_boxed(declined().into()), declined());
    assert_eq!(HandlerError::from_boxed(bare().unwrap_err().into()), declined());

    let once = HandlerError::from(bare().context("a").context("b").unwrap_err());
    let twice = HandlerError::from(anyhow!(once).context("c"));
    assert_eq!(twice, HandlerError::permanent("c: b: a: declined").with_category("card"));
}

#[test]
fn the_outermost_handler_error_decides_even_as_a_context() {
    let converted = HandlerError::from(charge().context(declined()).context("order 7").unwrap_err());
    assert_eq!(converted, HandlerError::permanent("order 7: declined: charging: refused").with_category("card"));

    let overridden = anyhow!(declined()).context(HandlerError::transient("try again"));
    assert_eq!(HandlerError::from(overridden), HandlerError::transient("try again: declined"));

    let quoted = anyhow!("{}", declined());
    assert_eq!(HandlerError::from(quoted), HandlerError::transient("declined"));
}

#[tokio::test]
async fn a_failed_step_under_context_is_permanent_and_a_replay_runs_it_again() {
    async fn order(world: Data<World>, steps: Steps) -> anyhow::Result<()> {
        let paid = steps.run("pay", |_| {
            world.note("pay");
            let limited = HandlerError::transient("429").with_category("rate").with_retry_after(Duration::from_secs(9));
            std::future::ready(if world.effects().len() > 2 { Ok(()) } else { Err(limited).context("charging") })
        });
        let paid = paid.retries(1).await.context("order 7");
        // After a further step, only the error itself still names the failed one.
        steps.run("log", |_| ok(())).await?;
        paid.inspect_err(|error| assert_eq!(error.downcast_ref::<StepFailed>().unwrap().name, "pay"))
    }
    let (rig, world, worker) = World::start().await;
    worker.on("order", order).start().await.unwrap();

    let id = rig.submit("order", &retries(3)).await;
    let reason = r#"[rate] order 7: step "pay" failed: charging: 429"#;
    let tries = "(after 2 tries; the task's retries do not apply to steps)";
    assert_eq!(failures(&rig, id).await, [format!("{reason} {tries}")]);
    assert!(rig.clock_ms() >= 9000, "the step ignored retry_after");

    rig.client.replay(id, "fixed").force().await.unwrap();
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(world.effects(), ["pay"; 3]);
}

#[tokio::test]
async fn under_context_only_bugs_park() {
    async fn order(task: TaskInfo, steps: Steps) -> anyhow::Result<Json<u32>> {
        let kind = &*task.execution_kind;
        let shipped = steps.run("ship", |step| async move {
            assert!(kind != "panic" || step.retry_count() >= 2, "no address");
            anyhow::ensure!(kind != "step", "no courier");
            Ok(step.retry_count())
        });
        let tries = shipped.retries(1).await.context("order 7")?;
        match kind {
            "converted" => charge().context("order 7")?,
            "chosen" => Err(HandlerError::transient("down")).context("order 7")?,
            _ => {}
        }
        Ok(Json(tries))
    }
    let rig = Rig::start().await;
    let worker = ["panic", "step", "converted", "chosen"].iter().fold(rig.worker(), |all, kind| all.on(*kind, order));
    worker.on_bug(OnBug::Park).start().await.unwrap();

    assert_eq!(rig.outcome(begin(&rig, "panic").await).await.result.unwrap(), "2");
    for kind in ["step", "chosen"] {
        assert_eq!(rig.outcome(begin(&rig, kind).await).await.public_state, Failed, "{kind}");
    }
    assert!(misuse(&rig, begin(&rig, "converted").await).await.contains("order 7: charging: refused"));
}

#[tokio::test]
async fn a_rejection_under_context_passes_through_two_actors() {
    async fn add(me: &mut Me<List>, item: i32) -> anyhow::Result<usize> {
        push(me, item).context("adding")
    }
    async fn forward(_: &mut Me<List>, item: i32, steps: Steps) -> anyhow::Result<()> {
        steps.ask("ask", List::at("b"), PUSH, item).no_undo().await.context("forwarding").map(drop)
    }
    let rig = Rig::start().await;
    rig.worker().method(PUSH, add).method_with_steps(ACT, forward).start().await.unwrap();
    let list = rig.client.durable(List::at("a"));

    let asked = rig.until(list.ask(ACT, REJECTS).into_future()).await;
    let Err(AskError::Rejected { reason, category, .. }) = asked else { panic!("{asked:?}") };
    assert_eq!((&*category, &*reason), ("unwanted", r#"forwarding: step "ask" failed: adding: no"#));

    rig.until(list.ask(ACT, 1).into_future()).await.unwrap();
    assert_eq!(rig.client.durable(List::at("b")).state().await.unwrap().items, [1]);
}

#[tokio::test]
async fn a_busy_budget_under_context_delays_and_uses_no_retry() {
    const BUDGET: BudgetId = BudgetId::from_uuid(uuid::Uuid::nil());
    async fn prompt(world: Data<World>, spend: Spend, steps: Steps) -> anyhow::Result<()> {
        let body = |_| async {
            let reserved = spend.reserve(BUDGET, &[("tokens", 60)], Duration::from_secs(60)).await;
            let reserved = reserved.inspect_err(|_| world.note("busy")).context("reserving")?;
            world.timer(500).await;
            spend.settle(reserved, &[("tokens", 1)]).await?;
            anyhow::Ok(())
        };
        Ok(steps.run("prompt", body).retries(0).await?)
    }
    let (rig, world, worker) = World::start().await;
    let hard_limits = [("tokens".to_owned(), 100)].into();
    rig.engine.create_budget(CreateBudget { hard_limits, ..CreateBudget::new(BUDGET) }).await.unwrap();
    worker.on("prompt", prompt).start().await.unwrap();

    for id in [begin(&rig, "prompt").await, begin(&rig, "prompt").await] {
        assert!(rig.outcome(id).await.is_success());
        assert_eq!(entries(&rig, id, EntryKind::Error).await, []);
    }
    assert_eq!(world.effects()[0], "busy");
}
