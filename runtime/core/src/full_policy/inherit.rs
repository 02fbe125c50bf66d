//! Decides which options an execution inherits from the one that starts it: a child, an undo, a message to an actor, or
//! the [hook](crate::hook) that runs after a failure. The work of one request thus stays under the same limits, group
//! and trace, where that is safe.
//!
//! The request stays JSON here, because only JSON tells an absent option, which is inherited, from `null`, which opts
//! out. It also keeps the options that this release does not know.

use super::options::Policy;
use crate::ids::QuotaPolicyId;
use crate::mailbox::patient_retries;
use crate::trace::TraceContext;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// The options that an undo or a hook ignores, because they could end it before it has run.
const NOT_FOR_CLEANUP: [&str; 3] = ["group", "start_by", "start_within_ms"];

/// The relation of a new execution to the one that starts it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// A child of a workflow. Only a child inherits the budgets and the group.
    Child,
    /// An undo inherits no budget, because a spent budget may be why it runs.
    Undo,
    /// A message to an actor, or a task that an actor starts. It inherits no limit, so that one sender cannot block a
    /// shared actor.
    Message,
    /// A failure hook inherits no limit, because a limit may have caused the failure.
    Hook,
}

impl Policy {
    /// Completes the policy of a request with what it inherits from this one, and with the defaults of its role.
    /// An option that is not named here concerns only the execution that sets it.
    pub(crate) fn pass_on(&self, role: Role, request: &mut Map<String, Value>) {
        let Self { base, quota_policy_id, quota_key, fair_key, group, group_since, trace_context, mailbox, .. } = self;

        if role == Role::Hook {
            // In a hook's policy, `null` means the same as an absent option, and does not opt out.
            request.retain(|_, value| !value.is_null());
        }
        if matches!(role, Role::Undo | Role::Hook) {
            prepare_cleanup(role, request);
        }

        inherit(request, "fair_key", fair_key.as_ref());
        match role {
            // A child or an undo does not inherit the trace here. It gets the trace together with its link to the
            // parent, so that an earlier child that a replayed parent reuses gets it too.
            Role::Child | Role::Undo => {
                inherit(request, "quota_policy_id", quota_policy_id.as_ref());
                let named = request.get("quota_policy_id").and_then(|id| QuotaPolicyId::deserialize(id).ok());
                // A quota key belongs to its policy, so it is inherited only together with that policy.
                inherit(request, "quota_key", quota_key.as_ref().filter(|_| named == *quota_policy_id));
            }
            Role::Message if mailbox.as_ref().is_some_and(|mailbox| mailbox.actor) => {
                inherit(request, "trace_context", trace_context.as_ref().map(TraceContext::sent_by_actor));
            }
            Role::Message | Role::Hook => inherit(request, "trace_context", trace_context.as_ref()),
        }

        if role == Role::Child {
            inherit(request, "budget_ids", base.as_ref().map(|base| &base.budget_ids).filter(|ids| !ids.is_empty()));
            inherit(request, "group", group.as_ref());

            // `group_since` is the time of the group's root, which a cancel of the group compares with. A child that
            // names another group is itself a root of that group, and gets no such time.
            let is_same_group = request.get("group").and_then(Value::as_str) == group.as_deref();
            request.remove("group_since");
            inherit(request, "group_since", group_since.filter(|_| is_same_group));
        }
    }
}

/// Sets an option of the request, unless the request already has it, even as `null`.
fn inherit(request: &mut Map<String, Value>, name: &str, value: Option<impl Serialize>) {
    if let Some(value) = value {
        request.entry(name).or_insert_with(|| json!(value));
    }
}

/// Applies the defaults of an undo or a hook: nothing may end it before it has run, and it is retried.
fn prepare_cleanup(role: Role, request: &mut Map<String, Value>) {
    request.retain(|name, _| !NOT_FOR_CLEANUP.contains(&name.as_str()));

    // An undo that gives up leaves a charge in place, so it is retried for about a day. An empty object means
    // the default retries. A mailbox has its own default.
    if request.get("mailbox").is_none_or(Value::is_null) {
        let retries = || if role == Role::Undo { json!(patient_retries()) } else { json!({}) };
        request.entry("retry_policy").or_insert_with(retries);
    }
}
