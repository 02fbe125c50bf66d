//! Serves the routes on which workers claim tasks, and on which clients wait for an execution to finish.

pub(crate) mod claim_or_poll;
pub(crate) mod poll_tasks;
mod wait_terminal;

pub(crate) use poll_tasks::handle as poll_tasks;
pub(crate) use wait_terminal::handle as wait_terminal;
