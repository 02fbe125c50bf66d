//! Checks the work that a [confined caller](crate#terms) submits.
//!
//! The work must be in a lane that the caller may use, and have the caller's budgets and quota, its *limits*. It must
//! also stay within the caller's *ceilings*, the highest priority and the longest retention that it may set.
//!
//! Every call that creates an execution or sets its payload is checked here, whatever its route:
//!
//! * New work goes through [`Checked::check_new_work`], which also adds the caller's limits to its policy.
//! * Work that is already stored must have those limits. [`Checked::check_schedule_target`] checks the work of a
//!   schedule, and [`Checked::check_could_create`] an execution.
//!
//! The `after_failure` task in a policy, its hook, is checked like any other work.

use super::Checked;
use crate::denial::Denial;
use leasehold_contract::{
    EngineError, EngineResult, ExecutionInfo, JsonText, MailboxAddress, MailboxPolicy, ReadExecutionPolicy,
};
use leasehold_core::command::Duplicates;
use leasehold_core::error::ValidationKind;
use leasehold_core::hook::Hook;
use leasehold_core::ids::{BudgetId, LaneId, QuotaPolicyId};
use leasehold_core::policy::ExecutionPolicy;
use leasehold_core::record::Extras;
use serde_json::{Map, Value, json};
use std::fmt::Display;

/// The names of three fields in a policy's JSON.
const BUDGETS: &str = "budget_ids";
const HOOK: &str = "after_failure";
const QUOTA: &str = "quota_policy_id";

/// Returns the error for a policy that cannot be read.
pub(super) fn malformed(detail: String) -> EngineError {
    EngineError::validation(ValidationKind::InvalidPolicyJson, detail)
}

/// Returns the name of the actor to which a policy sends its execution.
pub(super) fn actor_of(policy: Option<&[u8]>) -> EngineResult<Option<String>> {
    Ok(MailboxPolicy::from_policy(policy.unwrap_or_default())?.filter(|to| to.actor).map(|to| to.name))
}

/// The properties of a new execution that are checked, apart from its policy.
#[derive(Clone, Copy, Default)]
pub(super) struct NewWork<'a> {
    /// The lane. By default it is the actor's, or else `default`.
    pub lane: Option<&'a LaneId>,
    pub priority: i32,
    /// The actor that receives it, if it is a message.
    pub actor: Option<&'a str>,
    /// The budgets that it inherits from its parent if its policy names none.
    pub inherited: &'a [BudgetId],
}

impl NewWork<'_> {
    pub fn lane(&self) -> EngineResult<LaneId> {
        match (self.lane, self.actor) {
            (Some(lane), _) => Ok(lane.clone()),
            (None, Some(actor)) => MailboxAddress::lane_of(actor),
            (None, None) => Ok(LaneId::new("default")),
        }
    }
}

/// Returns a hook as new work, with its policy. A hook inherits no lane, priority or limits.
fn work_of(hook: &Hook) -> (NewWork<'_>, String) {
    let work = NewWork { lane: hook.lane_id.as_ref(), priority: hook.priority.unwrap_or(0), ..NewWork::default() };
    (work, Value::Object(hook.policy.clone().unwrap_or_default()).to_string())
}

impl Checked {
    /// Rejects a lane to which the caller may not submit.
    pub(super) fn check_lane(&self, lane: &LaneId) -> EngineResult<()> {
        match self.caller.confinement() {
            Some(own) if !self.caller.may_use_lane(lane) => Err(Denial::LaneRefused.error(format!(
                "{} cannot submit to the lane {lane}; \
                 use a lane named {own}:NAME, or a shared lane that was granted to the API key with --lane",
                self.caller.name()
            ))),
            _ => Ok(()),
        }
    }

    /// Rejects a value above the ceiling `most`, if there is one.
    fn check_ceiling<T: PartialOrd + Display + Copy>(
        &self,
        field: &str,
        given: T,
        most: Option<T>,
    ) -> EngineResult<()> {
        most.filter(|most| given > *most).map_or(Ok(()), |most| {
            Err(Denial::LimitRefused
                .error(format!("{field}: the highest value that {} may set is {most}", self.caller.name())))
        })
    }

    pub(super) fn check_priority(&self, priority: i32) -> EngineResult<()> {
        self.check_ceiling("priority", priority, self.caller.max_priority())
    }

    pub(super) fn check_retention(&self, ms: u64) -> EngineResult<()> {
        self.check_ceiling("retention_ms", ms, self.caller.max_retention_ms())
    }

    fn check_lane_and_priority(&self, work: NewWork<'_>) -> EngineResult<()> {
        self.check_lane(&work.lane()?)?;
        self.check_priority(work.priority)
    }

    /// Checks new work. Returns its policy with the caller's limits added, or `None` if the policy needs no change.
    ///
    /// A message to an actor must also pass [`Self::check_receiver`].
    pub(super) fn check_new_work(&self, work: NewWork<'_>, policy: Option<&[u8]>) -> EngineResult<Option<String>> {
        self.check_lane_and_priority(work)?;
        self.with_own_limits(policy, work.inherited)
    }

    /// Checks new work, including the receiver of a message, and adds the caller's limits to its policy.
    pub(super) async fn confine_new_work(&self, work: NewWork<'_>, policy: &mut Option<JsonText>) -> EngineResult<()> {
        self.check_receiver(work).await?;
        if let Some(json) = self.check_new_work(work, policy.as_ref().map(|json| &json.bytes()[..]))? {
            *policy = Some(JsonText::new(json).ok_or_else(|| {
                malformed("the caller's budgets and quota could not be added to the policy".to_owned())
            })?);
        }
        Ok(())
    }

