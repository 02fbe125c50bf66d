//! Suspends executions until signals arrive at their waitpoints, and resumes them.

pub(super) mod close_waitpoint;
pub(super) mod create_waitpoint;
pub(super) mod deliver_approval_signal;
pub(super) mod deliver_signal;
pub(super) mod expire_suspension;
pub(super) mod finished_waits;
pub(super) mod interrupted_wait;
pub(super) mod keyring;
pub(super) mod postponed_waits;
pub(super) mod quorum;
pub(super) mod resume_execution;
pub(super) mod retried_waits;
pub(super) mod suspend;
pub(super) mod wait_children;
pub(super) mod waiting;
