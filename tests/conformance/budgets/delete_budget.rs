//! `delete_budget`: nothing of a budget reaches the next one of its id.

use crate::case::Case;
use crate::limited::{about, budget, keyed, plain, report, spend, tokens};
use leasehold_contract::{LimitOutcome, UsageOutcome};

pub async fn usage_keys_ledgers_and_reservations_go_with_the_budget(case: &mut Case) {
    let id = case.id();
    budget(case, 100, 0).await;
    spend(case, id, 40, "key").await;
    case.engine.reserve_budget(keyed(10, "call")).await.unwrap();
    for outcome in [LimitOutcome::Deleted, LimitOutcome::AlreadySatisfied] {
        assert_eq!(case.engine.delete_budget(plain()).await, Ok(outcome));
    }
    crate::case::meets(case.engine.get_budget_status(plain()).await, "budget_not_found");
    budget(case, 100, 0).await;
    assert_eq!(report(case, 7, "key").await, UsageOutcome::Ok);
    assert_eq!(case.engine.reserve_budget(keyed(3, "call")).await.unwrap().outcome, UsageOutcome::Ok);
    case.engine.release_budget(about(id)).await.unwrap();
    assert_eq!(tokens(case).await, [7, 3]);
}

crate::suite::cases! {
    codes []
    usage_keys_ledgers_and_reservations_go_with_the_budget
}
