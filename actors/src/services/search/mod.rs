//! Answers an operator's questions: which executions there are, why one waits, and who has to vote.

mod approvals;
mod executions;
mod explain;
mod find;
mod history;
mod lookups;
mod tree;

pub(crate) use approvals::list_approvals;
pub(crate) use executions::scan;
pub(crate) use explain::explain_execution;
pub(crate) use find::search_executions;
pub(crate) use history::{list_execution_events, seek};
pub(crate) use lookups::{find_execution, read_execution_policy};
pub(crate) use tree::review_replay;

use leasehold_backend::PAGE_MAX;
use leasehold_contract::{EngineError, EngineResult};

/// Returns the length of a page.
fn page_length(limit: Option<u32>) -> EngineResult<usize> {
    match limit.unwrap_or(50) as usize {
        limit @ 1..=PAGE_MAX => Ok(limit),
        limit => Err(EngineError::invalid_input(format!("limit: must be from 1 to {PAGE_MAX}, but is {limit}"))),
    }
}
