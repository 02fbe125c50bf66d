//! Stops and resumes a fleet's claims around a task that [may crash its process](crate::suspects).

use crate::pool::Pool;

impl Pool {
    /// Waits until the polls that were open when a suspect arrived have ended.
    pub(crate) async fn until_polls_end(&self) {
        let must_wait = || {
            let state = self.lock();
            state.isolates && state.is_polling()
        };
        loop {
            let closed = self.idle.notified();
            if !must_wait() || self.over.run_until_cancelled(closed).await.is_none() {
                return;
            }
        }
    }

    /// Claims again once no suspect keeps others out.
    pub(crate) fn end_isolation(&self) {
        let mut state = self.lock();
        if state.isolates && !self.suspects.has_one(self.host.steady_now()) {
            state.isolates = false;
            state.offer();
        }
    }
}
