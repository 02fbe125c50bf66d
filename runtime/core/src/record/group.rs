//! Defines *groups*: work under one name that one call cancels, with all its descendants.
//! See `docs/design/workflows.md#cancelling-a-group`.
//!
//! The root execution names the group in its policy. Its descendants inherit the name and the root's time. A cancel
//! stores a cut-off time in every partition, and ends the members whose time is not after it.

use super::{Execution, Extension, Named, RecordKey, RecordKind, Tag};
use crate::error::EngineError;
use crate::ids::Namespace;
use crate::text;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use std::sync::Arc;

/// The tag that shows the group of an execution to searches and handlers. Only the engine sets it.
pub const GROUP_TAG: &str = "leasehold.group";

/// The place of an execution in a group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Membership {
    /// The name of the group.
    pub name: String,
    /// The creation time of its root. `None` if the execution is itself a root, whose own creation time counts.
    pub since: Option<TimestampMs>,
}

impl Extension for Membership {
    const TAG: u16 = Tag::Membership as u16;
}

impl Execution {
    /// Returns the name of its group, and the time of its root.
    pub fn group(&self) -> Result<Option<(String, TimestampMs)>, EngineError> {
        Ok(self.extension()?.map(|Membership { name, since }| (name, since.unwrap_or(self.spec.created_at))))
    }

    /// Makes [`GROUP_TAG`] agree with its group. A caller may have copied the tags of another execution.
    pub(crate) fn show_group(&mut self) -> Result<(), EngineError> {
        if let Some((name, _)) = self.group()? {
            Arc::make_mut(&mut self.tags).insert(GROUP_TAG.to_owned(), name);
            return crate::tags::validate_tags(&self.tags);
        }
        if self.tags.contains_key(GROUP_TAG) {
            Arc::make_mut(&mut self.tags).remove(GROUP_TAG);
        }
        Ok(())
    }
}

/// The last cancel of a group. Each partition of executions has a copy, and so has the system partition.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GroupCancel {
    /// The namespace of the group.
    pub namespace: Namespace,
    /// The name of the group.
    pub name: String,
    /// The members of roots that were created up to this time are cancelled.
    pub cut_off: TimestampMs,
    /// The reason that its members get.
    pub reason: String,
    /// The time of the timer that removes it.
    pub(crate) kept_until: TimestampMs,
}

impl GroupCancel {
    /// Returns a cancel. Refuses a malformed text with `invalid_input`.
    pub fn new(
        namespace: Namespace,
        name: String,
        reason: Option<String>,
        cut_off: TimestampMs,
    ) -> Result<Self, EngineError> {
        text::name("group", &name)?;
        // Each partition stores it, so it is shorter than other reasons.
        text::optional(text::label, "reason", reason.as_deref())?;
        let reason = reason.filter(|given| !given.is_empty()).unwrap_or_else(|| "its group was cancelled".to_owned());
        Ok(Self { namespace, name, cut_off, reason, kept_until: cut_off })
    }

    /// Returns the key of a group's record. The zero byte keeps the namespace and the name apart.
    pub(crate) fn key_of(namespace: &Namespace, name: &str) -> RecordKey {
        RecordKind::GroupCancel.key(&[namespace.as_str().as_bytes(), &[0], name.as_bytes()])
    }

    /// Returns true if it applies to an execution, whatever its state.
    pub fn covers(&self, execution: &Execution) -> Result<bool, EngineError> {
        Ok(execution.spec.namespace == self.namespace
            && execution.group()?.is_some_and(|(name, since)| name == self.name && since <= self.cut_off))
    }
}

impl Named for GroupCancel {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.namespace, &self.name)
    }
}
