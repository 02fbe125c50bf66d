//! Decides which wait a `suspend` call postpones, and which postponed wait it continues.
//!
//! A worker may be interrupted while it sends out a wait's tokens. If the next run starts another wait first, the
//! interrupted one is set aside, so that those tokens stay valid (see `postponed_waits.rs`). The SDK notes in a
//! suspension's pointer which step it belongs to.

use super::Suspend;
use crate::command::leases::fencing::Held;
use crate::command::waits::postponed_waits::PostponedWaits;
use crate::command::waits::waiting::{abandon_suspension, check_open_waitpoints};
use crate::error::EngineError;
use crate::record::{Execution, Suspension, Waitpoint, Waits};
use crate::suspension::WaitpointBinding;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

impl Suspend {
    /// Postpones or closes the current suspension, which belongs to another wait.
    ///
    /// Returns true if this call's own wait had been postponed, and is now the current one.
    pub(super) fn switch_wait(
        &self,
        view: &mut View<'_>,
        held: &mut Held,
        waits: &mut Waits,
        now: TimestampMs,
    ) -> Result<bool, EngineError> {
        // Take this call's wait out of the list first, because `add_current` closes the oldest waits if the list is
        // full.
        let mut postponed = PostponedWaits::of(&held.execution)?;
        let own = postponed.0.iter().position(|wait| self.continues(wait)).map(|index| postponed.0.remove(index));

        let must_postpone = waits.current.as_ref().is_some_and(|current| self.postpones(current, held));
        if must_postpone {
            postponed.add_current(view, waits, now);
        } else {
            abandon_suspension(view, waits, now);
        }
        if held.execution.has_extension::<PostponedWaits>() || must_postpone {
            postponed.save(Arc::make_mut(&mut held.execution))?;
            view.put_execution(held.execution.clone());
        }

        let Some(own) = own else { return Ok(false) };
        self.restore(view, &held.execution, waits, own);
        check_open_waitpoints(waits)?;
        Ok(true)
    }

    /// Returns true if the current wait is unfinished, and the handler may still come back to it.
    fn postpones(&self, current: &Suspension, held: &Held) -> bool {
        let is_other_step = current.note.pointer.is_some() && !current.is_of_step(self.pointer());
        // The worker has seen, and saved, any outcome from before its claim. So only a later outcome must be kept.
        let is_unread = current.is_open() || current.outcome_at().is_some_and(|at| at >= held.claimed_at());
        current.is_notifying() && is_unread && is_other_step
    }

    /// Returns true if this call is for the given postponed wait.
    fn continues(&self, postponed: &Suspension) -> bool {
        let is_same_step = postponed.is_of_step(self.pointer());
        match self.waitpoints[..] {
            // The worker may have sent out this waitpoint already, so the wait cannot continue with another.
            [WaitpointBinding::UsePending { waitpoint_id }] => {
                postponed.has_waitpoint(waitpoint_id) || (is_same_step && !postponed.is_open())
            }
            _ => is_same_step || postponed.suspension_id == self.suspension_id,
        }
    }

    /// Makes a postponed wait current under this call's id. Its timeout starts again.
    fn restore(&self, view: &mut View<'_>, execution: &Execution, waits: &mut Waits, mut suspension: Suspension) {
        // A pointer may hold more than its step, such as the results of earlier waits, so the new one is kept.
        Arc::make_mut(&mut suspension.note).pointer = self.note.as_stored().pointer;
        suspension.suspension_id = self.suspension_id;
        suspension.attempt_index = execution.current_attempt_index();

        if suspension.is_open() {
            // Some senders may only be notified now, so they get the whole time.
            suspension.timeout = self.timeout();
            for id in suspension.waitpoint_ids() {
                waits.open_waitpoints.push(id);
                let Some(stored) = view.waitpoint(execution.id, id) else { continue };
                view.put_waitpoint(Waitpoint {
                    suspension_id: Some(self.suspension_id),
                    expires_at: self.timeout_at,
                    ..Arc::unwrap_or_clone(stored)
                });
            }
        }
        waits.current = Some(suspension);
    }
}
