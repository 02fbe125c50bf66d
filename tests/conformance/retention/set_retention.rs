//! `set_retention`: limits by age and count, for the store and for lanes.

use crate::case::Case;
use crate::flows::graph::{cancel, chain, fail, flow};
use leasehold_contract::{
    EngineResult, GetRetention, RetentionSettings, RetentionTrimmed, SetRetention, TrimRetention,
};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::retention::LANE_RULES_MAX;
use leasehold_tests::harness::act::{policy, replay};
use serde_json::{Value, json};

pub fn age(ms: u64) -> SetRetention {
    SetRetention { max_age_ms: Some(ms), ..SetRetention::default() }
}

fn count(count: u64) -> SetRetention {
    SetRetention { max_count: Some(count), ..SetRetention::default() }
}

fn lane(name: &str, rule: SetRetention) -> SetRetention {
    SetRetention { lane_id: Some(name.parse().unwrap()), ..rule }
}

pub async fn set(case: &Case, rule: SetRetention) {
    case.engine.set_retention(rule).await.unwrap();
}

pub async fn trim(case: &Case) -> RetentionTrimmed {
    let trimmed = case.engine.trim_retention(TrimRetention::default()).await.unwrap();
    assert!(!trimmed.has_more);
    trimmed
}

/// Trims, and returns those of the executions that are still stored.
pub async fn left(case: &Case, ids: &[ExecutionId]) -> Vec<ExecutionId> {
    trim(case).await;
    let mut left = Vec::new();
    for id in ids {
        left.extend(case.find_record(*id).await.map(|found| found.id));
    }
    left
}

async fn ended(case: &Case, lane: &'static str, json: &'static str) -> ExecutionId {
    let id = case.created(|create| (create.lane_id, create.policy_json) = (LaneId::new(lane), policy(json))).await;
    cancel(case, id).await;
    id
}

pub async fn a_policy_outranks_the_lane_and_the_lane_outranks_the_store(case: &mut Case) {
    set(case, age(5000)).await;
    set(case, lane("short", age(2000))).await;
    set(case, lane("audit", SetRetention { forever: true, ..SetRetention::default() })).await;
    let ids = [
        ended(case, "audit", r#"{"retention_ms": 1000}"#).await,
        ended(case, "short", "{}").await,
        ended(case, "short", r#"{"stream_policy": {"retention_ttl_ms": 3000}}"#).await,
        ended(case, "short", r#"{"retention_ms": 4000}"#).await,
        ended(case, "other", r#"{"retention_ms": 0, "stream_policy": {"retention_ttl_ms": 1}}"#).await,
        ended(case, "audit", "{}").await,
        ended(case, "short", r#"{"retention_ms": 1000}"#).await,
        case.waiting().await,
    ];
    case.engine.replay_execution(replay(ids[6])).await.unwrap();
    case.restart().await;
    for gone in 0..5 {
        case.advance(999);
        assert_eq!(left(case, &ids).await, ids[gone..]);
        case.advance(1);
        assert_eq!(left(case, &ids).await, ids[gone + 1..]);
    }
    let shown = case.engine.get_retention(GetRetention { lane_id: Some(LaneId::new("audit")) }).await.unwrap();
    assert_eq!(
        (&*shown.summary, shown.lanes.len()),
        ("Finished executions of lane audit are kept for ever; events are kept for 7d.", 2)
    );
    cancel(case, ids[6]).await;
    set(case, lane("audit", SetRetention { inherit: true, ..SetRetention::default() })).await;
    assert_eq!(left(case, &ids).await, ids[6..], "the time of a replay runs from its own end");
    case.advance(1000);
    assert_eq!(left(case, &ids).await, ids[7..]);
}

pub async fn a_count_keeps_the_newest_of_its_own_lanes(case: &mut Case) {
    set(case, count(3)).await;
    set(case, lane("rare", count(1))).await;
    let mut ids = Vec::new();
    for name in ["rare", "a", "b", "rare", "a", "b", "a"] {
        ids.push(ended(case, name, "{}").await);
        case.advance(1000);
    }
    assert_eq!(left(case, &ids).await, ids[3..]);
    case.engine.replay_execution(replay(ids[6])).await.unwrap();
    cancel(case, ids[6]).await;
    case.advance(1000);
    assert_eq!(left(case, &ids).await, ids[3..], "a replay displaces nothing");
    ended(case, "rare", "{}").await;
    case.advance(1000);
    assert_eq!(left(case, &ids).await, ids[4..]);
    set(case, SetRetention { events: true, ..count(2) }).await;
    assert!(trim(case).await.events > 0);
    assert_eq!(left(case, &ids).await, ids[4..]);
}

pub async fn a_rule_that_may_be_a_slip_is_refused(case: &mut Case) {
    for number in 0..LANE_RULES_MAX {
        set(case, lane(&number.to_string(), age(1000))).await;
    }
    let none = SetRetention::default;
    for rule in [
        none(),
        age(30),
        count(0),
        SetRetention { events: true, ..age(0) },
        SetRetention { forever: true, ..age(1000) },
        SetRetention { inherit: true, ..none() },
        lane("0", SetRetention { events: true, ..age(1000) }),
        lane("another", age(1000)),
    ] {
        case.code(case.engine.set_retention(rule).await, "invalid_input");
    }
    let mut create = case.create(case.id());
    create.policy_json = policy(r#"{"retention_ms": 30}"#);
    case.code(case.engine.create_execution(create).await, "invalid_input");
}

async fn try_set(case: &Case, rule: Value) -> EngineResult<RetentionSettings> {
    case.engine.set_retention(serde_json::from_value(rule).unwrap()).await
}

pub async fn a_dry_run_changes_nothing_and_a_failure_outlasts_the_limits(case: &mut Case) {
    let [failed, skipped] = chain(case, flow(case).await).await;
    fail(case, failed).await;
    let ids = [failed, skipped, case.waiting().await];
    cancel(case, ids[2]).await;
    case.advance(1000);
    let before = case.engine.get_retention(GetRetention::default()).await;
    let counted = try_set(case, json!({"max_age_ms": 1000, "dry_run": true})).await.unwrap();
    assert_eq!(counted.would_remove.unwrap().executions, 3);
    let counted = try_set(case, json!({"events": true, "max_age_ms": 1000, "dry_run": true})).await.unwrap();
    assert!(counted.would_remove.unwrap().events > 0);
    assert_eq!(case.engine.get_retention(GetRetention::default()).await, before);

    let rules = try_set(case, json!({"max_age_ms": 1000, "keep_failed_ms": 3000})).await.unwrap();
    assert_eq!(
        rules.summary,
        "Finished executions are kept for 1s, and failed ones at least for 3s; events are kept for 7d."
    );
    assert_eq!(left(case, &ids).await, ids[..2]);
    case.advance(2000);
    assert_eq!(left(case, &ids).await, []);
}

pub async fn a_time_for_failures_needs_limits_on_executions(case: &mut Case) {
    for rule in [
        json!({"keep_failed_ms": 1000}),
        json!({"keep_failed_ms": 1000, "forever": true}),
        json!({"keep_failed_ms": 1000, "events": true, "max_count": 1}),
        json!({"keep_failed_ms": 30, "max_count": 1, "dry_run": true}),
    ] {
        case.code(try_set(case, rule).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    a_policy_outranks_the_lane_and_the_lane_outranks_the_store
    a_count_keeps_the_newest_of_its_own_lanes
    #[pure] a_rule_that_may_be_a_slip_is_refused
    a_dry_run_changes_nothing_and_a_failure_outlasts_the_limits
    #[pure] a_time_for_failures_needs_limits_on_executions
}
