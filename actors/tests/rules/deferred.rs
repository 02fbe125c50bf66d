//! Timers, and commands in intents, when commits fail and nodes die.

use crate::fixture::{Fixture, START, settle};
use leasehold_backend::prelude::*;
use leasehold_contract::{Budgets, CreateBudget};
use leasehold_core::command::limits::ResetUsage;
use leasehold_core::command::{Defer, SetExecutionTag};
use leasehold_core::ids::{BudgetId, ExecutionId};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{Budget, LimitId};
use leasehold_core::record::{AT_ONCE, Record, RecordKey, RecordKind, Storable, StoredCommand, Timer};
use leasehold_memory::CommitFault;

const BUDGET: BudgetId = BudgetId::from_uuid(uuid::Uuid::nil());
const FLOWS: Partition = Partition::flow(0);

fn stored(command: &impl Storable) -> StoredCommand {
    StoredCommand::of(command).unwrap()
}

pub fn label(execution_id: ExecutionId, value: &str) -> StoredCommand {
    stored(&SetExecutionTag { execution_id, key: "test.label".into(), value: value.into() })
}

fn timer(seconds: u64, name: &str, command: &StoredCommand) -> Timer {
    Timer::new(START.plus(seconds * 1000), name.as_bytes(), command.clone())
}

/// Starts a node with a budget. Returns the budget's partition, and a command whose every repeat is counted.
async fn counting() -> (Fixture, Partition, StoredCommand) {
    let node = Fixture::new().await;
    node.engine.create_budget(CreateBudget::new(BUDGET)).await.unwrap();
    let home = LimitId::Budget(BUDGET).home(&node.options.partitions);
    (node, home, stored(&ResetUsage { home, id: BUDGET }))
}

impl Fixture {
    async fn defer(&self, defer: Defer) {
        self.engine.router().submit(defer).await.unwrap();
        settle().await;
    }

    async fn stored(&self, home: Partition, key: RecordKey) -> Record {
        self.store_view().load(home, &[key], &[]).await.unwrap().records.remove(0).unwrap()
    }

    async fn resets(&self, home: Partition) -> u64 {
        self.stored(home, LimitId::Budget(BUDGET).key()).await.named::<Budget>().unwrap().reset_count
    }

    pub async fn label_of(&self, id: ExecutionId) -> Option<String> {
        let record = self.stored(id.home(), RecordKey::Execution(id.uuid())).await;
        record.as_execution().unwrap().tags.get("test.label").cloned()
    }

    pub fn count_of(&self, home: Partition, kind: RecordKind) -> usize {
        self.store.keys(home).0.iter().filter(|key| matches!(key, RecordKey::Named(key) if key.kind == kind)).count()
    }
}

#[tokio::test]
async fn a_timer_fires_once_at_its_time_also_after_a_restart() {
    let (mut node, home, reset) = counting().await;
    node.defer(Defer::new(home).set(timer(2, "a", &reset)).set(timer(10, "b", &reset)).set(timer(30, "c", &reset)))
        .await;
    node.pass(1).await;
    assert_eq!(node.resets(home).await, 0);
    node.pass(1).await;
    assert_eq!(node.resets(home).await, 1);
    // The second is due while no node lives.
    node.crash().await;
    node.pass(7).await;
    assert_eq!(node.resets(home).await, 2);
    node.pass(1).await;
    assert_eq!(node.resets(home).await, 3);
    node.crash().await;
    node.pass(2).await;
    assert_eq!((node.resets(home).await, node.count_of(home, RecordKind::Timer)), (3, 0));
}

#[tokio::test]
async fn a_timer_takes_effect_once_whatever_becomes_of_its_commit() {
    let faults = [CommitFault::Busy, CommitFault::Lost, CommitFault::Permanent, CommitFault::DelayAfter(5000)];
    for (fault, crashes) in faults.into_iter().flat_map(|fault| [(fault, false), (fault, true)]) {
        let (mut node, home, reset) = counting().await;
        node.defer(Defer::new(home).set(timer(1, "a", &reset))).await;
        node.plan.next_commit(fault);
        node.pass(1).await;
        assert_eq!(node.plan.injected().len(), 1, "{fault:?}");
        if crashes {
            node.crash().await;
        }
        node.pass(7).await;
        assert_eq!((node.resets(home).await, node.count_of(home, RecordKind::Timer)), (1, 0), "{fault:?} {crashes}");
    }
}

