//! Defines `Policy`, which holds all options of an execution in one type. Each field has the name of its JSON field,
//! except for `base` and `duplicates`, which each stand for several.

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
    /// The task that starts if the execution fails or expires.
    pub(crate) after_failure: Option<Hook>,
    /// The quota policy that must admit each claim.
    pub(crate) quota_policy_id: Option<QuotaPolicyId>,
    /// The key, such as a customer, to which the quota policy applies its limits separately.
    pub(crate) quota_key: Option<Arc<str>>,
    /// The key, such as a customer, that takes turns with the other keys in a fair lane.
    pub(crate) fair_key: Option<Arc<str>>,
    /// The name under which one call can cancel this execution together with others.
    pub(crate) group: Option<String>,
    /// The creation time of the ancestor that named the group, which a parent passes to its children. A cancel of the
    /// group applies only if it is not earlier than this time.
    pub(crate) group_since: Option<TimestampMs>,
    /// The time for which the execution is kept after it finishes, instead of the lane's retention rule.
    pub(crate) retention_ms: Option<u64>,
    /// The time after it becomes due within which the execution must start, or else it expires.
    pub(crate) start_within_ms: Option<u64>,
    /// In a request, the caller's date. When read from a record, the start deadline that is in force.
    pub(crate) start_by: Option<TimestampMs>,
    /// The span that submitted the execution.
    pub(crate) trace_context: Option<TraceContext>,
    /// The mailbox that the execution joins.
    pub(crate) mailbox: Option<MailboxPolicy>,
    /// The options of the idempotency key. A create reads them first, to find a duplicate before it checks the rest.
    pub(crate) duplicates: Duplicates,
    /// The shared lanes that the caller may use, if its API key is confined to one namespace. The server's permission
    /// check sets it.
    pub(crate) confined: Option<Vec<LaneId>>,
}
