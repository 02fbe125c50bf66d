//! Closes suspensions and waitpoints, and resumes executions. Every way out of a suspension goes through here.
//!
//! `Waits` is an execution's record of its current suspension and its open waitpoints. `Park` is the reason why an
//! execution waits, not a workflow's park.

use crate::error::EngineError;
use crate::ids::WaitpointId;
use crate::record::{CloseReason, Closed, Execution, ResumeTrigger, Waits};
use crate::state::{DelayReason, LifecyclePhase, Park, PublicState};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// The maximum number of open waitpoints per execution.
pub const OPEN_WAITPOINTS_MAX: usize = 1024;

/// The maximum number of signals that a pending waitpoint buffers.
pub const BUFFERED_SIGNALS_MAX: usize = 1024;

/// Rejects a change that leaves too many waitpoints open.
pub(crate) fn check_open_waitpoints(waits: &Waits) -> Result<(), EngineError> {
    if waits.open_waitpoints.len() > OPEN_WAITPOINTS_MAX {
        let detail = format!(
            "waitpoints: the execution would have {} open waitpoints, but the limit is {OPEN_WAITPOINTS_MAX}",
            waits.open_waitpoints.len()
        );
        return Err(EngineError::invalid_input(detail));
    }
    Ok(())
}

/// Closes the open suspension with all its waitpoints.
pub(crate) fn close_suspension(view: &mut View<'_>, waits: &mut Waits, closed: Closed) {
    let reason = closed.reason;
    let now = closed.at;
    let Some(suspension) = waits.current.as_mut().filter(|suspension| suspension.is_open()) else { return };
    suspension.closed = Some(closed);
    let bound = suspension.waitpoint_ids();
    close_waitpoints(view, waits, &bound, reason, now);
}

/// Closes an open suspension without an outcome, so that the handler starts its wait again.
pub(crate) fn abandon_suspension(view: &mut View<'_>, waits: &mut Waits, now: TimestampMs) {
    let closed = Closed {
        at: now,
        reason: CloseReason::Resumed,
        closer_signal_id: None,
        timeout_signal_id: None,
        resume_trigger: Some(ResumeTrigger::AutoResume),
    };
    close_suspension(view, waits, closed);
}

/// Closes the given waitpoints, and removes them from the execution's list of open ones.
pub(crate) fn close_waitpoints(
    view: &mut View<'_>,
    waits: &mut Waits,
    ids: &[WaitpointId],
    reason: CloseReason,
    now: TimestampMs,
) {
    for &id in ids {
        if let Some(waitpoint) = view.waitpoint(waits.execution_id, id).filter(|waitpoint| waitpoint.is_open()) {
            let mut next = (*waitpoint).clone();
            next.close(reason, now);
            view.put_waitpoint(next);
        }
    }
    waits.open_waitpoints.retain(|open| !ids.contains(open));
    waits.expiries.retain(|(id, _)| !ids.contains(id));
}

/// Resumes a suspended execution, immediately or after a delay. `after` is appended to the description of the delay.
pub(crate) fn resume(
    view: &mut View<'_>,
    execution: &Execution,
    delay_ms: u64,
    after: &str,
    now: TimestampMs,
) -> PublicState {
    // The wait can end while its worker is still notifying the senders. The worker finds out with its next call.
    if execution.vector().lifecycle_phase() != LifecyclePhase::Suspended {
        return execution.vector().public_state();
    }

    let mut next = execution.clone();
    let park = if delay_ms == 0 {
        next.blocking_detail = None;
        Park::Eligible
    } else {
        next.blocking_detail = Some(format!("resume delay {delay_ms}ms{after}"));
        next.delay_until = Some(now.plus(delay_ms));
        Park::Until(DelayReason::ResumeDelay)
    };

    let vector = next.vector().interrupted(park);
    next.transition(vector, now);
    let public_state = next.vector().public_state();
    view.put_execution(Arc::new(next));
    public_state
}
