//! Creating executions and changing them from outside.

pub mod cancel;
pub mod cancel_execution;
pub mod change_priority;
pub mod create_execution;
pub mod create_executions;
pub mod expire_execution;
pub mod get_execution_tag;
pub mod progress;
pub mod promote_delayed;
pub mod replay_execution;
pub mod set_execution_tag;
