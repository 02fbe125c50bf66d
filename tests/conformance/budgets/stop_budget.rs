//! `stop_budget`: a stopped budget reserves nothing, and still counts.

use crate::case::Case;
use crate::limited::{budget, hard, keyed, plain, report, status};
use leasehold_contract::UsageOutcome;

pub async fn a_stop_outlasts_a_reset_an_update_and_a_crash(case: &mut Case) {
    case.code(case.engine.stop_budget(plain()).await, "budget_not_found");
    budget(case, 100, 0).await;
    assert!(case.engine.stop_budget(plain()).await.unwrap().stopped);
    case.engine.reset_budget(plain()).await.unwrap();
    case.engine.update_budget(plain()).await.unwrap();
    case.kill().await;
    assert_eq!(report(case, 5, "").await, UsageOutcome::Ok);
    assert_eq!(case.engine.reserve_budget(keyed(1, "a")).await.unwrap().outcome, hard(5, 0));
    case.engine.delete_budget(plain()).await.unwrap();
    budget(case, 100, 0).await;
    assert!(!status(case).await.stopped);
}

crate::suite::cases! {
    codes [budget_not_found]
    a_stop_outlasts_a_reset_an_update_and_a_crash
}
