//! Applies an operator's changes to executions: holds, priorities, start times, replays and tags.
//!
//! A *hold* is an operator's block on starting an execution.

pub(super) mod block_execution;
pub(super) mod bulk;
pub(super) mod change_priority;
pub(super) mod hold_execution;
pub(super) mod index_tags;
pub(super) mod notices;
pub(super) mod release_hold;
pub(super) mod replay_choice;
pub(super) mod replay_execution;
pub(super) mod reschedule_execution;
pub(super) mod saved_hold;
pub(super) mod set_execution_tag;
