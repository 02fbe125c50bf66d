//! Taking work and waiting for its end.

pub mod poll_tasks;
pub mod wait_terminal;
