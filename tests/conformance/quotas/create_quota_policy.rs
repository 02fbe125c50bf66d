//! `create_quota_policy`: the first definition stays.

use crate::case::Case;
use crate::limited::{load, quota, with};
use leasehold_contract::LimitOutcome;
use serde_json::json;

pub async fn a_second_create_changes_nothing(case: &mut Case) {
    for bad in [json!({"window_seconds": 0}), json!({"window_seconds": u64::MAX}), json!({"max_concurrent": 65_537})] {
        case.code(case.engine.create_quota_policy(with(bad)).await, "invalid_quota_spec");
    }
    quota(case, 100, 5).await;
    case.kill().await;
    let again = case.engine.create_quota_policy(with(json!({"max_concurrent": 10}))).await;
    assert_eq!((again, load(case).await.max_concurrent), (Ok(LimitOutcome::AlreadySatisfied), 5));
}

crate::suite::cases! {
    codes [invalid_quota_spec]
    a_second_create_changes_nothing
}
