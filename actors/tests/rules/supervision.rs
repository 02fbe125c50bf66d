//! Panics in the children and tasks of a node, and in the calls of its store.

use crate::deferred::label;
use crate::fixture::{Fixture, completion, settle, spawn};
use futures::{FutureExt, StreamExt};
use leasehold_actors::write::partition::PartitionMsg;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::prelude::*;
use leasehold_contract::{
    CreateExecution, CreateQuotaPolicy, DescribeSupervision, EngineResult, Events, Executions, Leases, ListFindings,
    Quotas, Retention, SetRetention, Stats, Subscribe, Supervised, Work,
};
use leasehold_core::command::Defer;
use leasehold_core::command::limits::{ApplyEffects, TakeSlots};
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_core::record::Timer;
use leasehold_core::record::limits::{AdmissionState, Effect, LimitId};
use leasehold_memory::{MemoryBackend, MemoryStore};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

const FLOWS: Partition = Partition::flow(0);
const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());
const TIMERS: &str = "partition/reconciler/timers";
const RECONCILERS: [&str; 3] = ["partition/reconciler/delivery", "partition/reconciler/limits", TIMERS];

/// Makes the windows so small that a few executions need scans.
fn small(options: &mut EngineOptions) {
    options.partitions.num_budget_partitions = 1;
    options.partitions.num_quota_partitions = 1;
    options.ready_window = 2;
    options.due_window = 2;
    options.cache_bytes = 0;
}

pub fn alive_tasks() -> usize {
    tokio::runtime::Handle::current().metrics().num_alive_tasks()
}

/// Drives work on one node, as callers do that repeat what fails.
pub struct Callers<'a> {
    pub node: &'a Fixture,
    pub errors: usize,
    /// The reads that panicked in the caller's own task.
    pub panics: usize,
}

impl<'a> Callers<'a> {
    pub fn of(node: &'a Fixture) -> Self {
        Self { node, errors: 0, panics: 0 }
    }

    /// Lets time pass until a call has ended in any way.
    async fn call<T>(&mut self, call: impl Future<Output = EngineResult<T>>) -> Option<T> {
        let mut call = pin!(AssertUnwindSafe(call).catch_unwind());
        for _ in 0..80 {
            tokio::select! {
                biased;
                ended = &mut call => {
                    self.panics += usize::from(ended.is_err());
                    return ended.ok()?.inspect_err(|_| self.errors += 1).ok();
                }
                () = settle() => self.node.clock.advance(500),
            }
        }
        panic!("a caller waits for ever");
    }

    async fn insist<T>(&mut self, call: impl AsyncFn() -> EngineResult<T>) {
        for _ in 0..60 {
            if self.call(call()).await.is_some() {
                return;
            }
            self.node.pass(1).await;
        }
        panic!("a call fails for a minute");
    }

    /// Creates plain, delayed and limited work, and a timer that labels the first.
    pub async fn submit(&mut self) -> ExecutionId {
        let node = self.node;
        let policy = CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(QUOTA) };
        self.insist(async || node.engine.create_quota_policy(policy.clone()).await).await;
        let ids = [(); 8].map(|()| node.id());
        let soon = node.engine.env().time.now().plus(1000);
        for (number, id) in ids.into_iter().enumerate() {
            let policy_json = (number > 5).then(|| format!(r#"{{"quota_policy_id":"{QUOTA}"}}"#).into());
            let args =
                CreateExecution { policy_json, delay_until: (number < 3).then_some(soon), ..node.create_args(id) };
            self.insist(async || node.engine.create_execution(args.clone()).await).await;
        }
        // Only the upkeep of the quota frees this slot, whose claim never comes.
        let home = LimitId::Quota(QUOTA).home(&node.options.partitions);
        let take =
            TakeSlots { home, id: QUOTA, asks: vec![(ids[7], AdmissionState::default())], ranks: None, key: None };
        self.insist(async || node.engine.router().submit(take.clone()).await).await;
        let doubt = ApplyEffects { home, effects: vec![Effect::Doubt(QUOTA, ids[7])] };
        self.insist(async || node.engine.router().submit(doubt.clone()).await).await;
        let timer = Defer::new(FLOWS).set(Timer::new(soon, b"label", label(ids[0], "fired")));
        self.insist(async || node.engine.router().submit(timer.clone()).await).await;
        ids[0]
    }

    /// Works until all that was acknowledged has ended.
    pub async fn drain(&mut self, labelled: ExecutionId) {
        let node = self.node;
        for _ in 0..120 {
            for task in self.call(node.engine.poll_tasks(node.poll(8, 0))).await.unwrap_or_default() {
                self.call(node.engine.complete_execution(completion(&task))).await;
            }
            node.pass(1).await;
            let stored = node.store_view().list_executions(FLOWS, None, 100).await.unwrap();
            assert_eq!(stored.len(), 8);
            if stored.iter().all(|one| one.vector().is_terminal()) && node.label_of(labelled).await.is_some() {
                return;
            }
        }
        panic!("acknowledged work does not end");
    }

    async fn submit_reload_and_drain(&mut self) {
        let labelled = self.submit().await;
        if let Some(handle) = self.node.engine.router().routes().get(FLOWS) {
            handle.send(PartitionMsg::Reload).unwrap();
        }
        self.drain(labelled).await;
    }
}

impl Fixture {
    pub async fn tree(&self) -> BTreeMap<String, Supervised> {
        let tree = self.engine.describe_supervision(DescribeSupervision::default()).await.unwrap();
        tree.items.into_iter().map(|row| (row.kind.clone(), row)).collect()
    }

