//! Starts, renews and ends leases, and handles a worker's calls under a lease that do not end its attempt.
//!
//! A lease expires unless its worker renews it. The next claim is then a *reclaim*, which starts a new attempt.

pub(super) mod append_frame;
pub(super) mod claim;
pub(super) mod decline_task;
pub(super) mod delay;
pub(super) mod fencing;
pub(super) mod give_back;
pub(super) mod grant_grace;
pub(super) mod leasing;
pub(super) mod mark_lease_expired_if_due;
pub(super) mod progress;
pub(super) mod renew_lease;
pub(super) mod revoke_lease;
pub(super) mod store_renewal;
pub(super) mod worker_calls;
