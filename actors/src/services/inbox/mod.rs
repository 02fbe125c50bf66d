//! Turns the rows of the store's inbox table into executions.
//!
//! An outside writer is an application that submits work by inserting such a row in its own database transaction.
//! `actor.rs` sweeps the table in the background, and this file admits single entries on demand.
//!
//! The application may use an execution right after its commit. So if an execution is not found, the engine looks in
//! the inbox and admits it before responding. This extra read happens only on a miss, and only on stores with an inbox.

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

/// The interval at which `await_sweep` checks whether its entry is gone.
const LOOK_EVERY: Duration = Duration::from_millis(25);

/// The most such checks. Together they take longer than the interval between two sweeps.
const LOOKS: u32 = 100;

impl EngineHandle {
    /// Returns true if the command's execution may still be in the inbox. A leased execution cannot be,
    /// because an actor issued the lease.
    pub(crate) fn may_be_in_inbox(&self, command: &Command) -> bool {
        self.env.outside_writers
            && permits::class(command) == permits::Class::Outside
            && !matches!(command, Command::CreateExecution(_))
    }

    /// Admits an execution if it is in the inbox.
    ///
    /// The caller must then look for the execution again in any case, because the sweep may have admitted it since the
    /// miss.
    pub(crate) async fn admit_from_inbox(&self, op: &'static str, id: ExecutionId) -> EngineResult<()> {
        if id.partition() >= self.partition_count() {
            return Ok(());
        }
        let entry = self.env.backend.inbox_of(id).await.map_err(self.store_failed(op))?;
        let Some(entry) = entry else { return Ok(()) };
        let admit = Admit::new(entry.number, entry.execution, &entry.create);

        // Leave an entry whose order matters to the sweep. Admitted here, it could overtake an earlier entry with the
        // same key, or be decided twice and so undo a later one.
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

    /// Waits until the sweep has admitted an entry. Fails with `resource_exhausted` if that takes too long.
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

    /// Waits until an execution has finished, and returns it. The execution may still be in the inbox.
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
