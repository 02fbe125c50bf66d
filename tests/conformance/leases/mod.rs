//! Claims, leases and their ends.
//!
//! No state or argument of the contract leads to these codes:
//!
//! * `lease_conflict`, `active_attempt_exists`: a runnable execution is unowned and its attempt does not run.
//! * `no_active_lease`: an active execution has a lease.
//! * `invalid_capabilities`: a capability set is checked when it is made.
//! * `invalid_blocking_reason`: the reasons are an enumeration.

pub mod block_execution_for_admission;
pub mod block_route;
pub mod claim;
pub mod complete;
pub mod complete_execution;
pub mod delay;
pub mod fail;
pub mod fail_execution;
pub mod list_expired_leases;
pub mod mark_lease_expired_if_due;
pub mod renew;
pub mod renew_lease;
pub mod revoke_lease;
pub mod unblock_execution;
pub mod wait_children;
