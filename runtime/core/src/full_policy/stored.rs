//! Writes a policy to an execution's record, and reads it back.
//!
//! The record has the `ExecutionPolicy` whole. `Extras` and its extensions (optional fields) hold the other options.

use super::duplicates::{Duplicates, KeepsKey};
use super::options::Policy;
use crate::error::EngineError;
use crate::mailbox::MailboxPolicy;
use crate::policy::Members;
use crate::record::group::Membership;
use crate::record::{Execution, Extras};

impl Policy {
    /// Returns the options that an execution's record has kept.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn of(execution: &Execution) -> Result<Self, EngineError> {
        let (group, group_since) = execution.group()?.unzip();
        let mailbox = execution.message()?.map(|message| MailboxPolicy {
            name: message.address.name,
            key: message.address.key,
            actor: message.is_actor,
            on_failure: Some(message.on_failure),
            idempotency_key: None,
        });

        Ok(Self {
            base: execution.spec.policy.as_deref().cloned(),
            after_failure: execution.hook()?,
            quota_policy_id: execution.quota_policy_id(),
            quota_key: execution.quota_key()?.map(|key| key.name),
            group,
            group_since,
            retention_ms: execution.own_retention_ms(),
            start_within_ms: execution.start_within_ms()?,
            start_by: execution.start_by(),
            trace_context: execution.extras.get().and_then(|extras| extras.trace_context.clone()),
            mailbox,
            duplicates: Duplicates { keep_key: Some(execution.has_extension::<KeepsKey>()), ..Duplicates::default() },
            ..Self::load_tagged(execution)?
        })
    }

    /// Returns the optional fields of a new record. Rejects a `quota_key` without a quota policy. The create stores
    /// `base`, `mailbox` and `duplicates` itself, because they depend on its other arguments.
    pub(crate) fn extras(&self) -> Result<Extras, EngineError> {
        let Self { after_failure, quota_key, group, group_since, start_within_ms, start_by, .. } = self;
        let mut extras = Extras {
            quota_policy_id: self.quota_policy_id,
            retention_ms: self.retention_ms,
            trace_context: self.trace_context.clone(),
            ..Extras::default()
        };
        self.store_tagged(&mut extras.extensions)?;
        if let Some(hook) = after_failure {
            extras.extensions.set(&hook.stored())?;
        }
        if let Some(key) = quota_key {
            extras.set_quota_key(key.clone())?;
        }
        if let Some(name) = group {
            extras.extensions.set(&Membership { name: name.clone(), since: *group_since })?;
        }
        extras.set_start_deadline(*start_within_ms, *start_by)?;
        Ok(extras)
    }
}

impl Extras {
    /// Reads the fields that a policy's JSON sets.
    pub fn from_policy(json: &[u8]) -> Result<Self, EngineError> {
        Policy::parse_extras(&Members::split(json)?)?.extras()
    }

    /// Validates the same options as [`Self::from_policy`], but accepts a `quota_key` without a quota policy. A builder
    /// or a parent may still add one.
    pub fn check_members(json: &[u8]) -> Result<(), EngineError> {
        Policy::parse_extras(&Members::split(json)?).map(drop)
    }
}
