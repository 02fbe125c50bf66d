//! Suspends in two calls, so that a worker can notify the senders of signals in between.
//!
//! The first call opens the suspension, and signals count from then on. The worker keeps its lease until the second
//! call. If it crashes before that, the execution is reclaimed as usual, and the next worker repeats both calls with
//! the same suspension id. It gets the same waitpoints, so links that were sent and votes that were cast stay valid.
//!
//! Notifying the senders of several waitpoints can take long, and may wait for another task with the same quota. So for
//! such a wait, the first call frees the quota slot and pauses the attempt timeout, and the second call always ends the
//! run.
//!
//! The first call carries `Notification::Started`, and the second `Sent` or `Failed`. An abandoned suspension is closed
//! without an outcome, so that the handler starts its wait again. If the wait has a resume delay, that time must pass
//! before the next run.

use super::{Suspend, details, release_lease};
use crate::command::leases::fencing::Held;
use crate::command::waits::waiting::{abandon_suspension, resume};
use crate::error::{ContentionKind, EngineError};
use crate::record::{Execution, SuspendOutcome, Suspension, TimeoutBehavior, Waitpoint, Waits};
use crate::suspension::note::Notification;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

impl Suspend {
    /// Applies one of the two calls. `AlreadySatisfied` only means here that the worker keeps its lease.
    pub(super) fn stage_notification(
        &self,
        notification: Notification,
        view: &mut View<'_>,
        held: &mut Held,
        waits: &mut Waits,
        now: TimestampMs,
    ) -> Result<SuspendOutcome, EngineError> {
        // Find this call's suspension: it is the current one, or was postponed, or else must be opened now.
        let mut is_new = waits.current.as_ref().is_none_or(|current| current.suspension_id != self.suspension_id);
        if is_new {
            // A handler that cancels its wait sends `Failed`. That call may arrive after the handler has started its
            // next wait, and must not close that one.
            let keeps_lease = notification == Notification::Failed && self.resume_policy.resume_delay_ms.is_none();
            let is_from_this_claim = |current: &Suspension| current.created_at >= held.claimed_at();
            if keeps_lease && waits.current.as_ref().is_some_and(is_from_this_claim) {
                return Err(ContentionKind::WaitpointNotFound.into());
            }
            is_new = !self.switch_wait(view, held, waits, now)?;
        }
        if is_new {
            self.open(view, &held.execution, waits, now)?;
        }
        // If the second call finds no suspension, the store has lost the first, and the senders hold invalid tokens.
        if notification == Notification::Failed || (notification == Notification::Sent && is_new) {
            abandon_suspension(view, waits, now);
        }

        let suspension = waits.current.as_mut().ok_or(ContentionKind::WaitpointNotFound)?;
        let waitpoints = self.waitpoints_of(view, suspension)?;
        let details = details(self.suspension_id, &waitpoints)?;
        let has_several_waitpoints = waitpoints.len() > 1;

        // The first call always leaves the worker its lease.
        if notification == Notification::Started {
            // If the handler has cancelled its wait, the second call may have overtaken this one.
            let is_abandoned = !suspension.is_open() && suspension.outcome_at().is_none();
            keep_lease(view, &held.execution, has_several_waitpoints && !is_abandoned, now)?;
            return Ok(SuspendOutcome::AlreadySatisfied { details });
        }

        // The second call marks the senders as notified, and suspends the execution if the wait is still open. A wait
        // that has just ended is marked too, so that it is not postponed later: the worker reads its outcome next.
        let has_outcome = suspension.outcome_at().is_some();
        if suspension.is_open() || (has_outcome && notification == Notification::Sent) {
            confirm(suspension, &held.execution);
        }
        if suspension.is_open() {
            return release_lease(view, held, suspension, details, now);
        }

        // The wait is already over. The worker continues, unless it must pause first or start the wait again.
        let requested_ms = self.resume_policy.resume_delay_ms.unwrap_or(0);
        let delay_ms = if has_outcome { suspension.policy.resume_delay_ms.unwrap_or(0) } else { requested_ms };
        let keeps_lease = match notification {
            Notification::Failed if requested_ms == 0 => true,
            _ => has_outcome && delay_ms == 0,
        };
        // With several waitpoints the run has lost its quota slot, and only a new claim gets one.
        if keeps_lease && !has_several_waitpoints {
            keep_lease(view, &held.execution, false, now)?;
            return Ok(SuspendOutcome::AlreadySatisfied { details });
        }

        // End the run by suspending the execution and resuming it in the same decision.
        let outcome = release_lease(view, held, suspension, details, now)?;
        let suspended = view.execution(self.execution_id)?;
        resume(view, &suspended, delay_ms, "", now);
        Ok(outcome)
    }

    fn waitpoints_of(&self, view: &mut View<'_>, suspension: &Suspension) -> Result<Vec<Waitpoint>, EngineError> {
        // Look up all of them before failing, so that a single load fetches those that are not cached.
        let found =
            suspension.waitpoints.iter().filter_map(|bound| view.waitpoint(self.execution_id, bound.waitpoint_id));
        let found: Vec<_> = found.map(Arc::unwrap_or_clone).collect();
        if found.len() < suspension.waitpoints.len() {
            return Err(ContentionKind::WaitpointNotFound.into());
        }
        Ok(found)
    }
}

/// Updates the execution after a call that leaves the worker its lease.
fn keep_lease(
    view: &mut View<'_>,
    execution: &Execution,
    is_notifying_several: bool,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let mut next = execution.clone();
    next.set_timeout_paused(is_notifying_several, now)?;
    // The notification may wait for another task with the same quota, such as one that sends the mail.
    if is_notifying_several && next.admission().seated {
        next.extras.change(|extras| extras.gate.seated = false);
    }

    // Only a resumed task tells its worker about the suspension. So mark the attempt as resumed, which its next task
    // then is, even if this one is given back.
    if let Some(attempt) = next.attempt_mut() {
        attempt.resumed_at.get_or_insert(now);
    }
    if next != *execution {
        view.put_execution(Arc::new(next));
    }
    Ok(())
}

/// Marks the senders as notified. The condition and the timeout stay as the first call has set them.
fn confirm(suspension: &mut Suspension, execution: &Execution) {
    Arc::make_mut(&mut suspension.note).notification = None;
    suspension.attempt_index = execution.current_attempt_index();
}

impl Suspension {
    /// Returns true if signals are too late, although the timeout cannot act before the worker's second call.
    ///
    /// A single waitpoint accepts them all the same, as a pending waitpoint does.
    pub(crate) fn has_timed_out_while_notifying(&self, now: TimestampMs) -> bool {
        self.is_past_deadline(now) && self.waitpoints.len() > 1 && self.is_notifying()
    }

    /// Returns true if a timeout that ends the wait is due.
    pub(crate) fn is_past_deadline(&self, now: TimestampMs) -> bool {
        self.timeout.is_some_and(|timeout| timeout.at <= now && timeout.behavior != TimeoutBehavior::Escalate)
    }

    /// Saves the resume delay of a wait that ends during the notification. The worker's second call applies it.
    pub(crate) fn save_resume_delay(&mut self, delay_ms: u64) {
        if self.is_notifying() {
            Arc::make_mut(&mut self.policy).resume_delay_ms = Some(delay_ms);
        }
    }
}
