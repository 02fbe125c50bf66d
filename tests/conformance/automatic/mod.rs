//! Tests the transitions that the engine makes by itself as time passes.

pub mod cancel_flow_header;
pub mod claim;
pub mod create_execution;
pub mod create_waitpoint;
pub mod delay;
pub mod deliver_signal;
pub mod expire_execution;
pub mod fail_execution;
pub mod issue_claim_grant;
pub mod poll_tasks;
pub mod put_schedule;
mod reclaim_execution;
pub mod renew_lease;
pub mod submit_flow;
pub mod suspend;
pub mod wait_children;
pub mod write_steps;

/// The time that the next engine leaves to the holder of a usual lease.
const GRACE_MS: u64 = 35_000;
