//! `reserve_budget`: a reservation takes room under the hard limit.

use crate::case::Case;
use crate::limited::{ID, budget, hard, keyed, plain, report, tokens, with};
use leasehold_contract::UsageOutcome;
use serde_json::json;

pub async fn a_reservation_counts_once_against_everybody(case: &mut Case) {
    budget(case, 100, 0).await;
    case.code(case.engine.reserve_budget(keyed(1, "")).await, "invalid_input");
    for (key, outcome) in [("a", UsageOutcome::Ok), ("a", UsageOutcome::AlreadyApplied), ("b", hard(60, 100))] {
        assert_eq!(case.engine.reserve_budget(keyed(60, key)).await.unwrap().outcome, outcome);
    }
    case.kill().await;
    assert_eq!(report(case, 41, "").await, hard(60, 100));
    assert_eq!(report(case, 40, "").await, UsageOutcome::Ok);
    assert_eq!(tokens(case).await, [40, 60]);
}

pub async fn only_a_lack_of_reserved_room_gets_a_time_for_another_try(case: &mut Case) {
    budget(case, 100, 0).await;
    case.engine.reserve_budget(keyed(60, "a")).await.unwrap();
    for (amount, retry_at) in [(100, Some(case.now().plus(1000))), (101, None)] {
        let answer = case.engine.reserve_budget(keyed(amount, "b")).await.unwrap();
        assert_eq!((answer.outcome, answer.retry_at.map(|at| at.0)), (hard(60, 100), retry_at));
    }
}

pub async fn a_limit_of_zero_grants_nothing(case: &mut Case) {
    budget(case, 0, 0).await;
    assert_eq!(case.engine.reserve_budget(keyed(1, "a")).await.unwrap().outcome, hard(0, 0));
}

pub async fn a_missing_budget_grants_nothing_but_a_deleted_one_frees_its_executions(case: &mut Case) {
    case.code(case.engine.reserve_budget(keyed(1, "a")).await, "budget_not_found");
    let args = json!({"execution_id": case.id(), "dimensions": {"tokens": 5}, "key": "a"});
    let waits = case.engine.reserve_budget(with(args.clone())).await.unwrap();
    assert_eq!((waits.outcome, waits.retry_at.is_some()), (hard(0, 0), true));
    assert!(waits.warnings[0].starts_with(&format!("budget {ID} does not exist")));

    budget(case, 1, 0).await;
    case.engine.delete_budget(plain()).await.unwrap();
    assert_eq!(case.engine.reserve_budget(with(args)).await.unwrap().outcome, UsageOutcome::Ok);
}

crate::suite::cases! {
    codes [invalid_input budget_not_found]
    a_reservation_counts_once_against_everybody
    a_limit_of_zero_grants_nothing
    a_missing_budget_grants_nothing_but_a_deleted_one_frees_its_executions
    only_a_lack_of_reserved_room_gets_a_time_for_another_try
}
