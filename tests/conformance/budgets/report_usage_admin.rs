//! `report_usage_admin`: check and count in one step.

use crate::case::Case;
use crate::limited::{ID, budget, hard, report, soft, status, tokens, with};
use leasehold_contract::UsageOutcome;
use serde_json::json;

pub async fn a_hard_breach_moves_nothing_and_a_key_lasts_a_day(case: &mut Case) {
    budget(case, 100, 50).await;
    assert_eq!(report(case, 30, "key").await, UsageOutcome::Ok);
    case.kill_for(86_399_999).await;
    assert_eq!(report(case, 30, "key").await, UsageOutcome::AlreadyApplied);
    case.advance(1);
    assert_eq!(report(case, 30, "key").await, soft(60, 50));
    for amount in [41, u64::MAX] {
        let args = with(json!({"dimensions": {"cents": 5, "tokens": amount}}));
        assert_eq!(case.engine.report_usage_admin(args).await.unwrap().outcome, hard(60, 100));
    }
    let shown = status(case).await;
    assert_eq!((json!(shown.usage), shown.breach_count, shown.soft_breach_count), (json!({"tokens": 60}), 2, 1));
    assert_eq!((shown.last_breach_dim.as_deref(), shown.last_breach_at.unwrap().0), (Some("tokens"), case.now()));
    let racing = futures::future::join_all((0..10).map(|_| report(case, 10, ""))).await;
    assert_eq!(racing.iter().filter(|outcome| **outcome == hard(100, 100)).count(), 6);
    assert_eq!(tokens(case).await, [100, 0]);
}

pub async fn a_misspelt_dimension_is_named(case: &mut Case) {
    budget(case, u64::MAX, 900).await;
    for (dimension, warnings) in [("tokens", vec![]), ("token", vec![format!("budget {ID} has no limit on token")])] {
        let args = with(json!({"dimensions": {dimension: 500}}));
        let answer = case.engine.report_usage_admin(args).await.unwrap();
        assert_eq!((answer.outcome, answer.warnings), (UsageOutcome::Ok, warnings));
    }
}

crate::suite::cases! {
    codes []
    a_hard_breach_moves_nothing_and_a_key_lasts_a_day
    a_misspelt_dimension_is_named
}
