//! Holds the default options of a `TaskDef`, and turns them into a policy.

use crate::hook::Hook;
use crate::queueing::ceil_ms;
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::policy::ExecutionPolicy;
use serde_json::{Value, json};
use std::time::Duration;

/// A `TaskDef` without its types, so that the code that applies it is compiled once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Definition {
    pub kind: &'static str,
    pub lane: Option<&'static str>,
    pub priority: Option<i32>,
    pub quota: Option<QuotaRef>,
    pub retries: Option<u32>,
    pub timeout: Option<Duration>,
    pub policy: Option<fn() -> ExecutionPolicy>,
    pub after_failure: Option<&'static Self>,
}

/// The quota of a task. A name is hashed into an id, which a `const fn` cannot do, so that happens at each use.
#[derive(Clone, Copy, Debug)]
pub(crate) enum QuotaRef {
    Id(QuotaPolicyId),
    Named(&'static str),
}

impl Definition {
    pub fn quota_id(&self) -> Option<QuotaPolicyId> {
        self.quota.map(|quota| match quota {
            QuotaRef::Id(id) => id,
            QuotaRef::Named(name) => QuotaPolicyId::named(name),
        })
    }

    /// Returns the part of the defaults that a caller's own `policy` replaces.
    pub fn base_policy(&self) -> Option<Value> {
        let mut policy = self.policy.map_or(Value::Null, |policy| inheriting_budgets(&policy()));
        if let Some(retries) = self.retries {
            policy["retry_policy"]["max_retries"] = retries.into();
        }
        if let Some(timeout) = self.timeout {
            policy["timeout_policy"]["attempt_timeout_ms"] = ceil_ms(timeout).into();
        }
        Some(policy).filter(|policy| !policy.is_null())
    }

    /// Returns the policy of a submission that overrides nothing.
    pub fn full_policy(&self) -> Value {
        let mut policy = self.base_policy().unwrap_or_else(|| json!({}));
        leasehold_input::attach_limits(&mut policy, &[], self.quota_id());
        if let Some(Hook(hook)) = self.failure_hook() {
            policy["after_failure"] = hook;
        }
        policy
    }

    /// Returns the task that runs after this one has failed, if there is one.
    pub fn failure_hook(&self) -> Option<Hook> {
        self.after_failure.map(Self::as_hook)
    }

    /// Returns this task as the hook of another one, with its own lane, priority and policy.
    pub fn as_hook(&self) -> Hook {
        let mut hook = Hook::new(self.kind);
        if let Some(lane) = self.lane {
            hook = hook.lane(lane);
        }
        if let Some(priority) = self.priority {
            hook = hook.priority(priority);
        }

        let policy = self.full_policy();
        if policy != json!({}) {
            hook.0["policy"] = policy;
        }
        hook
    }
}

/// Returns a policy as JSON, without an empty list of budgets. The engine reads that list as "no budgets", and would
/// not pass the parent's budgets on.
pub(crate) fn inheriting_budgets(policy: &ExecutionPolicy) -> Value {
    let mut json = json!(policy);
    if let Some(members) = json.as_object_mut().filter(|_| policy.budget_ids.is_empty()) {
        members.remove("budget_ids");
    }
    json
}
