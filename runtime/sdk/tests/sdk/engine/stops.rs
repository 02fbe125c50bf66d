//! A deploy, a crash or an outage does not change the outcome of a fleet's tasks.

use crate::engine::log::Log;
use crate::engine::races::World;
use crate::engine::rig::{Rig, limited, plain};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::state::PublicState;
use leasehold_memory::CommitFault;
use leasehold_sdk::Quota;
use leasehold_sdk::{Cancel, Context, Data, HandlerError, HandlerOutcome, Steps};
use std::future::pending;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test]
async fn by_default_a_new_kind_waits_for_a_new_worker() {
    let rig = Rig::start().await;
    let old = rig.worker().on("known", || async {}).start().await.unwrap();
    let id = rig.submit("new", &plain()).await;
    rig.pass(SECOND * 20).await;

    rig.until(old.drain(SECOND)).await;
    rig.worker().on("new", || async {}).start().await.unwrap();
    assert!(rig.outcome(id).await.is_success());
}

#[tokio::test]
async fn a_stop_returns_the_tasks_that_it_may_have_cut_short_and_reports_the_others() {
    let (rig, _, worker) = World::start().await;
    let worker = worker
        .on("obeys", |cancel: Cancel| async move { cancel.cancelled().await })
        .on("obeys its context", |context: Context| async move { context.token().cancelled().await })
        .on("fails", |world: Data<World>| async move {
            world.timer(1500).await;
            HandlerError::permanent("the pool is closed")
        })
        .on("ends in the grace", |_: Cancel, world: Data<World>| async move {
            world.timer(500).await;
            "old"
        })
        .on("has no token", |_: Context, steps: Steps, world: Data<World>| async move {
            Ok::<_, HandlerError>(world.act(&steps, "old", 1500).await?)
        });
    let worker = worker.start().await.unwrap();
    let mut next = rig.worker();
    let mut tasks = Vec::new();
    for (kind, finisher) in [
        ("obeys", "new"),
        ("obeys its context", "new"),
        ("fails", "new"),
        ("ends in the grace", "old"),
        ("has no token", "old"),
    ] {
        tasks.push((rig.submit(kind, &plain()).await, kind, finisher));
        next = next.on(kind, |_: Steps| async { "new" });
    }
    rig.settle().await;

    let report = rig.until(worker.drain(SECOND)).await;
    next.start().await.unwrap();
    for (id, kind, finisher) in tasks {
        assert_eq!(rig.outcome(id).await.result.unwrap_or_default(), finisher, "{kind}");
    }
    assert_eq!(report.given_back, 3);
}

#[tokio::test]
async fn a_step_that_obeys_a_stop_stores_no_half_result() {
    async fn export(steps: Steps, cancel: Cancel, world: Data<World>) -> Result<String, HandlerError> {
        let body = |_| async {
            let finished = cancel.run_until_cancelled(world.timer(5000)).await;
            Ok::<_, HandlerError>(finished.map_or("half", |()| "whole").to_owned())
        };
        Ok(steps.run("export", body).await?)
    }
    let (rig, world, worker) = World::start().await;
    let worker = worker.on("export", export).start().await.unwrap();
    let id = rig.submit("export", &plain()).await;
    rig.settle().await;

    rig.until(worker.drain(SECOND)).await;
    rig.worker().data(world).on("export", export).start().await.unwrap();
    assert_eq!(rig.outcome(id).await.result.unwrap(), "whole");
}

#[tokio::test]
async fn a_hung_handler_times_out_at_its_limit_and_is_dropped_after_the_longer_of_lease_and_grace() {
    for (grace, freed_at) in [(1, 32), (40, 42)] {
        let log = Log::start();
        let rig = Rig::start().await;
        let worker = rig.worker().slots(1).cancel_grace(SECOND * grace);
        worker.on("hangs", pending::<()>).on("healthy", || async {}).start().await.unwrap();
        let hung = rig.submit("hangs", &limited(2000)).await;
        assert_eq!(rig.outcome(hung).await.public_state, PublicState::Expired);
        assert!(rig.clock_ms() <= 2100, "{}", rig.clock_ms());

        let healthy = rig.submit("healthy", &plain()).await;
        assert!(rig.outcome(healthy).await.is_success());
        assert_eq!(rig.clock_ms() / 1000, freed_at);
        log.has(1, &["a handler was dropped", "hangs", &hung.to_string()]);
    }
}

