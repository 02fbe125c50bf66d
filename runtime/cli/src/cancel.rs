//! `leasehold cancel`: cancels executions that have not finished.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::modes::ExecutionIds;
use crate::{output, replay};
use clap::Args;
use leasehold_contract::{CancelExecution, CommandSource, Executions, FenceTriple};
use serde_json::json;

/// Cancel an execution that has not finished.
#[derive(Args, Debug)]
pub struct CancelArgs {
    #[command(flatten)]
    ids: ExecutionIds,
    /// The reason to record for the cancellation.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// Cancel only if the execution has been replayed exactly this many times.
    #[arg(long, value_name = "COUNT")]
    pub if_replays: Option<u32>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl CancelArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.cancel(id))).await
    }

    async fn cancel(&self, id: String) -> Result<(), CliError> {
        let (execution_id, server) = (execution_id(&id)?, self.connection.server()?);
        let (reason, source) = (self.reason.clone(), CommandSource::OperatorOverride);
        let if_replays = match self.if_replays {
            // Make the cancel conditional on the current number of replays, so that it cannot hit a later replay.
            // Ignore a failure of this read: an emergency stop must work even if the API key may not read, and the
            // cancel reports any other error itself.
            None => replay::replays(&server, execution_id).await.ok(),
            given => given,
        };
        let args = CancelExecution { execution_id, reason, source, fence: FenceTriple::NONE, if_replays };
        let done = server.ask(server.engine.cancel_execution(args)).await?;
        output::outcome(&json!(done), &[&done.execution_id.plain(), &done.public_state], self.connection.json);
        Ok(())
    }
}
