//! Times an attempt out when its worker renews it after the time limit.
//! See `docs/design/workers.md#attempt-timeouts`.
//!
//! A timer cannot tell a slow handler from a dead worker, and the two are retried differently. A call from the worker
//! proves that it is alive, so that call triggers the timeout. The lease of a dead worker expires instead.

use crate::write::partition::parked::Tried;
use crate::write::partition::state::State;
use leasehold_core::command::{Command, ExpireExecution, Operation, Subject};
use leasehold_core::decision::Context;
use leasehold_core::time::TimestampMs;

impl State {
    /// Stages the timeout that a worker's command triggers, if any. Returns false if records must be loaded first, in
    /// which case the command has to wait.
    ///
    /// The timeout is decided separately, before the command. So the command gets the same response as if a timer had
    /// timed the attempt out.
    pub(crate) fn time_out_for(&mut self, command: &Command, now: TimestampMs) -> bool {
        let Some(timeout) = self.triggered_timeout(command, now) else { return true };
        let id = timeout.execution_id;

        // The random number is the jitter of the retry's backoff.
        match self.decide_at(&timeout.into_command(), now, self.env.entropy.unit()) {
            Tried::Missing => return false,
            Tried::Decided(Ok(_), _) => {}
            Tried::Decided(Err(error), _) => tracing::error!(
                execution = %id,
                %error,
                "could not time out an attempt; it may run past its timeout. Check it with `leasehold explain`"
            ),
        }
        true
    }

    /// Returns the timeout that a command triggers, unless a grace period after an outage has deferred it.
    pub(crate) fn triggered_timeout(&self, command: &Command, now: TimestampMs) -> Option<ExpireExecution> {
        let Subject::Execution(id) = command.subject() else { return None };
        let execution =
            self.generation.cache.execution(id.uuid()).filter(|execution| execution.times_out_on_call(now))?;
        let context = Context { now, random: 0.0, promised_until: self.generation.leases.promised_until(id.uuid()) };
        ExpireExecution::triggered_by(command, execution, &context).filter(|_| self.env.options.automatic)
    }
}
