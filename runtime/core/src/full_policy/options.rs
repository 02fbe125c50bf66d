//! Lists the options. Each field has the name of its JSON member, except for `base` and `duplicates`.

use super::duplicates::Duplicates;
use crate::hook::Hook;
use crate::ids::{LaneId, QuotaPolicyId};
use crate::mailbox::MailboxPolicy;
use crate::policy::ExecutionPolicy;
use crate::time::TimestampMs;
use crate::trace::TraceContext;
use std::sync::Arc;

/// All options of an execution.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    /// The options of the first release. `None` if no policy was given, or only a trace context.
    pub(crate) base: Option<ExecutionPolicy>,
    pub(crate) after_failure: Option<Hook>,
    pub(crate) quota_policy_id: Option<QuotaPolicyId>,
    pub(crate) quota_key: Option<Arc<str>>,
    pub(crate) fair_key: Option<Arc<str>>,
    pub(crate) group: Option<String>,
    /// The time of the group's root, which a parent passes to its children.
    pub(crate) group_since: Option<TimestampMs>,
    pub(crate) retention_ms: Option<u64>,
    pub(crate) start_within_ms: Option<u64>,
    /// In a request, the caller's date. When read from a record, the start deadline that is in force.
    pub(crate) start_by: Option<TimestampMs>,
    pub(crate) trace_context: Option<TraceContext>,
    pub(crate) mailbox: Option<MailboxPolicy>,
    pub(crate) spread: bool,
    /// The options of the idempotency key. A create reads them first, to find a duplicate before it checks the rest.
    pub(crate) duplicates: Duplicates,
    /// The shared lanes that a confined caller may use. The access guard sets it.
    pub(crate) confined: Option<Vec<LaneId>>,
}
