//! Pauses and resumes a fleet's claims around a [suspect](crate::suspects): a task that may be crashing its workers.
//!
//! When a process crashes, every task that it holds uses up one of its limited reclaims. So the fleet claims no
//! more tasks while a suspect starts. `State::isolates` is true during that pause.

use crate::pool::Pool;
use crate::suspects::Pause;

impl Pool {
    /// Waits until the requests for tasks that were open when a suspect arrived have ended, or until the fleet stops.
    pub(crate) async fn until_polls_end(&self) {
        let must_wait = || {
            let state = self.lock();
            state.isolates && state.is_polling()
        };
        loop {
            // Subscribe before checking, so that a notification in between is not missed.
            let closed = self.idle.notified();
            if !must_wait() || self.over.run_until_cancelled(closed).await.is_none() {
                return;
            }
        }
    }

    /// Claims again if the pause around a suspect is over, and otherwise schedules its end.
    pub(crate) fn end_isolation(&self) {
        let mut state = self.lock();
        if !state.isolates {
            return;
        }

        match self.suspects.pause(self.host.steady_now()) {
            // The suspect's start calls this function again, so no timer is needed.
            Some(Pause::UntilStart) => {}
            // Set a timer for the end of the pause.
            Some(Pause::Until(end)) => self.check_limits_at(&mut state, Some(end)),
            None => {
                state.isolates = false;
                let returned = std::mem::take(&mut state.returned_suspects);
                // Requeued suspects will be claimed again first. Extra credits let the fleet reach the tasks behind
                // them.
                state.offer_beyond(if self.suspects.has_one() { returned } else { 0 });
            }
        }
    }
}
