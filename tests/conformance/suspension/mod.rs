//! Suspensions, waitpoints, signals and the key ring.
//!
//! No state or argument of the contract leads to these codes:
//!
//! * `waitpoint_not_token_bound`: every waitpoint is made with its token.
//! * `waitpoint_not_open`: pending, active and closed waitpoints each have their own answer.
//! * `waitpoint_pending_use_buffer_script`: a pending waitpoint keeps its signals.
//! * `waitpoint_already_exists` of `create_waitpoint`: the engine mints the id.
//! * `waitpoint_not_found` of `deliver_signal`: an active waitpoint is part of the open suspension.
//! * The codes of tokens, for approvals: an approval presents no token.

pub mod close_waitpoint;
pub mod create_waitpoint;
pub mod deliver_approval_signal;
pub mod deliver_signal;
pub mod expire_suspension;
pub mod list_pending_waitpoints;
pub mod list_suspended;
pub mod list_waitpoint_hmac_kids;
pub mod observe_signals;
pub mod read_suspension;
pub mod read_waitpoint_token;
pub mod resume_execution;
pub mod rotate_waitpoint_hmac_secret_all;
pub mod seed_waitpoint_hmac_secret;
pub mod suspend;
pub mod suspend_by_triple;

use leasehold_contract::ListPendingWaitpoints;
use leasehold_core::error::EngineError;
use leasehold_core::ids::ExecutionId;

/// The words in which an argument was refused.
fn detail(error: &EngineError) -> &str {
    match error {
        EngineError::Validation { detail, .. } => detail,
        other => panic!("not about an argument: {other:?}"),
    }
}

/// Arguments that list what an execution waits for.
const fn list(execution_id: ExecutionId) -> ListPendingWaitpoints {
    ListPendingWaitpoints { execution_id, after: None, limit: None }
}
