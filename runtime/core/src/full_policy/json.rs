//! Converts an execution's `Policy` from and to JSON: it parses a submit's options, prints them for a reader, and
//! selects those that apply when the same work is submitted again.

use super::duplicates::Duplicates;
use super::options::Policy;
use crate::error::EngineError;
use crate::hook::Hook;
use crate::mailbox::MailboxPolicy;
use crate::policy::{ExecutionPolicy, Members};
use crate::text;
use crate::trace::without_trace;
use serde_json::{Value, json};

impl Policy {
    /// Parses a policy and checks each option. Whether the options fit together is checked by the create.
    ///
    /// # Errors
    ///
    /// `invalid_policy_json`, `invalid_input` or `invalid_capabilities`.
    pub fn parse(json: &[u8]) -> Result<Self, EngineError> {
        Self::parse_split(json, &Members::of(json))
    }

    /// [`Self::parse`] for JSON that is already split into its members.
    pub(crate) fn parse_split(json: &[u8], members: &Members<'_>) -> Result<Self, EngineError> {
        // A policy that holds only a trace context has no base, like a submit without a policy.
        let base = without_trace(json, members).as_deref().map(ExecutionPolicy::from_json).transpose()?;
        Ok(Self { base, ..Self::parse_without_base(members)? })
    }

    /// Parses all options that are not part of `ExecutionPolicy`.
    fn parse_without_base(members: &Members<'_>) -> Result<Self, EngineError> {
        Ok(Self {
            mailbox: MailboxPolicy::from_members(members)?,
            duplicates: Duplicates::from_members(members)?,
            confined: members.get("confined")?,
            ..Self::parse_extras(members)?
        })
    }

    /// Parses only the options that [`Self::extras`] stores.
    pub(super) fn parse_extras(members: &Members<'_>) -> Result<Self, EngineError> {
        let mut policy = Self {
            after_failure: members.get::<Value>("after_failure")?.as_ref().map(Hook::parse).transpose()?,
            group_since: members.get("group_since")?,
            ..Self::parse_options(members)?
        };
        // As for a deadline, 0 means none.
        policy.retention_ms.take_if(|ms| *ms == 0);

        crate::retention::check_age("policy.retention_ms", policy.retention_ms)?;
        text::optional(text::name, "fair_key", policy.fair_key.as_deref())?;
        text::optional(text::name, "group", policy.group.as_deref())?;
        if policy.start_within_ms == Some(0) {
            return Err(EngineError::invalid_input(
                "start_within_ms: must be greater than 0; leave it out for no start deadline",
            ));
        }
        Ok(policy)
    }

    /// Returns the options that apply after the create, with defaults filled in. Returns `null` if there are none.
    pub fn to_json(&self) -> Value {
        let mailbox = self
            .mailbox
            .as_ref()
            .map(|to| json!({"name": to.name, "key": to.key, "actor": to.actor, "on_failure": to.on_failure}));
        let hook = ("after_failure", json!(self.after_failure));
        let members = [hook].into_iter().chain(self.shown_options()).chain([("mailbox", json!(mailbox))]);

        let mut policy = json!(self.base);
        for (name, value) in members.filter(|(_, value)| !value.is_null()) {
            policy[name] = value;
        }
        policy
    }

    /// Returns the policy for submitting the same work again. It keeps durations and drops dates, which may be past.
    /// A copy is a new root without an idempotency key, and may come from another caller.
    #[must_use]
    pub fn for_copy(self) -> Self {
        let options = self.work_options();
        let base = self.base.map(|base| ExecutionPolicy { delay_until: None, ..base });
        Self { base, after_failure: self.after_failure, mailbox: self.mailbox, ..options }
    }
}
