//! An act of its own: executions drain through a concurrency limit and two budgets while workers and nodes die.
//!
//! One budget counts each execution once. The other is small, resets, and suspends those that breach it.

use super::cluster::Door;
use super::kept;
use super::world::{PARTITION_CONFIG, PARTITIONS, START, World, settle};
use crate::checker::{self, limits::all};
use crate::harness::act::completion;
use leasehold_actors::EngineHandle;
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_contract::{
    Budgets, ClaimedExecution, CreateBudget, CreateExecution, CreateQuotaPolicy, EngineResult, Executions, Leases,
    PollTasks, Quotas, ReportUsage, ReserveBudget, StopWork,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{BudgetId, LaneId, QuotaPolicyId, WorkerId, WorkerInstanceId};
use leasehold_core::partition::PartitionFamily;
use leasehold_core::record::limits::{Amounts, Budget, Intent, Quota};
use leasehold_core::state::PublicState;
use leasehold_generators::{Dice, Reply, arguments};
use std::time::Duration;
use tokio::task::JoinHandle;
use uuid::Uuid;

const CAP: usize = 10;
const METER: BudgetId = BudgetId::from_uuid(Uuid::from_u128(1));
const BRAKE: BudgetId = BudgetId::from_uuid(Uuid::from_u128(2));
const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(3));

fn units(count: u64) -> Amounts {
    [("units".to_owned(), count)].into()
}

async fn fill(engine: &EngineHandle, dice: &Dice, count: u64) -> EngineResult<()> {
    engine.create_budget(CreateBudget::new(METER)).await?;
    let (hard_limits, stop_work) = (units(count.min(200) | 1), StopWork::Suspend);
    engine
        .create_budget(CreateBudget { hard_limits, stop_work, reset_interval_ms: 3000, ..CreateBudget::new(BRAKE) })
        .await?;
    engine
        .create_quota_policy(CreateQuotaPolicy { max_concurrent: CAP as u64, ..CreateQuotaPolicy::new(QUOTA) })
        .await?;
    let policy = serde_json::json!({"budget_ids": [METER, BRAKE], "quota_policy_id": QUOTA}).to_string();
    for _ in 0..count {
        let args = CreateExecution {
            lane_id: LaneId::new("limited"),
            idempotency_key: None,
            policy_json: Some(policy.clone().into()),
            delay_until: None,
            execution_deadline_at: None,
            ..arguments::create(dice, START, &PARTITION_CONFIG)
        };
        engine.create_execution(args).await?;
    }
    Ok(())
}

/// Runs a task. After any error the worker drops it, and its lease lapses.
async fn work(engine: EngineHandle, held: ClaimedExecution, dies: bool) -> EngineResult<()> {
    if dies {
        // The reservation would outlast the act, so it must end with the lease.
        let mut reserve = ReserveBudget::new(METER, held.lease_id.to_string(), units(1));
        (reserve.execution_id, reserve.lease_epoch) = (Some(held.execution_id), Some(held.lease_epoch));
        return engine.reserve_budget(ReserveBudget { ttl_ms: Some(86_400_000), ..reserve }).await.map(drop);
    }
    let report = |budget, count| ReportUsage::new(budget, held.execution_id, held.lease_epoch, units(count));
    engine.report_usage(ReportUsage { dedup_key: Some(held.execution_id.to_string()), ..report(METER, 1) }).await?;
    engine.report_usage(report(BRAKE, 2)).await?;
    engine.complete_execution(completion(&held)).await.map(drop)
}

/// Polls once. A poll that fails has no tasks.
pub(super) async fn poll(door: Door) -> Vec<ClaimedExecution> {
    let poll = PollTasks {
        lanes: vec![LaneId::new("limited")],
        worker_id: WorkerId::new("worker"),
        worker_instance_id: WorkerInstanceId::new("worker-1"),
        capabilities: CapabilitySet::EMPTY,
        credits: 8,
        prefetch: 0,
        lease_ttl_ms: 1500,
        max_wait: Duration::from_secs(2),
        request_id: None,
    };
    match door.call(poll.into()).await {
        Some(Ok(Reply::PollTasks(tasks))) => tasks.into_iter().map(|task| task.claimed).collect(),
        _ => Vec::new(),
    }
}

