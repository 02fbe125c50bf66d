//! Holds the fields that most executions lack. They take no stored byte while all are unset.

use super::Extensions;
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::QuotaPolicyId;
use crate::policy::Members;
use crate::trace::TraceContext;

/// The optional end of an execution's record.
#[derive(Clone, Debug, Default, PartialEq, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub struct Extras {
    /// The quota policy that admits it.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// Its standing with its budgets and its quota policy.
    pub gate: super::limits::Gate,
    /// The time for which it is kept after its end.
    pub retention_ms: Option<u64>,
    /// The span that submitted it.
    pub trace_context: Option<TraceContext>,
    /// The last bulk job that changed it.
    pub bulk_id: Option<crate::ids::BulkId>,
    /// The lease epoch in which it was aged. The next lease ends the effect.
    pub aged_in: Option<crate::ids::LeaseEpoch>,
    /// The key of its create, which is removed with it.
    pub idempotency_key: Option<std::sync::Arc<str>>,
    /// True once its removal has begun.
    pub being_removed: bool,
    /// True once an attempt has appended a frame.
    pub has_stream: bool,
    /// Its tagged fields. It stays the last field.
    pub extensions: Extensions,
}

impl Extras {
    /// The names of the members that `ExecutionPolicy` lacks. [`Self::from_policy`] reads those that are stored.
    pub const POLICY_MEMBERS: &[&str] = &[
        "after_failure",
        "debounce_max_ms",
        "debounce_waits",
        "fair_key",
        "group",
        "keep_key",
        "mailbox",
        "on_duplicate",
        "quota_key",
        "quota_policy_id",
        "retention_ms",
        "spread",
        "start_by",
        "start_within_ms",
        "submit_token",
        "trace_context",
    ];

    /// The members that an undo or a hook ignores, because it must not end unrun. Its task may have other uses.
    pub(crate) const NOT_FOR_CLEANUP: [&str; 3] = ["group", "start_by", "start_within_ms"];

    /// Reads the fields that a policy's JSON sets.
    pub fn from_policy(json: &[u8]) -> Result<Self, EngineError> {
        Self::from_members(&Members::split(json)?)
    }

    pub(crate) fn from_members(members: &Members<'_>) -> Result<Self, EngineError> {
        let (mut extras, quota_key) = Self::read(members)?;
        quota_key.map_or(Ok(()), |name| extras.set_quota_key(name.into()))?;
        Ok(extras)
    }

    /// Checks the same members, but lets a key go without a quota policy. A builder or a parent may still add one.
    pub fn check_members(json: &[u8]) -> Result<(), EngineError> {
        Self::read(&Members::split(json)?).map(drop)
    }

    /// Returns the first format that may hold the tags of a policy. Its create refuses one that is malformed.
    pub(crate) fn first_format_of(json: &[u8]) -> Format {
        Self::read(&Members::of(json)).map_or(Format::THREE, |(extras, _)| extras.extensions.first_format())
    }

    fn read(members: &Members<'_>) -> Result<(Self, Option<String>), EngineError> {
        // As for a deadline, 0 stands for none.
        let retention_ms = members.get::<u64>("retention_ms")?.filter(|ms| *ms > 0);
        crate::retention::check_age("policy.retention_ms", retention_ms)?;
        let mut extras = Self {
            quota_policy_id: members.get("quota_policy_id")?,
            trace_context: members.get("trace_context")?,
            retention_ms,
            ..Self::default()
        };
        members.get::<String>("fair_key")?.map_or(Ok(()), |key| extras.set_fair_key(&key))?;
        members.get::<serde_json::Value>("after_failure")?.map_or(Ok(()), |hook| extras.set_hook(&hook))?;
        extras.read_group(members)?;
        extras.read_start_deadline(members)?;
        Ok((extras, members.get("quota_key")?))
    }
}
