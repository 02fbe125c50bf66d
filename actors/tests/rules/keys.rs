//! Limits by key, and creates that replace or debounce, on a whole node.

use crate::fixture::{Fixture, completion, settle, spawn};
use leasehold_backend::prelude::*;
use leasehold_backend::{Batch, Expected, Part};
use leasehold_contract::{
    CreateExecution, CreateQuotaPolicy, DeleteQuotaPolicy, Executions, ExplainExecution, Leases, ListQuotaKeys,
    ListQuotaPolicies, Looking, Quotas, ReadLaneDemand, ReadQuotaKey, Reads, ReconcileQuotaCounters, ResumeQuotaPolicy,
    SearchExecutions, SetQuotaKey, Stats, StopQuotaPolicy, Task, UpdateQuotaPolicy, Work,
};
use leasehold_core::command::limits::{ApplyEffects, DeleteLimit, TakeKeySlots, TakeSlots};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{AdmissionState, Effect, LimitId, Quota, QuotaKey};
use leasehold_core::record::{Extensions, Kinded, RecordKey, RecordKind};
use leasehold_core::state::PublicState;
use leasehold_memory::inbox;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());

pub(crate) async fn limited(max_concurrent: u64) -> Fixture {
    let node = Fixture::with(|options| {
        (options.partitions.num_flow_partitions, options.partitions.num_quota_partitions) = (3, 1);
    })
    .await;
    node.engine
        .create_quota_policy(CreateQuotaPolicy { max_concurrent, ..CreateQuotaPolicy::new(QUOTA) })
        .await
        .unwrap();
    node
}

/// Creates so many executions of a key, over all partitions. Their payload is the key.
pub(crate) async fn submit(node: &Fixture, key: &str, count: u16) -> Vec<ExecutionId> {
    let policy = json!({"quota_policy_id": QUOTA, "quota_key": key}).to_string();
    let ids: Vec<_> = (0..count).map(|number| ExecutionId::from_parts(number % 3, node.entropy.uuid())).collect();
    for id in &ids {
        let policy_json = Some(policy.clone().into());
        let args = CreateExecution { policy_json, input_payload: key.to_owned().into(), ..node.create_args(*id) };
        node.engine.create_execution(args).await.unwrap();
    }
    node.clock.advance(1);
    ids
}

pub(crate) async fn rest(node: &Fixture) {
    settle().await;
    node.engine.limits_settled().await;
}

/// Claims all that can be claimed while no time passes.
pub(crate) async fn drain(node: &Fixture) -> Vec<Task> {
    let (mut tasks, mut empty) = (Vec::new(), 0);
    while empty < 4 {
        rest(node).await;
        let more = node.engine.poll_tasks(node.poll(64, 0)).await.unwrap();
        empty = if more.is_empty() { empty + 1 } else { 0 };
        tasks.extend(more);
    }
    tasks
}

pub(crate) fn by_key(tasks: &[Task]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for task in tasks {
        *counts.entry(str::from_utf8(&task.payload).unwrap()).or_default() += 1;
    }
    counts
}

pub(crate) async fn finish(node: &Fixture, tasks: &[Task]) {
    for task in tasks {
        node.engine.complete_execution(completion(task)).await.unwrap();
    }
}

pub(crate) fn home(node: &Fixture) -> Partition {
    LimitId::Quota(QUOTA).home(&node.engine.env().options.partitions)
}

/// Counts the stored quotas, slots, waiters and alarms.
pub(crate) fn records(node: &Fixture) -> usize {
    let kinds = [
        RecordKind::Quota,
        RecordKind::QuotaSlots,
        RecordKind::PooledSlots,
        RecordKind::LimitWaiter,
        RecordKind::LimitAlarm,
    ];
    let (keys, _) = node.store.keys(home(node));
    keys.iter().filter(|key| matches!(key, RecordKey::Named(key) if kinds.contains(&key.kind))).count()
}

pub(crate) async fn raise(node: &Fixture, key: &str, cap: u64) {
    let mut args = SetQuotaKey::new(QUOTA, key);
    args.max_concurrent = Some(cap);
    node.engine.set_quota_key(args).await.unwrap();
}