async fn leases(store: &dyn Backend) -> usize {
    let mut count = 0;
    for partition in PARTITION_CONFIG.flows() {
        let active = store.scan_active(partition, None, PAGE_MAX).await.expect("nothing goes wrong here");
        count += active.iter().filter(|execution| execution.is_taken()).count();
    }
    count
}

/// Ends the faults, and lets the time of two audits of slots pass.
pub(super) async fn let_audits_run(world: &mut World) {
    world.calm().await;
    world.advance(25_000).await;
}

/// Plays the act with so many executions, and returns the violations.
pub(super) async fn play(mut world: World, seed: u64, count: u64) -> Vec<String> {
    let dice = Dice::new(seed ^ 0x11a1);
    world.calm().await;
    fill(&world.engine().expect("a calm world has a node"), &dice, count).await.expect("nothing goes wrong here");
    world.disturb(seed);
    let (store, mut polls) = (world.inspector(), Vec::<JoinHandle<Vec<ClaimedExecution>>>::new());
    let (mut found, mut most, mut left) = (Vec::new(), 0, count as usize);
    for step in 1..=1000 + 4 * count {
        if step == 2 * count {
            world.calm().await;
        }
        if step < 2 * count && dice.one_in(count.min(300)) {
            world.kill().await;
            let mut broken = checker::limits::check(&store, PARTITION_CONFIG).await;
            if !broken.is_empty() && broken.iter().all(|rule| rule.starts_with(checker::limits::AWAITS_AUDIT)) {
                polls.drain(..).for_each(|poll| poll.abort());
                let_audits_run(&mut world).await;
                broken = checker::limits::check(&store, PARTITION_CONFIG).await;
                world.disturb(seed);
            }
            found.extend(broken);
        }
        if world.engine().is_none() {
            polls.drain(..).for_each(|poll| poll.abort());
            world.advance(world.outage_ms().min(15_000)).await;
            world.revive().await;
        }
        let Some(door) = world.door() else { continue };
        for ended in polls.extract_if(.., |poll| poll.is_finished()).collect::<Vec<_>>() {
            for held in ended.await.expect("a poll does not panic") {
                tokio::spawn(work(door.engine.clone(), held, dice.one_in(25)));
            }
        }
        polls.resize_with(12, || tokio::spawn(poll(door.clone())));
        settle().await;
        most = most.max(leases(&store).await);
        world.advance(200).await;
        most = most.max(leases(&store).await);
        if step % (1 + count / 20) == 0 {
            let executions = kept::executions(&store, PARTITIONS).await;
            left = executions.values().filter(|found| found.vector().public_state() != PublicState::Completed).count();
            if left == 0 {
                break;
            }
        }
    }
    let_audits_run(&mut world).await;
    let quota = all::<Quota>(&store, PARTITION_CONFIG, PartitionFamily::Quota).await.remove(0);
    let budgets = all::<Budget>(&store, PARTITION_CONFIG, PartitionFamily::Budget).await;
    let meter = budgets.iter().find(|budget| budget.id == METER).expect("it was created");
    let intents = all::<Intent>(&store, PARTITION_CONFIG, PartitionFamily::Flow).await.len();
    let leaked = quota.active + quota.head.waiting > 0 || intents > 0 || !meter.reserved.is_empty();
    if most > CAP || left > 0 || leaked || meter.usage != units(count) {
        found.push(format!(
            "limits: {most} leases at once, {left} unfinished, {intents} intents, {quota:?} {budgets:?}"
        ));
    }
    found.extend(checker::limits::check(&store, PARTITION_CONFIG).await);
    found.extend(checker::check_store(&store, PARTITIONS).await.violations.iter().map(ToString::to_string));
    found.extend(world.found());
    world.end().await;
    found
}

/// Runs this act alone for one seed.
pub fn run(seed: u64, count: u64) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime
        .expect("a runtime on the current thread")
        .block_on(async { play(World::new(seed).await, seed, count).await })
}
