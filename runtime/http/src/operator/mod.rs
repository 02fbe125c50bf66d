//! Routes that explain, move and repeat work.

pub(crate) mod compare_execution;
pub(crate) mod replay_flow;
pub(crate) mod reschedule_execution;

// Operations that share the route of another.
pub(crate) use crate::flows::{list_flow_members as list_member_statuses, list_flows as list_recent_flows};
pub(crate) use crate::reads::read_execution_info as read_execution_status;
