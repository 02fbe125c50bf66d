//! Publishes a fleet's task declarations to the engine's catalogue, at startup and then every hour. Also declines
//! claimed tasks for which the fleet has no handler.
//!
//! A "task" in a declaration is a kind of job, not one claimed execution.

use crate::context::HandlerContext;
use crate::pool::Pool;
use crate::{Fault, Host};
use leasehold_contract::{
    DECLARE_TASKS_MAX, DeclareTasks, DeclineTask, EngineResult, TaskDeclaration, TaskDeclined, TasksDeclared,
};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

const EVERY: Duration = Duration::from_hours(1);

/// The delay before the next try, if the engine could not be reached.
const OUTAGE_PAUSE: Duration = Duration::from_secs(10);

/// Runs until the fleet stops. Failures are only logged, because claims do not depend on the catalogue.
pub(crate) async fn run(pool: Arc<Pool>) {
    let worker = &pool.options.worker_instance_id;
    let mut logged = HashSet::new();

    // The list never changes, so this loops for ever unless there is nothing to declare.
    while !pool.profile.tasks.is_empty() {
        let mut pause = EVERY;
        for tasks in pool.profile.tasks.chunks(DECLARE_TASKS_MAX) {
            let warnings = match declare(&pool, tasks).await {
                Ok(declared) => declared.warnings,
                Err(error) if pool.host.fault(&error) == Fault::Outage => {
                    tracing::debug!(%worker, %error, "could not declare the worker's tasks; retrying");
                    pause = OUTAGE_PAUSE;
                    break;
                }
                Err(error) => vec![error.to_string()],
            };
            for warning in warnings.into_iter().filter(|warning| logged.insert(warning.clone())) {
                tracing::warn!(%worker, warning, "could not declare all of the worker's tasks; it still runs them");
            }
        }

        pool.sleep(pause).await;
    }
}

async fn declare(pool: &Pool, tasks: &[TaskDeclaration]) -> EngineResult<TasksDeclared> {
    let mut args = DeclareTasks::new(tasks.to_vec());
    args.actors.clone_from(&pool.profile.actors);
    pool.host.engine().declare_tasks(args).await
}

impl<H: Host + ?Sized> HandlerContext<H> {
    /// Gives back a task for which this fleet has no handler. The engine delays it, or fails it after `patience`.
    ///
    /// Success ends the run without a report, as a park does. The call is retried during an outage or an overload.
    ///
    /// # Errors
    ///
    /// The refusals of [`DeclineTask`].
    pub async fn decline(&self, patience: Option<Duration>) -> EngineResult<TaskDeclined> {
        let mut args = DeclineTask::new(self.execution_id(), self.fence());
        args.patience_ms = patience.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        let declined = self.repeat(|| self.host.engine().decline_task(args.clone())).await?;

        // The engine has released the lease. End the run without a report, and stop renewing.
        self.lease.pausing.parked();
        self.lease.lose();
        Ok(declined)
    }
}
