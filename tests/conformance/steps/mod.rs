//! The journals of steps.

pub mod list_steps;
pub mod replay_steps;
pub mod send_message;
pub mod write_steps;
