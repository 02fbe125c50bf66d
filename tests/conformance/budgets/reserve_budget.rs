//! `reserve_budget`: a reservation takes room under the hard limit.

use crate::case::Case;
use crate::limited::{budget, hard, keyed, report, tokens};
use leasehold_contract::UsageOutcome;

pub async fn a_reservation_counts_once_against_everybody(case: &mut Case) {
    budget(case, 100, 0).await;
    case.code(case.engine.reserve_budget(keyed(1, "")).await, "invalid_input");
    for (key, outcome) in [("a", UsageOutcome::Ok), ("a", UsageOutcome::AlreadyApplied), ("b", hard(60, 100))] {
        assert_eq!(case.engine.reserve_budget(keyed(60, key)).await, Ok(outcome));
    }
    case.kill().await;
    assert_eq!(report(case, 41, "").await, hard(60, 100));
    assert_eq!(report(case, 40, "").await, UsageOutcome::Ok);
    assert_eq!(tokens(case).await, [40, 60]);
}

crate::suite::cases! {
    codes [invalid_input]
    a_reservation_counts_once_against_everybody
}
