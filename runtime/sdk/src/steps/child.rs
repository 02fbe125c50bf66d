//! Builds the request for a child or an undo, which a step stores in the journal and the engine then creates.
//!
//! The builder's methods cannot fail. The first invalid argument is remembered, and later becomes the error of the
//! step.

use super::api::check_size;
use crate::codec::Codec;
use crate::queueing::{Queueing, ceil_ms, queueing_options};
use crate::task_defaults::{Definition, inheriting_budgets};
use bytes::Bytes;
use leasehold_core::ids::{BudgetId, LaneId, QuotaPolicyId};
use leasehold_core::policy::ExecutionPolicy;
use leasehold_core::steps::{ChildRequest, JsonText};
use leasehold_core::time::TimestampMs;
use serde::Serialize;
use serde_json::{Map, Value};
use std::time::Duration;

/// An execution that a step creates. It has its parent's lane, priority, limits and group unless it names its own.
///
/// An argument that is refused becomes the final error of the step.
///
/// A child also inherits the namespace and the trace, but not `after_failure`. A child with `spread` or `ordered_by`,
/// and an `ask`, are created in a later commit than their step, so a lookup by id may not find them immediately. Their
/// payloads and results are limited to 192 KiB.
///
/// Do not use a child's id as an idempotency key. The ids of children, undos and tasks that an actor starts may change
/// after a restore.
///
/// ```
/// # use leasehold_sdk::{Steps, TaskDef};
/// # use std::time::Duration;
/// const SURVEY: TaskDef<u64> = TaskDef::new("survey");
///
/// # async fn example(steps: Steps) -> anyhow::Result<()> {
/// // A detached child continues after its parent has ended.
/// steps.spawn("survey", SURVEY.child(&7).detached().delay(Duration::from_hours(24))).await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "a child does nothing until it is given to Steps"]
#[derive(Clone, Debug)]
pub struct Child {
    request: ChildRequest,
    policy: Option<Value>,
    budgets: Vec<BudgetId>,
    quota: Option<QuotaPolicyId>,
    delay: Option<Duration>,
    /// The options that decide how the child is queued, such as its mailbox and its `after_failure` task.
    pub(crate) queueing: Queueing,
    /// Further JSON fields of the policy. They replace the fields of the same name in `policy`.
    members: Map<String, Value>,
    /// The error about the first invalid argument.
    refused: Option<String>,
}

impl Child {
    /// Returns a child of a kind, with a payload that is passed unchanged.
    pub fn new(kind: impl Into<String>, payload: impl Into<Bytes>) -> Self {
        let request = ChildRequest::new(kind).with_payload(payload);
        let (queueing, members) = Default::default();
        Self { request, policy: None, budgets: Vec::new(), quota: None, delay: None, queueing, members, refused: None }
    }

    /// Returns a child of a kind, with a payload that is written as JSON.
    pub fn json(kind: impl Into<String>, payload: &(impl Serialize + ?Sized)) -> Self {
        match crate::json::to_vec(payload) {
            Ok(json) => Self::new(kind, json),
            Err(error) => {
                Self::new(kind, Bytes::new()).refuse(format!("the payload cannot be serialized as JSON: {error}"))
            }
        }
    }

    /// Sets the lane.
    pub fn lane(mut self, lane: impl AsRef<str>) -> Self {
        match LaneId::try_new(lane) {
            Ok(lane) => self.request.lane_id = Some(lane),
            Err(error) => return self.refuse(format!("lane: {error}")),
        }
        self
    }

    /// Sets the priority, 0 to 9000; higher runs first.
    pub const fn priority(mut self, priority: i32) -> Self {
        self.request.priority = Some(priority);
        self
    }

