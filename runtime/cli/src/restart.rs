//! `leasehold restart`: takes a running execution from its worker, so that it runs again.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::modes::ExecutionIds;
use crate::output;
use clap::Args;
use leasehold_contract::{Engine, ReadExecutionPolicy, RevokeLease};
use leasehold_core::error::EngineError;
use serde_json::json;

/// Restart a hung handler. Finished steps are kept, undos do not run, and the restart does not count as a retry.
#[derive(Args, Debug)]
pub struct RestartArgs {
    #[command(flatten)]
    ids: ExecutionIds,
    /// The reason to record in the execution's history.
    #[arg(long, default_value = "restarted by an operator")]
    reason: String,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl RestartArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.restart(id))).await
    }

    async fn restart(&self, id: String) -> Result<(), CliError> {
        let id = execution_id(&id)?;
        let server = self.connection.server()?;
        let engine: &dyn Engine = &server.engine;

        let snapshot = server.ask(engine.describe_execution(id)).await?.ok_or_else(EngineError::execution_not_found)?;
        let Some(lease) = snapshot.current_lease else {
            let id = id.plain();
            return Err(CliError::Failed(format!("{id} is not running; `leasehold explain {id}` shows why")));
        };
        server.ask(engine.read_execution_policy(ReadExecutionPolicy::new(id))).await?.check_restart()?;

        // `check_restart` has made sure that losing this lease does not fail the execution. That may not be true of a
        // later lease, so revoke only this one.
        let revoke = RevokeLease {
            execution_id: id,
            expected_lease_id: Some(lease.lease_id),
            worker_instance_id: None,
            reason: self.reason.clone(),
        };
        let outcome = server.ask(engine.revoke_lease(revoke)).await?;
        output::outcome(&json!(outcome), &[&id.plain(), &"restarted"], self.connection.json);
        Ok(())
    }
}
