//! Reads of executions, attempts and lanes.

pub mod describe_execution;
pub mod get_execution_namespace;
pub mod get_execution_result;
pub mod list_attempts;
pub mod list_executions;
pub mod list_lanes;
pub mod read_current_attempt_index;
pub mod read_exec_core_fields;
pub mod read_execution_context;
pub mod read_execution_info;
pub mod read_execution_state;
pub mod read_total_attempt_count;
