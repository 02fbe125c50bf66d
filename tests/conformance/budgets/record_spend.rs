//! `record_spend`: the ledger of an execution holds what was counted.

use crate::case::Case;
use crate::limited::{ID, about, budget, hard, report, soft, spend, status, with};
use leasehold_contract::UsageOutcome;
use serde_json::json;

pub async fn only_counted_spending_enters_the_ledger(case: &mut Case) {
    let id = case.id();
    budget(case, 100, 50).await;
    report(case, 6, "").await;
    for (amount, key, outcome) in [
        (7, "a", UsageOutcome::Ok),
        (7, "a", UsageOutcome::AlreadyApplied),
        (20, "", UsageOutcome::Ok),
        (20, "", soft(53, 50)),
        (48, "b", hard(53, 100)),
        (48, "b", hard(53, 100)),
    ] {
        assert_eq!(spend(case, id, amount, key).await, outcome);
    }
    case.kill().await;
    case.engine.release_budget(about(id)).await.unwrap();
    assert_eq!(json!(status(case).await.usage), json!({"tokens": 6, "cents": 0}));
}

pub async fn an_unknown_budget_is_named(case: &mut Case) {
    let args = with(json!({"execution_id": case.id(), "dimensions": {"tokens": 5}}));
    let answer = case.engine.record_spend(args).await.unwrap();
    assert_eq!(answer.outcome, UsageOutcome::Ok);
    assert_eq!(answer.warnings, [format!("budget {ID} does not exist, so it limits nothing")]);
}

crate::suite::cases! {
    codes []
    only_counted_spending_enters_the_ledger
    an_unknown_budget_is_named
}
