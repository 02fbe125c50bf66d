//! `settle_budget`: real spending replaces a reservation.

use crate::case::Case;
use crate::limited::{ID, budget, hard, keyed, tokens, with};
use leasehold_contract::UsageOutcome;
use serde_json::json;

pub async fn a_settlement_counts_once_and_never_above_the_limit(case: &mut Case) {
    budget(case, 100, 0).await;
    for key in ["a", "b"] {
        case.engine.reserve_budget(keyed(40, key)).await.unwrap();
    }
    for (key, amount, outcome, after) in [
        ("a", 25, UsageOutcome::Ok, [25, 40]),
        ("a", 25, UsageOutcome::AlreadyApplied, [25, 40]),
        ("unreserved", 5, UsageOutcome::Ok, [30, 40]),
        ("b", 90, hard(30, 100), [100, 0]),
        ("b", 90, hard(100, 100), [100, 0]),
        ("a", 25, UsageOutcome::AlreadyApplied, [100, 0]),
    ] {
        assert_eq!(case.engine.settle_budget(keyed(amount, key)).await.unwrap().outcome, outcome);
        assert_eq!(tokens(case).await, after);
    }
    assert_eq!(case.engine.reserve_budget(keyed(40, "a")).await.unwrap().outcome, UsageOutcome::AlreadyApplied);
}

pub async fn an_unknown_budget_is_named(case: &mut Case) {
    let args = with(json!({"key": "a", "dimensions": {"tokens": 5}}));
    let answer = case.engine.settle_budget(args).await.unwrap();
    assert_eq!(answer.outcome, UsageOutcome::Ok);
    assert_eq!(answer.warnings, [format!("budget {ID} does not exist, so it limits nothing")]);
}

crate::suite::cases! {
    codes []
    a_settlement_counts_once_and_never_above_the_limit
    an_unknown_budget_is_named
}
