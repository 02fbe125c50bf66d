//! Admits executions from the inbox on demand.
//!
//! An outside writer may use an execution right after committing it to the inbox. If an execution is not
//! found, the engine therefore searches the inbox and admits it before answering. It then behaves like one
//! created directly. The extra read happens only on a miss, and only on stores with outside writers.

pub mod actor;
mod sequencer;

use crate::engine::EngineHandle;
use crate::write::permits;
use leasehold_contract::EngineResult;
use leasehold_core::command::{Admit, AdmitOutcome, Command};
use leasehold_core::error::{EngineError, Entity};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Execution;
use std::sync::Arc;
use std::time::Duration;

/// The pause between two looks at an entry that is left to the sweep.
const LOOK_EVERY: Duration = Duration::from_millis(25);

/// The most looks. They outlast the time between two sweeps.
const LOOKS: u32 = 100;

impl EngineHandle {
    /// Returns true if the command's execution may still be in the inbox. A leased execution cannot be,
    /// because an actor issued the lease.
    pub(crate) fn may_be_in_inbox(&self, command: &Command) -> bool {
        self.env.outside_writers
            && permits::class(command) == permits::Class::Outside
            && !matches!(command, Command::CreateExecution(_))
    }

    /// Takes an execution in, if it is in the inbox. Afterwards what can be
    /// known of it is in its partition: if it is not in the inbox, somebody
    /// may have taken it in since it was missed, so that it has to be looked
    /// for again in any case.
    pub(crate) async fn admit_from_inbox(&self, op: &'static str, id: ExecutionId) -> EngineResult<()> {
        if id.partition() >= self.partition_count() {
            return Ok(());
        }
        let entry = self.env.backend.inbox_of(id).await.map_err(self.store_failed(op))?;
        let Some(entry) = entry else { return Ok(()) };
        let admit = Admit::new(entry.number, entry.execution, &entry.create);
        // Out of turn, it would pass an earlier entry of its key. Decided twice, it would undo a later one.
        if sequencer::key_of(&admit).is_some() {
            return self.await_sweep(op, id).await;
        }
        if let AdmitOutcome::Refused { error } = self.router.submit(admit).await? {
            tracing::warn!(
                execution = %id,
                number = entry.number,
                %error,
                "a submission in the inbox was rejected; it will not run, so fix the cause and submit it again"
            );
        }
        Ok(())
    }

    /// Waits for the sweep to take an entry in. Fails with `resource_exhausted` if that does not happen in time.
    async fn await_sweep(&self, op: &'static str, id: ExecutionId) -> EngineResult<()> {
        self.announce();
        for _ in 0..LOOKS {
            self.env.clock.sleep(LOOK_EVERY).await;
            if self.env.backend.inbox_of(id).await.map_err(self.store_failed(op))?.is_none() {
                return Ok(());
            }
        }
        Err(EngineError::ResourceExhausted { pool: "inbox", max: 0, retry_after_ms: Some(1000) })
    }

    /// Waits until an execution has ended; the execution as it ended.
    pub(crate) async fn watch(&self, id: ExecutionId) -> EngineResult<Arc<Execution>> {
        match self.router.watch(id).await {
            Err(EngineError::NotFound { entity: Entity::Execution }) if self.env.outside_writers => {
                Box::pin(self.admit_from_inbox("wait_terminal", id)).await?;
                self.router.watch(id).await
            }
            other => other,
        }
    }
}