    /// Adds a label that searches can filter by. A key is in lower case and has a dot, as `shop.order` does.
    pub fn tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.request.tags.insert(key.into(), value.into());
        self
    }

    /// Sets the policy for retries, timeouts and routing.
    pub fn policy(self, policy: &ExecutionPolicy) -> Self {
        Self { policy: Some(inheriting_budgets(policy)), ..self }
    }

    /// Sets the policy as JSON. An unknown field is an error, which suggests the nearest known name.
    pub fn policy_json(self, json: impl AsRef<[u8]>) -> Self {
        match leasehold_input::policy(json.as_ref()) {
            Ok(checked) => self.with_policy(serde_json::from_slice(&checked)),
            Err(error) => self.refuse(error.to_string()),
        }
    }

    /// Attaches a budget, in place of the parent's budgets.
    pub fn budget(mut self, id: BudgetId) -> Self {
        self.budgets.push(id);
        self
    }

    /// Attaches a quota policy, in place of the parent's. If it is the parent's own, the child keeps the parent's key.
    pub const fn quota(mut self, id: QuotaPolicyId) -> Self {
        self.quota = Some(id);
        self
    }

    /// Applies the limits of its quota policy to this key alone, in place of the parent's key.
    ///
    /// The policy is that of [`Self::quota`], or else the parent's. A key has 1 to 256 bytes.
    pub fn quota_key(self, key: impl Into<String>) -> Self {
        self.with_member("quota_key", Value::String(key.into()))
    }

    queueing_options!();

    /// Stores the child in any partition instead of its parent's, so that all nodes coordinate a large fan-out.
    ///
    /// Without this option, one node coordinates all children, although any worker can run them. Measure before you use
    /// it: spreading needs extra commits, so it can slow down short children. It also limits the child's payload
    /// and result to 192 KiB each.
    pub fn spread(self) -> Self {
        self.with_member("spread", true)
    }

    /// Keeps the finished child for this long, in place of its lane's retention rule.
    pub fn keep_for(self, time: Duration) -> Self {
        self.with_member("retention_ms", u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
    }

    /// Starts it no earlier than this long after its spawn. An undo and a message take no delay.
    pub const fn delay(mut self, delay: Duration) -> Self {
        self.delay = Some(delay);
        self
    }

    /// Keeps it out of its parent's group. If it is also [detached](Self::detached), `cancel_all` does not reach it.
    pub fn without_group(self) -> Self {
        self.with_member("group", Value::Null)
    }

    /// Lets it expire at this time. A value that looks like Unix seconds instead of milliseconds is refused.
    pub fn deadline_at(mut self, at: TimestampMs) -> Self {
        match leasehold_input::instant_ms(at.0) {
            Ok(at) => self.request.execution_deadline_at = Some(at),
            Err(error) => return self.refuse(format!("deadline_at: {error}")),
        }
        self
    }

    /// Sets the idempotency key of a message to an actor.
    ///
    /// A later message to this actor and method with the same key does not run, even if another execution sends it. It
    /// gets the first message's outcome.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        match self.queueing.mailbox.as_mut().filter(|mailbox| mailbox.actor) {
            Some(mailbox) => mailbox.idempotency_key = Some(key.into()),
            None => return self.refuse("idempotency_key: only supported on messages to actors; remove it".to_owned()),
        }
        self
    }

    /// Lets the child run on when its parent ends without success. A chain of such children may have any length.
    pub const fn detached(mut self) -> Self {
        self.request.detached = true;
        self
    }

    /// Applies the lane, priority, policy, quota and `after_failure` task of a task's definition.
    pub(crate) fn with_defaults(mut self, task: &Definition) -> Self {
        self.request.priority = task.priority;
        self.policy = task.base_policy();
        self.quota = task.quota_id();
        self.queueing.hook = task.failure_hook();
        match task.lane {
            Some(lane) => self.lane(lane),
            None => self,
        }
    }

    /// Removes the delay, and returns it in milliseconds. Only a spawn can turn a delay into a time on the engine's
    /// clock, so `into_request` rejects a child that still has one.
    pub(super) fn take_delay(&mut self) -> Option<u64> {
        self.delay.take().map(ceil_ms)
    }

    /// Gives the methods of `queueing_options!` access to the options.
    const fn queueing(&mut self) -> &mut Queueing {
        &mut self.queueing
    }

    /// Sets one JSON field of the policy.
    pub(crate) fn with_member(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.members.insert(name.to_owned(), value.into());
        self
    }

    /// Adds the current span as its trace context, unless it has its own.
    pub(crate) fn traced(mut self) -> Self {
        let has_own = self.policy.as_ref().is_some_and(|policy| policy.get("trace_context").is_some());
        if let Some(trace) = leasehold_fleet::current_trace().filter(|_| !has_own) {
            self.members.entry("trace_context").or_insert_with(|| serde_json::json!(trace));
        }
        self
    }

    /// Returns true for a message to an actor that would outlive the failure of its parent.
    pub(super) fn is_tell(&self) -> bool {
        self.request.detached && self.queueing.mailbox.as_ref().is_some_and(|mailbox| mailbox.actor)
    }

    fn with_policy(mut self, policy: serde_json::Result<Value>) -> Self {
        match policy {
            Ok(policy) => self.policy = Some(policy),
            Err(error) => return self.refuse(format!("policy: {error}")),
        }
        self
    }

    /// Remembers an invalid argument, unless an earlier one was invalid too.
    fn refuse(mut self, reason: String) -> Self {
        self.refused.get_or_insert(reason);
        self
    }

    /// Returns the request, or the reason why it is refused.
    pub(crate) fn into_request(self, codec: &Codec) -> Result<Box<ChildRequest>, String> {
        let Self { mut request, policy, budgets, quota, delay, queueing, members, refused } = self;
        if let Some(reason) = refused {
            return Err(reason);
        }
        if delay.is_some() {
            return Err("delay: only supported on a child that a step spawns; sleep in the handler instead".to_owned());
        }
        let mut policy = policy.unwrap_or_default();
        leasehold_input::attach_limits(&mut policy, &budgets, quota);
        queueing.attach(&mut policy)?;
        for (name, value) in members {
            policy[name] = value;
        }
        request.policy = if policy.is_null() { None } else { JsonText::new(policy.to_string()) };
        check_size("the child", codec.size(request.size())).map(|()| Box::new(request))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_policy_without_limits_leaves_the_parents_in_force() {
        let request = Child::json("kind", &()).policy(&ExecutionPolicy::default()).into_request(&Codec::new()).unwrap();
        let policy: Value = serde_json::from_slice(request.policy.unwrap().bytes()).unwrap();
        assert_eq!((policy.get("budget_ids"), policy.get("quota_policy_id")), (None, None));
    }
}
