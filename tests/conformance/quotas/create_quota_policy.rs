//! `create_quota_policy`: the first definition stays.

use crate::case::Case;
use crate::limited::{load, plain, quota, starts, with};
use leasehold_contract::LimitOutcome;
use serde_json::json;

pub async fn a_second_create_changes_nothing(case: &mut Case) {
    for bad in [json!({"window_seconds": 0}), json!({"window_seconds": u64::MAX}), json!({"max_concurrent": 65_537})] {
        case.code(case.engine.create_quota_policy(with(bad)).await, "invalid_quota_spec");
    }
    quota(case, 100, 5).await;
    case.kill().await;
    let again = case.engine.create_quota_policy(with(json!({"max_concurrent": 10}))).await;
    assert_eq!((again.unwrap().outcome, load(case).await.max_concurrent), (LimitOutcome::AlreadySatisfied, 5));
}

pub async fn zeros_and_a_second_definition_are_named(case: &mut Case) {
    let create = async |cap: u64| case.engine.create_quota_policy(with(json!({"max_concurrent": cap}))).await.unwrap();
    assert_eq!(create(50).await, LimitOutcome::Created.into());
    assert_eq!(create(50).await, LimitOutcome::AlreadySatisfied.into());
    assert_eq!(create(2).await.warnings, ["max_concurrent: the quota policy exists and keeps 50, not 2"]);
    let zero = "max_concurrent: 0 means no limit; `leasehold quota stop` stops all work".to_owned();
    assert!(create(0).await.warnings.contains(&zero));
    let updated = case.engine.update_quota_policy(with(json!({"max_concurrent": 0}))).await.unwrap();
    assert_eq!((updated.max_concurrent, updated.warnings), (0, vec![zero]));
}

pub async fn a_total_begins_and_ends_with_its_policy(case: &mut Case) {
    let create =
        async |total: u64| case.engine.create_quota_policy(with(json!({"total_max_concurrent": total}))).await.unwrap();
    assert_eq!(create(1).await, LimitOutcome::Created.into());
    assert_eq!(create(2).await.warnings, ["total_max_concurrent: the quota policy exists and keeps 1, not 2"]);
    assert_eq!([starts(case, "a").await, starts(case, "b").await], [true, false]);
    case.engine.delete_quota_policy(plain()).await.unwrap();
    quota(case, 0, 1).await;
    assert_eq!((load(case).await.total, starts(case, "c").await), (None, true));
}

crate::suite::cases! {
    codes [invalid_quota_spec]
    a_second_create_changes_nothing
    a_total_begins_and_ends_with_its_policy
    zeros_and_a_second_definition_are_named
}