#[tokio::test]
async fn no_key_exceeds_its_terms_a_flood_delays_no_other_and_idle_keys_leave_no_record() {
    let mut node = limited(2).await;
    raise(&node, "flood", 25).await;
    for (key, count) in [("flood", 100), ("a", 5), ("b", 1)] {
        submit(&node, key, count).await;
    }
    let mut rounds = Vec::new();
    for round in 0..4 {
        let tasks = drain(&node).await;
        rounds.push(["flood", "a", "b"].map(|key| by_key(&tasks).get(key).copied().unwrap_or(0)));
        finish(&node, &tasks).await;
        if round == 1 {
            node.crash().await;
            node.pass(1).await;
        }
    }
    assert_eq!(rounds, [[25, 2, 1], [25, 2, 0], [25, 1, 0], [25, 0, 0]]);
    node.pass(11).await;
    rest(&node).await;
    assert_eq!(records(&node), 2, "only the policy and the key with its own terms stay");
}

#[tokio::test]
async fn keys_below_their_limit_cost_no_read_and_no_row_of_their_own_after_a_restart() {
    let mut node = limited(1).await;
    raise(&node, "early", 2).await;
    node.crash().await;
    let mut costs = Vec::new();
    for round in 0..2 {
        for number in 0..64 {
            submit(&node, &format!("{round} {number}"), 1).await;
        }
        node.store.keep_commits();
        let (before, tasks) = (node.backend.records_read(), drain(&node).await);
        let ends = tasks.iter().map(|task| node.engine.complete_execution(completion(task)));
        assert_eq!(futures::future::try_join_all(ends).await.unwrap().len(), 64);
        rest(&node).await;
        let parts = node.store.take_commits().into_iter().filter(|part| part.expected.partition == home(&node));
        costs.push((node.backend.records_read() - before, parts.map(|part| part.changes.rows()).sum::<usize>()));
    }
    assert_eq!(costs[1], (0, 4), "the policy and one page are written twice");
    raise(&node, "late", 3).await;
    for key in ["early", "late"] {
        submit(&node, key, 4).await;
    }
    assert_eq!(by_key(&drain(&node).await), [("early", 2), ("late", 3)].into());
}

#[tokio::test]
async fn a_returned_slot_costs_no_commit_for_the_deletion_of_its_intent() {
    let node = limited(1).await;
    for key in ["a", "b", "c"] {
        submit(&node, key, 1).await;
    }
    node.store.keep_commits();
    for _ in 0..3 {
        finish(&node, &[node.claim().await]).await;
        rest(&node).await;
    }
    let parts = node.store.take_commits().into_iter().filter(|part| part.expected.partition == Partition::flow(0));
    assert_eq!((parts.count(), node.count_of(Partition::flow(0), RecordKind::Intent)), (6, 1));
    node.pass(6).await;
    assert_eq!(node.count_of(Partition::flow(0), RecordKind::Intent), 0);
}

async fn active(node: &Fixture, key: &str) -> u64 {
    rest(node).await;
    node.engine.read_quota_key(ReadQuotaKey::new(QUOTA, key)).await.unwrap().active
}

#[tokio::test]
async fn a_pooled_slot_whose_claim_never_came_returns() {
    for crashes in [true, false] {
        let mut node = limited(1).await;
        let (execution_id, home) = (submit(&node, "a", 1).await[0], home(&node));
        let key = QuotaKey { policy_id: QUOTA, name: "a".into() };
        let (id, asks) = (key.id(), vec![(execution_id, AdmissionState::default())]);
        let takes = vec![TakeSlots { home, id, asks, ranks: None, key: Some(key) }];
        node.engine.router().submit(TakeKeySlots { home, takes }).await.unwrap();
        assert_eq!(active(&node, "a").await, 1);
        if crashes {
            node.crash().await;
            node.pass(1).await;
        } else {
            let effects = vec![Effect::Doubt(id, execution_id)];
            node.engine.router().submit(ApplyEffects { home, effects }).await.unwrap();
        }
        assert_eq!(active(&node, "a").await, 0);
        node.pass(11).await;
        assert_eq!(records(&node), 1);
    }
}