#[tokio::test]
async fn a_task_with_a_timeout_survives_the_crash_of_its_node() {
    let rig = Rig::start().await;
    rig.worker().on("work", pending::<()>).start().await.unwrap();
    let id = rig.submit("work", &limited(5000)).await;
    rig.settle().await;
    rig.engine.crash().await;

    let rig = rig.restarted_after(SECOND * 10).await;
    rig.pass(SECOND * 70).await;
    rig.worker().on("work", || async {}).start().await.unwrap();
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Completed);
    assert_eq!(rig.attempts(id).await.len(), 2);
}

#[tokio::test]
async fn waiting_for_an_outage_does_not_use_up_the_timeout_of_a_workflow() {
    async fn order(steps: Steps, world: Data<World>) -> Result<(), HandlerError> {
        world.act(&steps, "charge", 2000).await?;
        world.act(&steps, "ship", 1000).await?;
        Ok(())
    }
    // The first outage is shorter than the lease, and the second is longer.
    for seconds in [15, 90] {
        let (rig, world, worker) = World::start().await;
        worker.on("order", order).start().await.unwrap();
        let id = rig.submit("order", &limited(10_000)).await;
        rig.pass(SECOND).await;

        rig.faults.next_commit(CommitFault::DelayBefore(seconds * 1000));
        assert_eq!(rig.outcome(id).await.public_state, PublicState::Completed, "after {seconds} s");
        assert_eq!(world.effects(), ["charge", "ship"]);
    }
}

#[tokio::test]
async fn a_timeout_that_is_shorter_than_every_claim_still_ends_its_task() {
    let rig = Rig::start().await;
    let id = rig.submit("hangs", &limited(100)).await;
    (0..1000).for_each(|_| rig.faults.next_commit(CommitFault::DelayBefore(300)));
    // This task starts again and again between the claims of the other.
    let traffic = |context: Context| async move { HandlerOutcome::Delay(context.now()) };
    rig.until(rig.submit("traffic", &plain())).await;
    rig.worker().on("hangs", pending::<()>).on("traffic", traffic).start().await.unwrap();
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Expired);
    assert!(rig.clock_ms() < 10_000, "{}", rig.clock_ms());
}

#[tokio::test]
async fn a_task_that_arrives_after_its_start_deadline_never_starts() {
    let (rig, world, worker) = World::start().await;
    worker.on("work", |world: Data<World>| async move { world.note("started") }).start().await.unwrap();
    rig.settle().await;

    rig.faults.next_commit(CommitFault::DelayAfter(1500));
    let id = rig.until(rig.client.submit("work", "").start_within(SECOND).send()).await.unwrap().execution_id;
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Expired);
    assert!(world.effects().is_empty());
}

#[tokio::test]
async fn a_cancelled_handler_keeps_its_quota_slot_until_it_returns() {
    let (rig, world, worker) = World::start().await;
    rig.client.put_quota(Quota::named("one").max_concurrent(1)).await.unwrap();
    let sync = |world: Data<World>| async move {
        world.note("(");
        world.timer(12_000).await;
        world.note(")");
    };
    worker.lease_ttl(SECOND * 3).cancel_grace(SECOND * 20).on("sync", sync).start().await.unwrap();
    let submit = async || rig.client.submit("sync", "").quota(QuotaPolicyId::named("one")).await.unwrap().execution_id;

    let first = submit().await;
    rig.pass(SECOND).await;
    rig.client.cancel(first, "restarted").await.unwrap();
    assert!(rig.outcome(submit().await).await.is_success());
    assert_eq!(world.effects().concat(), "()()");
    assert_eq!(rig.clock_ms() / 1000, 24);
}

#[tokio::test]
async fn a_handler_that_finishes_unaware_of_a_long_outage_does_not_run_again() {
    async fn work(context: Context, world: Data<World>) {
        context.internal_token().cancelled().await;
        world.note("done");
    }
    let (rig, world, worker) = World::start().await;
    worker.on("work", work).start().await.unwrap();
    let id = rig.submit("work", &plain()).await;
    rig.pass(SECOND).await;

    rig.faults.next_commit(CommitFault::DelayBefore(120_000));
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Completed);
    assert_eq!(world.effects(), ["done"]);
}
