//! Explaining, moving and repeating work.

pub mod compare_execution;
pub mod list_recent_flows;
pub mod read_execution_status;
pub mod replay_flow;
pub mod reschedule_execution;
