//! Suspends in two calls, so that a worker can notify the senders of signals in between.
//!
//! The first call opens the suspension, and signals count from then on. The worker keeps its lease until the second
//! call. If it crashes before that, the execution is reclaimed as usual, and the next worker repeats both calls with
//! the same suspension id. It gets the same waitpoints, so links that were sent and votes that were cast stay valid.

use super::{Suspend, details, release_lease};
use crate::command::fencing::Held;
use crate::command::waiting::{abandon_suspension, resume};
use crate::error::{ContentionKind, EngineError};
use crate::record::{Execution, ResumeTrigger, SuspendOutcome, Suspension, TimeoutBehavior, Waitpoint, Waits};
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
        held: &Held,
        waits: &mut Waits,
        now: TimestampMs,
    ) -> Result<SuspendOutcome, EngineError> {
        let is_new = waits.current.as_ref().is_none_or(|current| current.suspension_id != self.suspension_id);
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
        if notification == Notification::Started {
            mark_as_continued(view, &held.execution, now);
            return Ok(SuspendOutcome::AlreadySatisfied { details });
        }

        let Some(closed) = &suspension.closed else {
            confirm(suspension, &held.execution);
            return release_lease(view, held, suspension, details, now);
        };

        // The wait is already over. The worker continues, unless it must pause first or start the wait again.
        let requested_ms = self.resume_policy.resume_delay_ms.unwrap_or(0);
        let has_outcome = closed.resume_trigger != Some(ResumeTrigger::AutoResume);
        let delay_ms = if has_outcome { suspension.policy.resume_delay_ms.unwrap_or(0) } else { requested_ms };
        let keeps_lease = match notification {
            Notification::Failed if requested_ms == 0 => true,
            _ => has_outcome && delay_ms == 0,
        };
        if keeps_lease {
            return Ok(SuspendOutcome::AlreadySatisfied { details });
        }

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

/// Makes the next task of this attempt a resumed one, also after a give-back. Only such a task carries the suspension.
fn mark_as_continued(view: &mut View<'_>, execution: &Execution, now: TimestampMs) {
    let mut next = execution.clone();
    if let Some(attempt) = next.attempt.as_mut().filter(|attempt| attempt.resumed_at.is_none()) {
        attempt.resumed_at = Some(now);
        view.put_execution(Arc::new(next));
    }
}

/// Marks the senders as notified. The condition and the timeout stay as the first call has set them.
fn confirm(suspension: &mut Suspension, execution: &Execution) {
    let mut note = suspension.note();
    note.notification = None;
    suspension.continuation_metadata_pointer = note.field().map(Arc::from);
    suspension.attempt_index = execution.current_attempt_index();
}

impl Suspension {
    /// Returns true if signals are too late, although the timeout cannot act before the worker's second call.
    ///
    /// A single waitpoint accepts them all the same, as a pending waitpoint does.
    pub(crate) fn has_timed_out_while_notifying(&self, now: TimestampMs) -> bool {
        self.timeout.is_some_and(|timeout| timeout.at <= now && timeout.behavior != TimeoutBehavior::Escalate)
            && self.waitpoints.len() > 1
            && self.is_notifying()
    }

    /// Saves the resume delay of a wait that ends during the notification. The worker's second call applies it.
    pub(crate) fn save_resume_delay(&mut self, delay_ms: u64) {
        if self.is_notifying() {
            Arc::make_mut(&mut self.policy).resume_delay_ms = Some(delay_ms);
        }
    }
}
