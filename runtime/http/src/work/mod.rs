//! Routes that hand out tasks and wait for their end.

pub(crate) mod claim_or_poll;
pub(crate) mod poll_tasks;
pub(crate) mod wait_terminal;

// An operation that shares the route of another.
