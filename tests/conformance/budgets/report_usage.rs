//! `report_usage`: a report counts once, whatever became of the lease.

use crate::case::Case;
use crate::limited::{ID, budget, hard, soft, tokens, with};
use leasehold_contract::UsageOutcome;
use serde_json::json;

pub async fn keyed_reports_count_once_even_after_the_lease(case: &mut Case) {
    budget(case, 100, 50).await;
    let (running, ended) = (case.leased().await.execution, case.completed().await.execution);
    for (held, key, amount, outcome) in [
        (&running, "1", 10, UsageOutcome::Ok),
        (&running, "1", 10, UsageOutcome::AlreadyApplied),
        (&ended, "2", 45, soft(55, 50)),
        (&running, "3", 50, hard(55, 100)),
    ] {
        let (id, epoch) = (held.execution_id, held.lease_epoch);
        let args =
            json!({"execution_id": id, "lease_epoch": epoch, "dimensions": {"tokens": amount}, "dedup_key": key});
        assert_eq!(case.engine.report_usage(with(args)).await.unwrap().outcome, outcome);
    }
    assert_eq!(tokens(case).await, [55, 0]);
    assert_eq!(case.vector(running.execution_id).await, crate::states::LEASED, "a breach stops no work by default");
}

pub async fn an_unknown_budget_is_named(case: &mut Case) {
    let args = with(json!({"execution_id": case.id(), "lease_epoch": 1, "dimensions": {"tokens": 5}}));
    let answer = case.engine.report_usage(args).await.unwrap();
    assert_eq!(answer.outcome, UsageOutcome::Ok);
    assert_eq!(answer.warnings, [format!("budget {ID} does not exist, so it limits nothing")]);
}

crate::suite::cases! {
    codes []
    keyed_reports_count_once_even_after_the_lease
    an_unknown_budget_is_named
}
