//! Grants, claims of named executions, leases and what ends them.

pub(crate) mod block_execution_for_admission;
pub(crate) mod claim;
pub(crate) mod complete;
pub(crate) mod delay;
pub(crate) mod fail;
mod grants;
pub(crate) mod list_expired_leases;
pub(crate) mod mark_lease_expired_if_due;
pub(crate) mod renew;
pub(crate) mod revoke_lease;
pub(crate) mod unblock_execution;
pub(crate) mod wait_children;

pub(crate) use grants::*;

// Operations that share the route of another.
pub(crate) use {
    block_execution_for_admission as block_route, complete as complete_execution, fail as fail_execution,
    renew as renew_lease,
};
