//! `leasehold priority`: move a waiting execution within its queue.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::output;
use clap::Args;
use leasehold_contract::{ChangePriority, Executions};
use serde_json::json;

/// Change the priority of a waiting or delayed execution.
#[derive(Args, Debug)]
pub struct PriorityArgs {
    /// The execution id.
    pub id: String,
    /// The new priority, from 0 to 9000; higher runs first.
    #[arg(allow_hyphen_values = true)]
    pub priority: i32,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl PriorityArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (execution_id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let args = ChangePriority { execution_id, new_priority: self.priority };
        let done = server.ask(server.engine.change_priority(args)).await;
        let done = crate::search::naming_state(&server, execution_id, done, self.connection.json).await?;
        output::outcome(&json!(done), &[&done.execution_id.plain(), &done.priority], self.connection.json);
        Ok(())
    }
}
