//! `report_usage_admin_with_warnings`: amounts that nothing limits are named.

use crate::case::Case;
use crate::limited::{ID, budget, with};
use leasehold_contract::UsageOutcome;
use serde_json::json;

pub async fn a_misspelt_dimension_is_named(case: &mut Case) {
    budget(case, u64::MAX, 900).await;
    for (dimension, warnings) in [("tokens", vec![]), ("token", vec![format!("budget {ID} has no limit on token")])] {
        let args = with(json!({"dimensions": {dimension: 500}}));
        let answer = case.engine.report_usage_admin_with_warnings(args).await.unwrap();
        assert_eq!((answer.outcome, answer.warnings), (UsageOutcome::Ok, warnings));
    }
}

crate::suite::cases! {
    codes []
    a_misspelt_dimension_is_named
}
