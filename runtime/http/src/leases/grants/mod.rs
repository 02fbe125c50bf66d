//! Routes of the grant cycle: a worker is first promised an execution, and then claims it.

pub(crate) mod claim_execution;
pub(crate) mod claim_for_worker;
pub(crate) mod claim_from_resume_grant;
pub(crate) mod claim_resumed_execution;
pub(crate) mod issue_claim_grant;
pub(crate) mod issue_grant_and_claim;
pub(crate) mod issue_reclaim_grant;
pub(crate) mod reclaim_execution;
pub(crate) mod scan_eligible_executions;

/// The longest a grant may last, in milliseconds.
const GRANT_TTL_MS_MAX: u64 = 60_000;
