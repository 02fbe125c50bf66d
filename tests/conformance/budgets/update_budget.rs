//! `update_budget`: new limits meet the old usage.

use crate::case::Case;
use crate::limited::{budget, hard, plain, report, soft, status, with};
use serde_json::json;

pub async fn a_limit_is_raised_lowered_and_removed(case: &mut Case) {
    case.code(case.engine.update_budget(plain()).await, "budget_not_found");
    budget(case, 10, 8).await;
    report(case, 10, "").await;
    let limit = |most: u64| json!({"hard_limits": {"tokens": most}});
    let removal = json!({"remove_hard_limits": ["tokens"]});
    for (change, outcome) in
        [(limit(15), soft(15, 8)), (limit(12), hard(15, 12)), (limit(0), hard(15, 0)), (removal, soft(20, 8))]
    {
        let changed = case.engine.update_budget(with(change)).await.unwrap();
        assert_eq!(changed, status(case).await);
        assert_eq!(report(case, 5, "").await, outcome);
    }
}

crate::suite::cases! {
    codes [budget_not_found]
    a_limit_is_raised_lowered_and_removed
}
