//! `leasehold cancel`: end an execution that has not ended.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::output;
use clap::Args;
use leasehold_contract::{CancelExecution, CommandSource, Executions, FenceTriple};
use serde_json::json;

/// Cancel an execution that has not finished.
#[derive(Args, Debug)]
pub struct CancelArgs {
    /// The execution id.
    pub id: String,
    /// The reason to record for the cancellation.
    #[arg(long, default_value = "")]
    pub reason: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl CancelArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (execution_id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let (reason, source) = (self.reason.clone(), CommandSource::OperatorOverride);
        let args = CancelExecution { execution_id, reason, source, fence: FenceTriple::NONE };
        let done = server.ask(server.engine.cancel_execution(args)).await?;
        output::outcome(&json!(done), &[&done.execution_id.plain(), &done.public_state], self.connection.json);
        Ok(())
    }
}
