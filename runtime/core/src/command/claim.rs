//! `claim`: grant and lease in one step, whatever the execution needs: a
//! fresh attempt, the continuation of an interrupted one, or a reclaim.
//!
//! The scheduler offers candidates; one that is gone, promised to another
//! worker or out of this worker's reach is skipped without an error, so that
//! the next candidate is tried.

use super::expire_execution::{ExpirePhase, expire};
use super::grants::reclaim_execution;
use super::leasing::{self, ClaimedExecution, FreshAttempt, Grantee};
use super::{Decide, groups, lanes};
use crate::capability::{CapabilitySet, TIMEOUTS_CAPABILITY};
use crate::decision::{Context, Rejection};
use crate::format::Format;
use crate::handle::HandleKind;
use crate::ids::{AttemptId, ExecutionId, LeaseId, RequestId, WorkerId, WorkerInstanceId};
use crate::record::Holder;
use crate::state::AttemptState;
use crate::view::View;
use std::sync::Arc;

/// Arguments of one candidate's `claim`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Claim {
    /// The candidate.
    pub execution_id: ExecutionId,
    /// The logical worker.
    pub worker_id: WorkerId,
    /// Its process.
    pub worker_instance_id: WorkerInstanceId,
    /// The location of the worker, in this process or remote.
    pub holder: Holder,
    /// The capabilities that the worker offers.
    pub capabilities: CapabilitySet,
    /// The request this claim answers.
    pub request_id: Option<RequestId>,
    /// Minted by the caller.
    pub lease_id: LeaseId,
    /// Minted by the caller; unused by a continuation.
    pub attempt_id: AttemptId,
    /// The duration of the lease.
    pub lease_ttl_ms: u64,
}

/// Why a candidate was passed over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Skip {
    /// Not claimable any more, or promised to another worker.
    Gone,
    /// The worker lacks a capability.
    Mismatch,
    /// It was reclaimed too often and ended.
    ReclaimCapExceeded,
}

/// Answer of one candidate's `claim`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum ClaimOutcome {
    /// The worker has it.
    Claimed(Box<ClaimedExecution>),
    /// The next candidate is due.
    Skipped(Skip),
}

impl Claim {
    /// Takes the new lease's timeout off the timer, if the worker has asked for that.
    fn opt_in_to_timeout_on_call(&self, view: &mut View<'_>, context: &Context) -> Result<(), Rejection> {
        if !self.capabilities.contains(TIMEOUTS_CAPABILITY) || view.format() < Format::SEVEN {
            return Ok(());
        }
        let leased = view.execution(self.execution_id)?;
        let Some(timeout_at) = leased.attempt_timeout_at() else { return Ok(()) };

        let mut next = Arc::unwrap_or_clone(leased);
        next.set_timeout_on_call(timeout_at.since(context.now))?;
        view.put_execution(Arc::new(next));
        Ok(())
    }
}

impl Decide for Claim {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<ClaimOutcome, Rejection> {
        leasing::check_ttl(self.lease_ttl_ms)?;
        let now = context.now;
        let Some(execution) = view.find_execution(self.execution_id) else {
            return Ok(ClaimOutcome::Skipped(Skip::Gone));
        };
        let reclaim = execution.vector().is_reclaimable();
        if execution.live_grant(now).is_some() || !(reclaim || execution.vector().is_eligible()) {
            return Ok(ClaimOutcome::Skipped(Skip::Gone));
        }
        if !execution.spec.requirements.is_subset_of(&self.capabilities) {
            return Ok(ClaimOutcome::Skipped(Skip::Mismatch));
        }
        if !lanes::hands_out(view, &execution.lane_id) {
            return Ok(ClaimOutcome::Skipped(Skip::Gone));
        }
        // A claim may come before the cancel of the group reaches it, or before its timer fires.
        if groups::cancel_if_covered(view, context, &execution, None)? {
            return Ok(ClaimOutcome::Skipped(Skip::Gone));
        }
        if execution.has_missed_start(now) {
            expire(view, &execution, ExpirePhase::ExecutionDeadline, context)?;
            return Ok(ClaimOutcome::Skipped(Skip::Gone));
        }
        let grantee = Grantee {
            worker_id: self.worker_id.clone(),
            worker_instance_id: self.worker_instance_id.clone(),
            holder: self.holder,
            request_id: self.request_id,
            lease_id: self.lease_id,
            lease_ttl_ms: self.lease_ttl_ms,
        };
        let fresh = FreshAttempt {
            attempt_id: self.attempt_id,
            policy_json: None,
            attempt_timeout_ms: None,
            execution_deadline_at: None,
        };
        let claimed = if reclaim {
            if reclaim_execution::end_if_capped(view, &execution, None, now).is_some() {
                return Ok(ClaimOutcome::Skipped(Skip::ReclaimCapExceeded));
            }
            leasing::start_attempt(view, &execution, &grantee, fresh, HandleKind::Reclaimed, None, now)
        } else if execution.vector().attempt_state() == AttemptState::AttemptInterrupted {
            leasing::resume_attempt(view, &execution, &grantee, None, "claim_resumed", now)?
        } else {
            leasing::start_attempt(view, &execution, &grantee, fresh, HandleKind::Fresh, None, now)
        };
        self.opt_in_to_timeout_on_call(view, context)?;
        if execution.is_message() {
            // The task carries a state and followers, so the claim waits until they are in memory.
            let leased = view.execution(self.execution_id)?;
            crate::mailbox::read_task(view, &leased)?;
        }
        Ok(ClaimOutcome::Claimed(Box::new(claimed)))
    }
}
