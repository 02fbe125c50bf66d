//! Lists the budgets and quota policies that a policy names. They are stored in other partitions, so the caller checks
//! that they exist before it sends the create.

use crate::ids::{BudgetId, QuotaPolicyId};
use crate::record::limits::LimitId;
use serde::Deserialize;

/// The options of a policy that can name a limit.
#[derive(Deserialize)]
struct Options {
    budget_ids: Option<Vec<BudgetId>>,
    quota_policy_id: Option<QuotaPolicyId>,
    after_failure: Option<Hook>,
}

/// The execution that `after_failure` starts. Its own policy can name further limits.
#[derive(Deserialize)]
struct Hook {
    policy: Option<Box<Options>>,
}

impl LimitId {
    /// Returns the limits of a policy and of its failure hook. A malformed policy has none, and is refused elsewhere.
    pub fn named_by(policy: Option<&[u8]>) -> Vec<Self> {
        let mut limits = Vec::new();
        let mut next = policy.and_then(|json| serde_json::from_slice::<Options>(json).ok());
        while let Some(Options { budget_ids, quota_policy_id, after_failure }) = next {
            limits.extend(budget_ids.into_iter().flatten().map(Self::Budget));
            limits.extend(quota_policy_id.map(Self::Quota));
            next = after_failure.and_then(|hook| hook.policy).map(|policy| *policy);
        }
        limits
    }
}