#[tokio::test]
async fn more_timers_than_a_page_all_fire() {
    let (node, home, reset) = counting().await;
    node.defer((0..300).fold(Defer::new(home), |defer, name| defer.set(timer(1, &name.to_string(), &reset)))).await;
    node.pass(1).await;
    node.engine.limits_settled().await;
    assert_eq!(node.resets(home).await, 300);
}

#[tokio::test]
async fn a_timer_is_replaced_and_cancelled_by_its_key() {
    let (node, home, reset) = counting().await;
    let (first, other) = (timer(1, "a", &reset), timer(2, "b", &reset));
    node.defer(Defer::new(home).set(first.clone()).set(other.clone())).await;
    node.defer(Defer::new(home).cancel(first.at, b"a").set(timer(3, "a", &reset)).cancel(other.at, b"b")).await;
    node.pass(2).await;
    assert_eq!(node.resets(home).await, 0);
    node.pass(1).await;
    assert_eq!((node.resets(home).await, node.count_of(home, RecordKind::Timer)), (1, 0));
}

#[tokio::test]
async fn far_and_refused_timers_cause_no_further_reads() {
    let mut reads = Vec::new();
    for has_timers in [false, true] {
        let node = Fixture::new().await;
        if has_timers {
            let refused = label(node.id(), "a");
            node.defer(Defer::new(FLOWS).set(timer(1, "near", &refused)).set(timer(3600, "far", &refused))).await;
        }
        node.pass(1).await;
        let before = node.backend.reads();
        node.pass(20).await;
        reads.push(node.backend.reads() - before);
        assert_eq!(node.count_of(FLOWS, RecordKind::Timer), usize::from(has_timers));
    }
    assert_eq!(reads[0], reads[1]);
}

#[tokio::test]
async fn a_timer_that_fails_stays_and_holds_up_no_other() {
    let node = Fixture::new().await;
    let (poisoned, other) = (node.create().await, node.create().await);
    node.defer(Defer::new(FLOWS).set(timer(1, "a", &label(poisoned, "a"))).set(timer(2, "b", &label(other, "b"))))
        .await;
    node.plan.poison(poisoned);
    node.pass(4).await;
    assert_eq!((node.label_of(poisoned).await, node.label_of(other).await), (None, Some("b".into())));
    let failed: u64 = node.plan.injected().values().sum();
    assert!((1..=12).contains(&failed), "it is tried once a second: {failed}");
    node.plan.cure(poisoned);
    node.pass(2).await;
    assert_eq!((node.label_of(poisoned).await, node.count_of(FLOWS, RecordKind::Timer)), (Some("a".into()), 0));
}

#[tokio::test]
async fn a_timer_for_another_partition_becomes_an_intent() {
    let node = Fixture::new().await;
    let id = node.create().await;
    node.defer(Defer::new(Partition::SYSTEM).set(Timer::new(AT_ONCE, b"a", label(id, "a")))).await;
    node.engine.limits_settled().await;
    assert_eq!(node.label_of(id).await.as_deref(), Some("a"));
    assert_eq!([RecordKind::Timer, RecordKind::Intent].map(|kind| node.count_of(Partition::SYSTEM, kind)), [0, 0]);
}

#[tokio::test]
async fn commands_arrive_in_order_past_refusals_and_outlive_their_node() {
    for crashes in [false, true] {
        let mut node = Fixture::new().await;
        let (id, route) = (node.create().await, node.engine.router().routes().get(FLOWS));
        node.engine.router().routes().set(FLOWS, None);
        // Together the refused ones exceed the largest record.
        let large = label(id, &"a".repeat(200_000));
        let nowhere = label(ExecutionId::from_parts(9, id.uuid()), "nowhere");
        let commands = [vec![label(id, "first"), nowhere], vec![large; 6], vec![label(id, "last")]].concat();
        node.defer(commands.into_iter().fold(Defer::new(Partition::SYSTEM), Defer::send)).await;
        node.pass(2).await;
        assert_eq!((node.label_of(id).await, node.count_of(Partition::SYSTEM, RecordKind::Intent)), (None, 3));
        if crashes {
            node.crash().await;
        } else {
            node.engine.router().routes().set(FLOWS, route);
        }
        node.pass(2).await;
        let found = (node.label_of(id).await, node.count_of(Partition::SYSTEM, RecordKind::Intent));
        assert_eq!(found, (Some("last".into()), 0));
    }
}
