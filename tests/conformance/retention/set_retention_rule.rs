//! `set_retention_rule`: a dry run, and a longer time for failures.

use super::set_retention::left;
use crate::case::Case;
use crate::flows::graph::{cancel, chain, fail, flow};
use leasehold_contract::{EngineResult, GetRetention, RetentionSettings};
use serde_json::{Value, json};

async fn set(case: &Case, rule: Value) -> EngineResult<RetentionSettings> {
    case.engine.set_retention_rule(serde_json::from_value(rule).unwrap()).await
}

pub async fn a_dry_run_changes_nothing_and_a_failure_outlasts_the_limits(case: &mut Case) {
    let [failed, skipped] = chain(case, flow(case).await).await;
    fail(case, failed).await;
    let ids = [failed, skipped, case.waiting().await];
    cancel(case, ids[2]).await;
    case.advance(1000);
    let before = case.engine.get_retention(GetRetention::default()).await;
    let counted = set(case, json!({"max_age_ms": 1000, "dry_run": true})).await.unwrap();
    assert_eq!(counted.would_remove.unwrap().executions, 3);
    let counted = set(case, json!({"events": true, "max_age_ms": 1000, "dry_run": true})).await.unwrap();
    assert!(counted.would_remove.unwrap().events > 0);
    assert_eq!(case.engine.get_retention(GetRetention::default()).await, before);

    let rules = set(case, json!({"max_age_ms": 1000, "keep_failed_ms": 3000})).await.unwrap();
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
        case.code(set(case, rule).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    a_dry_run_changes_nothing_and_a_failure_outlasts_the_limits
    #[pure] a_time_for_failures_needs_limits_on_executions
}
