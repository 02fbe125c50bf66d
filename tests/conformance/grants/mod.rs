//! The grant cycle: a claim in two steps.

pub mod claim_execution;
pub mod claim_for_worker;
pub mod claim_from_resume_grant;
pub mod claim_resumed_execution;
pub mod issue_claim_grant;
pub mod issue_grant_and_claim;
pub mod issue_reclaim_grant;
pub mod reclaim_execution;
pub mod scan_eligible_executions;
