//! Adds budgets and a quota policy to the JSON of an execution policy.

use leasehold_core::ids::{BudgetId, QuotaPolicyId};
use serde_json::{Value, json};

/// Appends `budgets` to the `budget_ids` of a validated policy, and sets its `quota_policy_id` if `quota` is given.
///
/// `policy` is `null` if the execution has no policy yet.
pub fn attach_limits(policy: &mut Value, budgets: &[BudgetId], quota: Option<QuotaPolicyId>) {
    for id in budgets.iter().map(|id| json!(id)) {
        match &mut policy["budget_ids"] {
            Value::Array(ids) if ids.contains(&id) => {}
            Value::Array(ids) => ids.push(id),
            none => *none = json!([id]),
        }
    }
    if let Some(id) = quota {
        policy["quota_policy_id"] = json!(id);
    }
}
