//! Checks the task declarations of a [confined](crate#terms) worker.
//!
//! Operators submit tasks with their declared priority and policy. So a declaration may contain only what the worker's
//! own API key could submit.

use super::Checked;
use super::work::{NewWork, actor_of};
use crate::denial::Denial;
use leasehold_contract::{DeclareTasks, EngineError, EngineResult, TaskDeclaration, TasksDeclared};

impl Checked {
    /// Leaves out each part that is not allowed, and returns a warning for it. Rejecting the whole call would leave the
    /// task kinds without declared handlers.
    pub(super) async fn declare_tasks(&self, mut args: DeclareTasks) -> EngineResult<TasksDeclared> {
        if self.caller.confinement().is_none() {
            return self.engine().declare_tasks(args).await;
        }

        let mut warnings = Vec::new();
        let mut warn = |subject: String, error: EngineError| {
            self.access.note_denial(&error, &self.caller, "declare_tasks");
            let cause = Denial::detail(&error).map_or_else(|| error.to_string(), str::to_owned);
            warnings.push(format!("{subject}: {cause}"));
        };

        for task in &mut args.tasks {
            let without = |part: &str| format!("the task {:?} is declared without its {part}", task.execution_kind);
            if let Err(error) = self.check_priority(task.priority.unwrap_or(0)) {
                warn(without("priority"), error);
                task.priority = None;
            }
            match self.check_declared_policy(task).await {
                Err(error) if error.is_retryable() => return Err(error),
                Err(error) => {
                    warn(without("policy"), error);
                    task.policy = None;
                }
                Ok(()) => {}
            }
        }

        args.actors.retain(|name, _| {
            let verdict = self.check_actor(name);
            verdict.map_err(|error| warn(format!("the actor {name:?} is declared without its schema"), error)).is_ok()
        });

        let mut declared = self.engine().declare_tasks(args).await?;
        declared.warnings.extend(warnings);
        Ok(declared)
    }

    /// Checks a policy without adding the caller's limits, because another key in the namespace may submit the task.
    async fn check_declared_policy(&self, task: &TaskDeclaration) -> EngineResult<()> {
        let Some(policy) = task.policy.as_ref().map(|json| &json.bytes()[..]) else { return Ok(()) };
        let actor = actor_of(Some(policy))?;
        let work = NewWork { lane: Some(&task.lane_id), actor: actor.as_deref(), ..NewWork::default() };
        self.check_receiver(work).await?;
        self.check_new_work(work, Some(policy)).map(drop)
    }
}
