//! Compares the policy of a submit with that of an existing execution, or with the defaults that a worker has declared
//! for its kind. A caller thus learns that the options of a duplicate submit were not applied, or that it departs from
//! the declaration.
//!
//! Dates (the delay and `start_by`), the trace context, `max_reclaim_count`, and the replace and debounce settings are
//! not compared. Nor is `start_within_ms` if the first execution predates format 7, or had none and has been replayed.
//!
//! If the first execution was deleted, a duplicate's `differs` is `["unknown"]`, which only `refuse_different` rejects.
//! Submits in the application's transaction are not compared.

use super::inherit::Role;
use super::options::Policy;
use crate::error::EngineError;
use crate::hook::Hook;
use crate::ids::LaneId;
use crate::policy::{ExecutionPolicy, RoutingRequirements, TimeoutPolicy};
use crate::record::Execution;
use serde_json::Value;

/// The options that count as a difference if a submit sets them and the declaration does not.
const DECLARED_ONLY: [&str; 5] = ["retry_policy", "timeout_policy", "after_failure", "budget_ids", "quota_policy_id"];

impl Policy {
    /// Returns the JSON names of the options that differ from those of an existing execution.
    pub(crate) fn differences_from_record(mut self, existing: &Execution) -> Result<Vec<&'static str>, EngineError> {
        if !existing.knows_start_within() {
            // The record does not show which value the first submit had, so leave the option out of the comparison.
            self.start_within_ms = None;
        }
        self.differences(&Self::of(existing)?)
    }

    /// Returns the JSON names of the options in which a submit departs from its task's declaration.
    ///
    /// A submit may add options of its own, such as keys or a group.
    ///
    /// # Errors
    ///
    /// Those of [`Self::parse`].
    pub fn differences_from_declared(self, declared: Self) -> Result<Vec<&'static str>, EngineError> {
        let declared = declared.normalized();
        let set_by_task = declared.differences(&Self::default())?;

        let mut names = self.normalized().differences(&declared)?;
        names.retain(|name| set_by_task.contains(name) || DECLARED_ONLY.contains(name));
        Ok(names)
    }

    /// Removes the differences between how a person types an option and how an SDK declares it.
    fn normalized(mut self) -> Self {
        if let Some(base) = &mut self.base {
            base.retry_policy.take_if(|retries| retries.max_retries == 0);
            base.timeout_policy.take_if(|timeout| time_limits(timeout) == [None, None]);
            base.routing_requirements.take_if(|routing| *routing == RoutingRequirements::default());
            base.budget_ids.sort_unstable();
        }
        self.after_failure =
            self.after_failure.map(|hook| Hook { execution_kind: hook.execution_kind, ..Hook::default() });
        self
    }

    /// Returns the JSON names of the compared options whose values differ.
    fn differences(&self, other: &Self) -> Result<Vec<&'static str>, EngineError> {
        let default = ExecutionPolicy::default();
        let of_base = compare_base(self.base.as_ref().unwrap_or(&default), other.base.as_ref().unwrap_or(&default));
        let hook = ("after_failure", is_same_hook(self.after_failure.as_ref(), other.after_failure.as_ref())?);
        let mailbox = ("mailbox", self.mailbox == other.mailbox);
        // Of the options of the idempotency key, a record keeps only this one.
        let keep_key = ("keep_key", self.duplicates.keeps_key() == other.duplicates.keeps_key());

        let all = of_base.into_iter().chain([hook]).chain(self.compare_options(other)).chain([mailbox, keep_key]);
        Ok(all.filter(|(_, is_same)| !is_same).map(|(name, _)| name).collect())
    }
}

/// Returns the name of each compared option, with true if both policies have the same value.
fn compare_base(own: &ExecutionPolicy, other: &ExecutionPolicy) -> [(&'static str, bool); 11] {
    let ExecutionPolicy {
        priority,
        retry_policy,
        timeout_policy,
        suspension_policy,
        fallback_policy,
        max_replay_count,
        budget_ids,
        routing_requirements,
        dedup_window_ms,
        stream_policy,
        max_signals_per_execution,
        // A date changes from one try of a submit to the next.
        delay_until: _,
        // The stored default depends on the release that created the execution.
        max_reclaim_count: _,
    } = own;

    [
        ("priority", *priority == other.priority),
        ("retry_policy", *retry_policy == other.retry_policy),
        ("timeout_policy", timeout_policy.as_ref().map(time_limits) == other.timeout_policy.as_ref().map(time_limits)),
        ("suspension_policy", *suspension_policy == other.suspension_policy),
        ("fallback_policy", *fallback_policy == other.fallback_policy),
        ("max_replay_count", *max_replay_count == other.max_replay_count),
        ("budget_ids", *budget_ids == other.budget_ids),
        ("routing_requirements", *routing_requirements == other.routing_requirements),
        ("dedup_window_ms", *dedup_window_ms == other.dedup_window_ms),
        ("stream_policy", *stream_policy == other.stream_policy),
        ("max_signals_per_execution", *max_signals_per_execution == other.max_signals_per_execution),
    ]
}

/// Returns the compared parts of a timeout policy: the attempt's timeout and the execution's deadline.
const fn time_limits(timeout: &TimeoutPolicy) -> [Option<u64>; 2] {
    let TimeoutPolicy { attempt_timeout_ms, execution_deadline_ms, max_reclaim_count: _ } = *timeout;
    [attempt_timeout_ms, execution_deadline_ms]
}

/// Compares two failure hooks with their defaults filled in, because one SDK writes a default that another omits.
fn is_same_hook(own: Option<&Hook>, other: Option<&Hook>) -> Result<bool, EngineError> {
    let Some((own, other)) = own.zip(other).filter(|(own, other)| own != other) else { return Ok(own == other) };

    let with_defaults = |hook: &Hook| {
        let Hook { execution_kind, lane_id, priority, tags, policy } = hook.clone();
        let lane_id = lane_id.unwrap_or_else(|| LaneId::new("default"));
        let task = (execution_kind, lane_id, priority.unwrap_or(0), tags.unwrap_or_default());

        let mut policy = policy.unwrap_or_default();
        Policy::default().pass_on(Role::Hook, &mut policy);
        Policy::parse(Value::Object(policy).to_string().as_bytes()).map(|policy| (task, policy))
    };
    let (own_task, own_policy) = with_defaults(own)?;
    let (other_task, other_policy) = with_defaults(other)?;
    Ok(own_task == other_task && own_policy.differences(&other_policy)?.is_empty())
}