    /// Lists the kinds whose last failure has this cause.
    pub async fn failed_by(&self, cause: &str) -> Vec<String> {
        let has_it = |row: &Supervised| row.last_failure.as_ref().is_some_and(|last| last.ends_with(cause));
        self.tree().await.into_values().filter(has_it).map(|row| row.kind).collect()
    }

    async fn repeating(&self) -> Vec<String> {
        let found = self.engine.list_findings(ListFindings::default()).await.unwrap().items.into_iter();
        found.filter(|one| one.code == "restarts_repeat").filter_map(|one| one.subject).collect()
    }
}

#[tokio::test]
async fn whichever_call_of_the_store_panics_all_work_ends_and_the_failure_is_shown() {
    let mut kinds = BTreeSet::new();
    for store in [MemoryStore::new, || MemoryStore::new().with_joint_reads().with_outside_writers()] {
        for calls in 0.. {
            let node = Fixture::over(store(), small).await;
            node.plan.panic_after(calls);
            let mut callers = Callers::of(&node);
            callers.submit_reload_and_drain().await;
            // This wakes the duty of retention.
            let retention = SetRetention { max_age_ms: Some(3_600_000), ..SetRetention::default() };
            callers.insist(async || node.engine.set_retention(retention.clone()).await).await;
            node.pass(5).await;
            let failed = node.failed_by("an injected panic").await;
            let has_panicked = node.plan.injected().contains_key("store_panic");
            assert_eq!(has_panicked, callers.panics > 0 || !failed.is_empty(), "call {calls}");
            kinds.extend(failed);
            node.engine.shutdown().await;
            if !has_panicked {
                break;
            }
        }
    }
    let scanners = ["partition/scanner/recovery", "partition/scanner/scan", "task/read"];
    let others = ["committer", "heartbeat", "inbox/intake", "duty/retention", RECONCILERS[1], TIMERS];
    assert!(scanners.iter().chain(&others).all(|kind| kinds.contains(*kind)), "{kinds:?}");
}

#[tokio::test]
async fn a_panic_in_any_kind_of_child_or_task_costs_no_work() {
    let tree = Fixture::new().await.tree().await;
    let duties = tree.keys().filter(|kind| kind.starts_with("duty/") && *kind != "duty/cluster");
    let scanners = tree.keys().filter(|kind| kind.starts_with("partition/scanner/"));
    let others = ["partition/worker/admission", "committer", "heartbeat", "inbox/intake"];
    for kind in duties.chain(scanners).map(String::as_str).chain(RECONCILERS).chain(others) {
        let mut node = Fixture::over(MemoryStore::new().with_outside_writers(), small).await;
        node.engine.shutdown().await;
        let store = Arc::new(MemoryBackend::new(node.store.clone(), node.clock.clone()));
        let env = Env::new(store, node.clock.clone(), node.entropy.clone(), node.options.clone());
        env.plant_panics(kind, 3);
        // A panic before the takeover delays the start by the pause of its restart.
        let starting = tokio::spawn(EngineHandle::start(env));
        settle().await;
        while !starting.is_finished() {
            node.clock.advance(10);
            settle().await;
        }
        node.engine = starting.await.unwrap().unwrap();
        let mut callers = Callers::of(&node);
        callers.submit_reload_and_drain().await;
        let tree = node.tree().await;
        assert_eq!(tree[kind].restarts, 3, "{kind}");
        assert!(node.repeating().await.contains(&kind.to_owned()), "{kind}");
        if kind.starts_with("duty/") || RECONCILERS.contains(&kind) {
            assert_eq!((callers.errors, node.failed_by("a planted panic").await), (0, vec![kind.to_owned()]));
            assert!(tree[kind].running > 0, "{kind}");
        }
        node.engine.shutdown().await;
    }
}

#[tokio::test]
async fn a_reconciler_restarts_alone_with_a_backoff_and_past_the_bound_its_partition_restarts() {
    let node = Fixture::with(small).await;
    let id = node.create().await;
    let epoch = node.store.epoch(FLOWS);
    node.engine.env().plant_panics(TIMERS, 11);
    let timer = Timer::new(node.engine.env().time.now(), b"label", label(id, "fired"));
    node.engine.router().submit(Defer::new(FLOWS).set(timer)).await.unwrap();
    for (restarts, pause_ms) in (2..).zip([10, 20, 40, 80, 160, 320, 640, 1280, 2560]) {
        settle().await;
        node.clock.advance(pause_ms - 1);
        node.create().await;
        assert_eq!((node.tree().await[TIMERS].restarts, node.store.epoch(FLOWS)), (restarts, epoch));
        node.clock.advance(1);
    }
    settle().await;
    assert!(node.store.epoch(FLOWS) > epoch);
    assert_eq!(node.label_of(id).await.as_deref(), Some("fired"));
    let cause = format!("{FLOWS}: too many failures of {TIMERS}: a planted panic");
    assert_eq!(node.failed_by(&cause).await, ["partition"]);
    assert_eq!(node.repeating().await, [TIMERS]);
    node.pass(601).await;
    assert_eq!((node.repeating().await, node.tree().await[TIMERS].restarts), (vec![], 11));
}

#[tokio::test]
async fn plain_work_needs_no_child_and_its_attempts_show_beneath_the_partition() {
    let node = Fixture::new().await;
    node.create().await;
    node.claim().await;
    settle().await;
    assert_eq!(node.tree().await["partition/worker/attempt"].running, 1);
    node.pass(10).await;
    let tree = node.tree().await;
    assert_eq!(RECONCILERS.map(|kind| tree[kind].running), [0; 3]);
    assert_eq!(tree["partition/worker/attempt"].running, 0);
    assert_eq!(node.failed_by("a lease of worker (worker-1) expired").await, ["partition/worker/attempt"]);
}

#[tokio::test]
async fn a_scan_ends_with_its_partition_and_its_call_keeps_the_connection() {
    let node = Fixture::with(|options| {
        small(options);
        options.heartbeat_every = Duration::from_secs(10);
    })
    .await;
    node.pass(1).await;
    let partition = node.engine.router().routes().get(FLOWS).unwrap();
    node.backend.wire().stall(Duration::from_millis(10));
    partition.send(PartitionMsg::Reload).unwrap();
    settle().await;
    let running = async || node.tree().await["partition/scanner/recovery"].running;
    assert_eq!(running().await, 1);
    partition.send(PartitionMsg::Panic).unwrap();
    settle().await;
    assert_eq!(running().await, 0);
    node.clock.advance(10);
    settle().await;
    let pings = futures::future::try_join_all((0..leasehold_memory::READERS).map(|_| node.backend.ping()));
    leasehold_backend::urgency::marked(true, pings).await.unwrap();
    assert_eq!(node.backend.wire().traffic().logins, 0);
}

#[tokio::test]
async fn a_subscription_whose_read_panics_ends_with_an_error() {
    let node = Fixture::with(small).await;
    node.create().await;
    node.claim().await;
    settle().await;
    let feed = node.engine.subscribe_events(Subscribe::after(leasehold_contract::EventCursor::START)).await.unwrap();
    node.plan.panic_after(0);
    let last = spawn(feed.collect::<Vec<_>>()).await.unwrap().pop().unwrap();
    assert_eq!(last.unwrap_err().code(), "stream_disconnected");
}

#[tokio::test]
async fn no_task_outlasts_a_shutdown_or_a_crash() {
    for crashes in [false, true] {
        let node = Fixture::over(MemoryStore::new().with_outside_writers(), small).await;
        Callers::of(&node).submit_reload_and_drain().await;
        // This recovery would try again for ever.
        node.no_reads();
        node.engine.router().routes().get(FLOWS).unwrap().send(PartitionMsg::Reload).unwrap();
        settle().await;
        if crashes {
            node.engine.crash().await;
        } else {
            node.engine.shutdown().await;
        }
        settle().await;
        assert_eq!(alive_tasks(), 0, "{:?}", node.tree().await);
    }
}
