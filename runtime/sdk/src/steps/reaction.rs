//! Applies `on_error`, the function with which an application decides what the errors of bodies mean. Also warns about
//! a handler that delays itself again and again for a step that will never be retried.

use super::options::OnError;
use super::site::{Shared, Site};
use super::state::RunState;
use crate::worker::HandlerError;
use leasehold_core::backoff::FailureClass;

impl Site {
    /// Applies `on_error` to a body's error, and returns the error that counts.
    pub async fn react(&self, on_error: fn(&HandlerError) -> OnError, error: HandlerError) -> HandlerError {
        // A delay, or an error that the SDK has made itself, does not reach `on_error`.
        if !error.is_of_handler() {
            return error;
        }
        let delay = match on_error(&error) {
            OnError::Keep => return error,
            OnError::Permanent => return error.with_class(FailureClass::Permanent),
            OnError::Delay(delay) => delay,
        };

        let context = &self.run.context;
        // Count the delay from the engine's time, because this worker's clock may differ from it by any amount.
        let now = context.repeat(|| context.engine().engine().server_time_ms()).await.unwrap_or_else(|cause| {
            self.warn(&format!(
                "could not read the server's time, so the delay counts from the last lease renewal: {cause}"
            ));
            super::reads::engine_time(context, &self.run.task)
        });
        error.delayed(now.plus(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX)).min(leasehold_core::steps::NEVER))
    }
}

/// Warns when a handler delays for the second time after the same final error. A delay does not retry that step.
pub(super) fn note_delay(run: &Shared, state: &mut RunState) {
    let Some(step) = state.failures.seen().first() else { return };
    // Delays are counted by the position of the step's error in the journal.
    let Some(seq) = state.journal.ended_by(step) else { return };
    let delays = state.journal.delays.entry(seq).or_default();
    *delays += 1;
    if *delays == 2 {
        let execution = run.context.execution_id();
        let remedy = "to retry the step, delay with on_error or give each try a new step name";
        tracing::warn!(
            %execution,
            step,
            remedy,
            "a handler delayed again for a step that has failed permanently; delaying the execution will not retry \
             the step"
        );
    }
}
