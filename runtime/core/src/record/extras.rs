//! Holds the fields that most executions lack, such as a quota policy or a trace context. They take no stored byte
//! while all are unset, which keeps the record of a plain execution small.

use super::Extensions;
use crate::ids::QuotaPolicyId;
use crate::trace::TraceContext;

/// The optional end of an execution's record.
#[derive(Clone, Debug, Default, PartialEq, bincode::Encode, bincode::Decode)]
#[non_exhaustive]
pub struct Extras {
    /// The quota policy that admits it.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// The state of its admission by its budgets and its quota policy. The name `gate` stays because it has been
    /// released. Read the field with `Execution::admission`.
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
    /// The idempotency key of its create, whose record retention deletes together with the execution.
    pub idempotency_key: Option<std::sync::Arc<str>>,
    /// True once retention has begun to delete it.
    pub being_removed: bool,
    /// True once an attempt has written to its output stream.
    pub has_stream: bool,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}
