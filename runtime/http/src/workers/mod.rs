//! Routes by which workers claim executions.

pub(crate) mod claim;
pub(crate) mod claim_for_worker;
pub(crate) mod claim_one;
pub(crate) mod poll_tasks;
