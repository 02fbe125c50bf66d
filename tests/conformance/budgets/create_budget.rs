//! `create_budget`: the first definition stays.

use crate::case::Case;
use crate::limited::{budget, status, with};
use leasehold_contract::LimitOutcome;
use serde_json::json;

pub async fn a_second_create_changes_nothing(case: &mut Case) {
    let many: std::collections::BTreeMap<_, _> = (0..65).map(|number| (number.to_string(), 1)).collect();
    for bad in [json!({"hard_limits": many}), json!({"soft_limits": {"": 1}}), json!({"reset_interval_ms": 999})] {
        case.code(case.engine.create_budget(with(bad)).await, "invalid_input");
    }
    budget(case, 100, 80).await;
    let first = status(case).await;
    assert_eq!((first.hard_limits["tokens"], first.next_reset_at), (100, None));
    case.kill_for(5).await;
    let again = case.engine.create_budget(with(json!({"hard_limits": {"tokens": 200}}))).await;
    assert_eq!(again, Ok(LimitOutcome::AlreadySatisfied));
    assert_eq!(status(case).await, first);
}

crate::suite::cases! {
    codes [invalid_input]
    a_second_create_changes_nothing
}
