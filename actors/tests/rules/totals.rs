//! The total of a quota policy over its keys, on a whole node.

use crate::fixture::Fixture;
use crate::keys::{QUOTA, by_key, drain, finish, home, limited, raise, records, rest, submit};
use leasehold_contract::{
    CreateExecution, DeleteQuotaPolicy, Executions, ExplainExecution, Looking, QuotaTotal, Quotas, ReadLaneDemand,
    ReadQuotaPolicyLimits, ReconcileQuotaCounters, ResumeQuotaPolicy, Stats, StopQuotaPolicy, Task,
};
use leasehold_core::command::limits::{AdjustQuota, RecountTotal};
use leasehold_core::record::RecordKind;
use leasehold_core::record::limits::OwnTerms;
use serde_json::json;

async fn set(node: &Fixture, field: &str, limit: u64) {
    let args = serde_json::from_value(json!({"quota_policy_id": QUOTA, field: limit})).unwrap();
    node.engine.update_quota_policy(args).await.unwrap();
}

async fn with_total(each: u64, total: u64) -> Fixture {
    let node = limited(each).await;
    set(&node, "total_max_concurrent", total).await;
    node
}

async fn total(node: &Fixture) -> QuotaTotal {
    rest(node).await;
    let read = node.engine.read_quota_policy_limits(ReadQuotaPolicyLimits { quota_policy_id: QUOTA }).await;
    read.unwrap().policy.unwrap().total.unwrap()
}

async fn submit_urgent(node: &Fixture, key: &'static str) {
    let policy_json = Some(json!({"quota_policy_id": QUOTA, "quota_key": key}).to_string().into());
    let args = CreateExecution { policy_json, priority: 5, input_payload: key.into(), ..node.create_args(node.id()) };
    node.engine.create_execution(args).await.unwrap();
}

/// Runs all work, and returns its keys in order. No time passes, so no turn may wait for a timer.
async fn order(node: &Fixture, mut tasks: Vec<Task>) -> String {
    let mut keys = String::new();
    while !tasks.is_empty() {
        keys.extend(by_key(&tasks).into_iter().map(|(key, count)| key.repeat(count)));
        finish(node, &tasks).await;
        tasks = drain(node).await;
    }
    keys
}

#[tokio::test]
async fn keys_take_turns_after_priority_and_leave_no_record() {
    let (node, mut tasks) = (with_total(2, 1).await, Vec::new());
    for (key, count) in [("a", 6), ("b", 2), ("c", 1)] {
        submit(&node, key, count).await;
        tasks.extend(drain(&node).await);
    }
    submit_urgent(&node, "U").await;
    submit_urgent(&node, "U").await;
    tasks.extend(drain(&node).await);
    assert_eq!(total(&node).await.waiting_keys, 4);
    assert_eq!(order(&node, tasks).await, "aUUabcabaaa");
    node.pass(22).await;
    assert_eq!((records(&node), node.count_of(home(&node), RecordKind::WaitingKey)), (1, 0));
}

#[tokio::test]
async fn an_old_key_of_a_low_priority_gets_a_share() {
    let node = limited(0).await;
    set(&node, "window_seconds", 3600).await;
    set(&node, "total_max_requests_per_window", 1).await;
    submit(&node, "l", 1).await;
    for _ in 0..12 {
        submit_urgent(&node, "U").await;
    }
    assert_eq!(order(&node, drain(&node).await).await, "U");
    node.pass(301).await;
    set(&node, "total_max_concurrent", 1).await;
    set(&node, "total_max_requests_per_window", 0).await;
    assert_eq!(order(&node, drain(&node).await).await, "UUUUUUUUlUUU");
}

#[tokio::test]
async fn a_waiter_that_the_total_wakes_and_its_key_refuses_passes_its_turn_on() {
    let node = with_total(2, 2).await;
    let mut tasks = Vec::new();
    for key in ["x", "a", "a", "b"] {
        submit(&node, key, 1).await;
        tasks.extend(drain(&node).await);
    }
    finish(&node, &tasks[..1]).await;
    assert_eq!(total(&node).await.waiting_keys, 1, "the waiter of a has woken");
    raise(&node, "a", 1).await;
    assert_eq!(by_key(&drain(&node).await), [("b", 1)].into());
}

