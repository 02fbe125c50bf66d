//! Holds the fields that most executions lack. They take no stored byte while all are unset.

use super::Extensions;
use crate::ids::QuotaPolicyId;
use crate::trace::TraceContext;

/// The optional end of an execution's record.
#[derive(Clone, Debug, Default, PartialEq, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub struct Extras {
    /// The quota policy that admits it.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// Its admission state with its budgets and its quota policy. `gate` is the released name; read it with
    /// `Execution::admission`.
    pub gate: super::limits::AdmissionState,
    /// The time for which the execution is kept after it finishes.
    pub retention_ms: Option<u64>,
    /// The span that submitted it.
    pub trace_context: Option<TraceContext>,
    /// The last bulk job that changed it.
    pub bulk_id: Option<crate::ids::BulkId>,
    /// The lease epoch in which it was *aged*: moved ahead of all priorities after a long wait. The next lease ends
    /// that.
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
}