#[tokio::test]
async fn lists_search_demand_and_explain_know_the_keys_without_a_record() {
    let node = limited(1).await;
    raise(&node, "own", 2).await;
    let first = submit(&node, "a", 1).await[0];
    for key in ["b", "c", "own"] {
        submit(&node, key, 1).await;
    }
    drain(&node).await;
    let (mut args, mut listed) = (ListQuotaKeys::new(QUOTA), Vec::new());
    args.limit = Some(3);
    for length in [3, 1] {
        let page = node.engine.list_quota_keys(args.clone()).await.unwrap();
        assert_eq!((page.items.len(), page.next.is_some()), (length, length == 3));
        listed.extend(page.items.iter().map(|key| format!("{} {}/{}", key.key, key.active, key.max_concurrent)));
        args.cursor = page.next;
    }
    listed.sort();
    assert_eq!(listed, ["a 1/1", "b 1/1", "c 1/1", "own 1/2"]);
    let search = serde_json::from_value::<SearchExecutions>(json!({"slot_of": QUOTA})).unwrap();
    assert_eq!(node.engine.search_executions(search).await.unwrap().items.len(), 4);
    let second = submit(&node, "a", 1).await[0];
    let demand = serde_json::from_value::<ReadLaneDemand>(json!({"lane_id": "lane"})).unwrap();
    assert_eq!(node.engine.read_lane_demand(demand).await.unwrap().blocked, 1);
    node.engine.cancel_execution(crate::fixture::cancellation(first)).await.unwrap();
    let blockers = node.engine.explain_execution(ExplainExecution::new(second)).await.unwrap().blockers;
    assert!(blockers.iter().any(|blocker| blocker.detail.ends_with("lost their lease: 1")), "{blockers:?}");
}

#[tokio::test]
async fn a_recount_finds_and_lists_a_page_that_its_policy_has_lost() {
    let mut node = limited(1).await;
    submit(&node, "a", 1).await;
    node.engine
        .poll_tasks(leasehold_contract::PollTasks { lease_ttl_ms: 600_000, ..node.poll(1, 1000) })
        .await
        .unwrap();
    let (store, partition, key) = (node.store_view(), home(&node), LimitId::Quota(QUOTA).key());
    let old = store.load(partition, std::slice::from_ref(&key), &[]).await.unwrap().records.remove(0);
    let mut policy = Quota::clone(old.as_ref().and_then(Quota::within).unwrap());
    policy.extensions = Extensions::default();
    let owner = store.nodes().await.unwrap()[0].node;
    let taken = store.take_partitions(owner, 1, &[partition], 0).await.unwrap()[0];
    let changes = vec![Change { key, old, new: Some(Arc::new(policy).into_record()) }];
    let expected = Expected { partition, epoch: taken.epoch, nonce: 1, seq: 0 };
    let part =
        Part { expected, time: taken.time, first_event: 1, changes: ChangeSet { changes, ..ChangeSet::default() } };
    store.commit(&Batch { node: owner, seq: 0, parts: vec![part] }).await.unwrap();
    node.crash().await;
    node.pass(1).await;
    for (dry_run, wrong, slots) in [(true, 1, 0), (false, 1, 1), (true, 0, 1)] {
        let args = ReconcileQuotaCounters { cursor: None, limit: None, dry_run };
        let counts = node.engine.reconcile_quota_counters(args).await.unwrap();
        assert_eq!((counts.wrong, active(&node, "a").await), (wrong, slots));
    }
}

#[tokio::test]
async fn a_change_of_the_policy_or_the_key_reaches_waiters_at_once() {
    let node = limited(1).await;
    node.engine.stop_quota_policy(StopQuotaPolicy::new(QUOTA)).await.unwrap();
    submit(&node, "a", 9).await;
    assert_eq!(drain(&node).await.len(), 0);
    let status = node.engine.read_quota_key(ReadQuotaKey::new(QUOTA, "a")).await.unwrap();
    assert_eq!((status.stopped, status.waiting), (true, 9));
    node.engine.resume_quota_policy(ResumeQuotaPolicy::new(QUOTA)).await.unwrap();
    assert_eq!(drain(&node).await.len(), 1);
    let update = UpdateQuotaPolicy { max_concurrent: Some(3), ..UpdateQuotaPolicy::new(QUOTA) };
    node.engine.update_quota_policy(update).await.unwrap();
    assert_eq!(drain(&node).await.len(), 2);
    raise(&node, "a", 6).await;
    raise(&node, "idle", 6).await;
    assert_eq!(drain(&node).await.len(), 3);
    node.engine.delete_quota_policy(DeleteQuotaPolicy { quota_policy_id: QUOTA }).await.unwrap();
    assert_eq!(drain(&node).await.len(), 3);
    node.engine.create_quota_policy(CreateQuotaPolicy::new(QUOTA)).await.unwrap();
    let keys = node.engine.list_quota_keys(ListQuotaKeys::new(QUOTA)).await.unwrap().items;
    assert_eq!(keys.iter().map(|key| (&*key.key, key.own.len())).collect::<Vec<_>>(), [("a", 0)]);
}