    /// Checks the work that a stored schedule submits. It must have the caller's limits, and may have others too.
    pub(super) fn check_schedule_target(&self, work: NewWork<'_>, policy: Option<&[u8]>) -> EngineResult<()> {
        self.check_lane_and_priority(work)?;
        let json = policy.unwrap_or(b"{}");
        let extras = Extras::from_policy(json)?;
        if let Some(hook) = extras.hook()? {
            let (work, policy) = work_of(&hook);
            self.check_schedule_target(work, Some(policy.as_bytes()))?;
        }
        self.check_retention(extras.retention_ms.unwrap_or(0))?;
        self.check_has_limits(&ExecutionPolicy::from_json(json)?.budget_ids, extras.quota_policy_id)
    }

    /// Checks that a stored execution is in a lane that the caller may use, and has the caller's limits.
    pub(super) async fn check_could_create(&self, execution: &ExecutionInfo) -> EngineResult<()> {
        self.check_lane(&execution.lane_id)?;
        if self.caller.limits().is_empty() {
            return Ok(());
        }
        let terms = self.engine().read_execution_policy(ReadExecutionPolicy::new(execution.execution_id)).await?;
        self.check_has_limits(&terms.budget_ids, terms.quota_policy_id)
    }

    /// Rejects stored work that lacks one of the caller's budgets or its quota.
    fn check_has_limits(&self, budgets: &[BudgetId], quota: Option<QuotaPolicyId>) -> EngineResult<()> {
        let own = self.caller.permissions();
        let name = self.caller.name();
        if own.budget_ids.iter().all(|id| budgets.contains(id))
            && own.quota_policy_id.is_none_or(|id| Some(id) == quota)
        {
            return Ok(());
        }
        Err(Denial::LimitRefused.error(format!(
            "this work was created without the budgets or quota of {name}; \
             submit it or set its schedule again as {name}"
        )))
    }

    /// Checks a hook as new work, and returns it with the caller's limits added.
    fn confine_hook(&self, given: &Value) -> EngineResult<Value> {
        // This parser rejects a hook inside a hook, which ends the recursion through `check_new_work`.
        let mut hook = Extras::from_policy(json!({HOOK: given}).to_string().as_bytes())?.hook()?.unwrap_or_default();
        let (work, policy) = work_of(&hook);
        if let Some(json) = self.check_new_work(work, Some(policy.as_bytes()))? {
            hook.policy = serde_json::from_str(&json).map_err(|error| malformed(error.to_string()))?;
        }
        Ok(json!(hook))
    }

    /// Checks a policy, and returns it with the caller's limits added. Returns `None` if it needs no change.
    pub(super) fn with_own_limits(
        &self,
        policy: Option<&[u8]>,
        inherited: &[BudgetId],
    ) -> EngineResult<Option<String>> {
        let permissions = self.caller.permissions();
        let json = policy.unwrap_or(b"{}");
        let mut members: Map<String, Value> = serde_json::from_slice(json)
            .map_err(|error| ExecutionPolicy::from_json(json).err().unwrap_or_else(|| malformed(error.to_string())))?;
        let given = |name| members.get(name).filter(|value| !value.is_null()).cloned();

        // The policy may name only the caller's own limits.
        let named = given(BUDGETS).map(serde_json::from_value::<Vec<BudgetId>>).transpose();
        let named = named.map_err(|error| malformed(format!("{BUDGETS}: {error}")))?;
        for id in named.iter().flatten() {
            self.check_limit("budget", id, permissions.budget_ids.contains(id))?;
        }
        let quota = given(QUOTA).map(serde_json::from_value::<QuotaPolicyId>).transpose();
        if let Some(id) = quota.map_err(|error| malformed(format!("{QUOTA}: {error}")))? {
            self.check_limit("quota policy", &id, permissions.quota_policy_id == Some(id))?;
        }

        // By making up new keys, a caller could get more than its quota, or more than its share of a lane.
        for (member, gain) in [("quota_key", "the whole quota"), ("fair_key", "its own share of the lane")] {
            if given(member).is_some() {
                let detail = format!(
                    "{member}: a namespace-scoped API key cannot set this option, \
                     because each value would get {gain}; leave it out"
                );
                return Err(Denial::LimitRefused.error(detail));
            }
        }

        // A value that is not a whole number passes here, because the engine rejects it.
        self.check_retention(given("retention_ms").and_then(|ms| ms.as_u64()).unwrap_or(0))?;

        if let Some(hook) = given(HOOK) {
            members.insert(HOOK.to_owned(), self.confine_hook(&hook)?);
        }

        // A debounce or replace changes the execution that holds the idempotency key. Only the partition knows which
        // one that is, so it gets the caller's shared lanes and checks that execution itself.
        let changes_holder = Duplicates::from_policy(json)?.changes_holder();
        members.extend(changes_holder.then(|| ("confined".to_owned(), json!(permissions.lanes))));

        // The caller's budgets all apply, even if the policy names only some. Listing them would switch off
        // inheritance, so the inherited budgets are listed too.
        if !permissions.budget_ids.is_empty() {
            let others = inherited.iter().filter(|id| named.is_none() && !permissions.budget_ids.contains(id));
            members.insert(
                BUDGETS.to_owned(),
                permissions.budget_ids.iter().chain(others).map(ToString::to_string).collect(),
            );
        }
        members.extend(permissions.quota_policy_id.map(|id| (QUOTA.to_owned(), id.to_string().into())));

        // Return the policy only if something was added to it.
        let has_limits = !permissions.budget_ids.is_empty() || permissions.quota_policy_id.is_some();
        Ok((has_limits || changes_holder).then(|| Value::Object(members).to_string()))
    }
}
