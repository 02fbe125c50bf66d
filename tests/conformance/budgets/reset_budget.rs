//! `reset_budget`: usage starts anew, and the counts of breaches stay.

use crate::case::Case;
use crate::limited::{budget, hard, plain, report, soft, with};
use leasehold_contract::UsageOutcome;
use serde_json::json;

pub async fn a_reset_makes_room_for_a_refused_report(case: &mut Case) {
    case.code(case.engine.reset_budget(plain()).await, "budget_not_found");
    budget(case, 10, 8).await;
    assert_eq!(report(case, 8, "").await, UsageOutcome::Ok);
    assert_eq!(report(case, 1, "").await, soft(9, 8));
    assert_eq!(report(case, 5, "key").await, hard(9, 10));
    let reset = case.engine.reset_budget(plain()).await.unwrap();
    assert_eq!((reset.usage["tokens"], reset.reset_count, reset.breach_count, reset.soft_breach_count), (0, 1, 1, 1));
    assert_eq!((reset.last_breach_at, reset.last_breach_dim, reset.next_reset_at), (None, None, None));
    assert_eq!(report(case, 5, "key").await, UsageOutcome::Ok);
    assert_eq!(report(case, 6, "").await, hard(5, 10));
    case.engine.update_budget(with(json!({"reset_interval_ms": 60_000}))).await.unwrap();
    case.advance(700);
    let reset = case.engine.reset_budget(plain()).await.unwrap();
    assert_eq!((reset.reset_count, reset.next_reset_at.unwrap().0), (2, case.now().plus(60_000)));
}

crate::suite::cases! {
    codes [budget_not_found]
    a_reset_makes_room_for_a_refused_report
}