#[tokio::test]
async fn explain_search_and_demand_know_the_key() {
    let node = limited(1).await;
    let ids = submit(&node, "-a b", 3).await;
    let demand = serde_json::from_value::<ReadLaneDemand>(json!({"lane_id": "lane"})).unwrap();
    assert_eq!(node.engine.read_lane_demand(demand).await.unwrap().blocked, 2);
    let running = drain(&node).await[0].claimed.execution_id;
    let waiter = ids.into_iter().find(|id| *id != running).unwrap();
    let explained = node.engine.explain_execution(ExplainExecution::new(waiter)).await.unwrap();
    let (blocker, subject) = (&explained.blockers[0], format!(r#"key "-a b" of quota {QUOTA}"#));
    assert!(blocker.detail.starts_with(&format!("{subject} has 1 of 1 slots taken")), "{blocker:?}");
    let command = blocker.command.as_deref().unwrap();
    assert!(command.starts_with(&format!("leasehold quota key set {QUOTA} ")) && command.ends_with(" -- '-a b'"));
    assert_eq!(explained.limits.iter().map(ToString::to_string).collect::<Vec<_>>(), [subject]);
    for (field, count) in [("quota", 3), ("slot_of", 1)] {
        let search = serde_json::from_value::<SearchExecutions>(json!({field: QUOTA})).unwrap();
        assert_eq!(node.engine.search_executions(search).await.unwrap().items.len(), count);
    }
}

#[tokio::test]
async fn lists_of_policies_jump_over_keys_and_a_recount_removes_those_of_a_deleted_policy() {
    let (node, last) = (limited(1).await, QuotaPolicyId::from_uuid(uuid::Uuid::max()));
    node.engine.create_quota_policy(CreateQuotaPolicy::new(last)).await.unwrap();
    for number in 0..5 {
        raise(&node, &number.to_string(), 2).await;
    }
    let page = node.engine.list_quota_policies(ListQuotaPolicies { cursor: None, limit: Some(2) }).await.unwrap();
    assert_eq!(page.items.iter().map(|item| item.quota_policy_id).collect::<Vec<_>>(), [QUOTA, last]);
    // The node that deletes the policy dies before it has visited the keys.
    node.engine.router().submit(DeleteLimit { home: home(&node), limit: LimitId::Quota(QUOTA) }).await.unwrap();
    for (dry_run, left) in [(true, 6), (false, 1)] {
        let args = ReconcileQuotaCounters { cursor: None, limit: None, dry_run };
        assert_eq!((node.engine.reconcile_quota_counters(args).await.unwrap().processed, records(&node)), (6, left));
    }
}

#[tokio::test]
async fn a_key_with_one_slot_keeps_a_replacement_apart_from_the_run_that_it_cancels() {
    let node = limited(1).await;
    let policy = json!({"quota_policy_id": QUOTA, "quota_key": "a", "on_duplicate": "replace"}).to_string();
    let replace = async || {
        let (policy_json, idempotency_key) = (Some(policy.clone().into()), Some("a".into()));
        let args = CreateExecution { policy_json, idempotency_key, ..node.create_args(node.id()) };
        node.engine.create_execution(args).await.unwrap().execution_id()
    };
    replace().await;
    let first = node.claim().await;
    let second = replace().await;
    assert_eq!(drain(&node).await.len(), 0);
    node.engine.complete_execution(completion(&first)).await.unwrap_err();
    assert_eq!(drain(&node).await[0].claimed.execution_id, second);
}

#[tokio::test]
async fn a_delay_gives_the_slot_of_its_key_to_another_execution() {
    let node = limited(1).await;
    submit(&node, "a", 2).await;
    let first = drain(&node).await.remove(0).claimed;
    let handle = first.handle(leasehold_core::handle::BackendTag::Memory);
    node.engine.delay(&handle, node.engine.env().time.now().plus(60_000)).await.unwrap();
    assert_ne!(drain(&node).await[0].claimed.execution_id, first.execution_id);
}

#[tokio::test]
async fn the_last_debounced_payload_runs_once_also_after_a_crash() {
    let mut node = Fixture::new().await;
    for number in 0..5 {
        let args = CreateExecution {
            idempotency_key: Some("doc".into()),
            policy_json: Some(r#"{"on_duplicate":"debounce"}"#.into()),
            input_payload: number.to_string().into(),
            delay_until: Some(node.engine.env().time.now().plus(30_000)),
            ..node.create_args(node.id())
        };
        node.engine.create_execution(args).await.unwrap();
        if number == 2 {
            node.crash().await;
        }
        node.pass(5).await;
    }
    node.pass(24).await;
    assert_eq!(drain(&node).await.len(), 0);
    node.pass(1).await;
    assert_eq!(by_key(&drain(&node).await), [("4", 1)].into());
}

/// Leaves a create under one idempotency key in the inbox.
fn leave(node: &Fixture, mode: &str, payload: &'static str) -> ExecutionId {
    let policy_json = Some(json!({"on_duplicate": mode}).to_string().into());
    let args = CreateExecution { policy_json, input_payload: payload.into(), ..node.create_args(node.id()) };
    inbox::create(&node.store, &CreateExecution { idempotency_key: Some("doc".into()), ..args }).unwrap()
}

#[tokio::test]
async fn an_entry_that_stays_in_the_inbox_holds_up_the_later_ones_of_its_key_and_no_other() {
    for mode in ["replace", "debounce"] {
        let node = Fixture::open_to_outside_writers().await;
        settle().await;
        let [first, _, last] = ["a", "b", "c"].map(|payload| leave(&node, mode, payload));
        inbox::create(&node.store, &node.create_args(node.id())).unwrap();
        node.plan.poison(first);
        let engine = node.engine.clone();
        let read = spawn(async move { engine.read_execution_state(last).await });
        settle().await;
        while !read.is_finished() {
            node.clock.advance(25);
            settle().await;
        }
        assert_eq!(read.await.unwrap().map_err(|error| error.code()), Err("resource_exhausted"));
        let others = drain(&node).await;
        assert_eq!(by_key(&others), [("payload", 1)].into());
        finish(&node, &others).await;
        node.plan.cure(first);
        node.pass(10).await;
        assert_eq!(by_key(&drain(&node).await), [("c", 1)].into());
    }
}

#[tokio::test]
async fn the_last_entry_of_a_key_wins_across_the_pages_of_the_inbox() {
    let node = Fixture::open_to_outside_writers().await;
    settle().await;
    for payload in std::iter::repeat_n("early", 300).chain(["last"]) {
        leave(&node, "debounce", payload);
    }
    node.engine.announce();
    for _ in 0..1000 {
        if node.backend.inbox(None, 1).await.unwrap().is_empty() {
            break;
        }
        settle().await;
    }
    assert_eq!(by_key(&drain(&node).await), [("last", 1)].into());
}

#[tokio::test]
async fn a_read_of_the_last_entry_of_the_inbox_does_not_let_an_earlier_one_win() {
    for mode in ["replace", "debounce"] {
        let node = Fixture::open_to_outside_writers().await;
        settle().await;
        let (last, engine) = (["a", "b", "c"].map(|payload| leave(&node, mode, payload))[2], node.engine.clone());
        let read = spawn(async move { engine.read_execution_state(last).await });
        settle().await;
        node.pass(2).await;
        assert_eq!(read.await.unwrap(), Ok((mode == "replace").then_some(PublicState::Waiting)));
        assert_eq!(by_key(&drain(&node).await), [("c", 1)].into());
    }
}