#[tokio::test]
async fn each_change_of_the_policy_reaches_the_queue_at_once() {
    for deletes in [false, true] {
        let node = with_total(0, 2).await;
        for key in ["a", "b", "c"] {
            submit(&node, key, 4).await;
        }
        let first = drain(&node).await;
        set(&node, "total_max_concurrent", 1).await;
        finish(&node, &first[..1]).await;
        assert_eq!((first.len(), drain(&node).await.len()), (2, 0));
        node.engine.stop_quota_policy(StopQuotaPolicy::new(QUOTA)).await.unwrap();
        set(&node, "total_max_concurrent", 4).await;
        assert_eq!(drain(&node).await.len(), 0);
        node.engine.resume_quota_policy(ResumeQuotaPolicy::new(QUOTA)).await.unwrap();
        assert_eq!(drain(&node).await.len(), 3);
        if deletes {
            node.engine.delete_quota_policy(DeleteQuotaPolicy { quota_policy_id: QUOTA }).await.unwrap();
        } else {
            set(&node, "total_max_concurrent", 0).await;
        }
        assert_eq!(drain(&node).await.len(), 7);
    }
}

#[tokio::test]
async fn a_total_whose_caller_has_died_counts_more_keys_than_a_page_and_a_recount_mends_it() {
    let node = limited(1).await;
    // A rate gives each key a record.
    set(&node, "max_requests_per_window", 9).await;
    for key in 0..260 {
        submit(&node, &key.to_string(), 1).await;
    }
    drain(&node).await;
    let (home, router) = (home(&node), node.engine.router());
    let adjust =
        AdjustQuota { home, id: QUOTA, window_seconds: None, rate: None, cap: None, jitter_ms: None, total: None };
    let terms = OwnTerms { cap: Some(5), ..OwnTerms::default() };
    router.submit(AdjustQuota { total: Some(terms), ..adjust.clone() }).await.unwrap();
    assert_eq!(total(&node).await.active, 260);
    let version = router.submit(adjust).await.unwrap().head.version;
    router.submit(RecountTotal { home, id: QUOTA, version, waiting: 0, active: 7, mends: true }).await.unwrap();
    for (dry_run, wrong, active) in [(true, 1, 7), (false, 1, 260), (true, 0, 260)] {
        let counts =
            node.engine.reconcile_quota_counters(ReconcileQuotaCounters { cursor: None, limit: Some(1), dry_run });
        assert_eq!((counts.await.unwrap().wrong, total(&node).await.active), (wrong, active));
    }
}

#[tokio::test]
async fn explain_and_demand_name_the_limit_that_refuses_and_a_window_wakes_its_keys() {
    let node = with_total(1, 1).await;
    set(&node, "window_seconds", 5).await;
    set(&node, "total_max_requests_per_window", 1).await;
    submit(&node, "a", 1).await;
    let waiter = submit(&node, "b", 1).await[0];
    let demand = serde_json::from_value::<ReadLaneDemand>(json!({"lane_id": "lane"})).unwrap();
    assert_eq!(node.engine.read_lane_demand(demand).await.unwrap().blocked, 1);
    let tasks = drain(&node).await;
    let blockers = node.engine.explain_execution(ExplainExecution::new(waiter)).await.unwrap().blockers;
    let expected = [("has 1 of 1 slots taken", "concurrent"), ("limits starts to 1 per 5 s", "requests-per-window")];
    for (blocker, (detail, option)) in blockers[..2].iter().zip(expected) {
        assert!(blocker.detail.starts_with(&format!("quota {QUOTA} {detail} across all keys")), "{blocker:?}");
        assert_eq!(blocker.command, Some(format!("leasehold quota update {QUOTA} --total-max-{option} 2")));
    }
    finish(&node, &tasks).await;
    for (seconds, started) in [(4, 0), (1, 1)] {
        node.pass(seconds).await;
        assert_eq!(drain(&node).await.len(), started);
    }
}

#[tokio::test]
async fn a_policy_whose_total_was_removed_writes_as_much_as_one_that_never_had_one() {
    let mut rows = Vec::new();
    for node in [limited(1).await, with_total(1, 1).await] {
        submit(&node, "a", 2).await;
        let tasks = drain(&node).await;
        set(&node, "total_max_concurrent", 0).await;
        order(&node, tasks).await;
        node.pass(22).await;
        submit(&node, "b", 1).await;
        node.store.keep_commits();
        order(&node, drain(&node).await).await;
        let parts = node.store.take_commits().into_iter().filter(|part| part.expected.partition == home(&node));
        rows.push(parts.map(|part| part.changes.rows()).sum::<usize>());
    }
    assert_eq!(rows, [5, 5], "the policy and one page are written twice, and one alarm is set");
}
