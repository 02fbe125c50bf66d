//! `get_budget_status`: the definition as it was given.

use crate::case::Case;
use crate::limited::{plain, status, with};
use serde_json::json;

pub async fn a_new_budget_shows_its_terms_and_no_usage(case: &mut Case) {
    case.code(case.engine.get_budget_status(plain()).await, "budget_not_found");
    let terms = json!({
        "scope_type": "flow", "scope_id": "flow-1", "enforcement_mode": "strict", "on_hard_limit": "page",
        "hard_limits": {"tokens": 1000, "cost": 50}, "soft_limits": {"tokens": 800, "cost": 40},
        "reset_interval_ms": 3_600_000, "stop_work": "fail",
    });
    case.engine.create_budget(with(terms.clone())).await.unwrap();
    let shown = status(case).await;
    for (name, value) in terms.as_object().unwrap() {
        assert_eq!(json!(shown)[name], *value);
    }
    assert_eq!((shown.usage.len(), shown.breach_count, shown.soft_breach_count), (0, 0, 0));
    assert_eq!((shown.created_at.0, shown.next_reset_at.unwrap().0), (case.now(), case.now().plus(3_600_000)));
}

crate::suite::cases! {
    codes [budget_not_found]
    a_new_budget_shows_its_terms_and_no_usage
}
