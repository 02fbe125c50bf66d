//! Routes that hand out tasks and wait for their end.

pub(crate) mod claim_or_poll;
pub(crate) mod poll_tasks;
mod wait_terminal;

pub(crate) use poll_tasks::handle as poll_tasks;
pub(crate) use wait_terminal::handle as wait_terminal;
