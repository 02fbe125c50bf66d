//! `leasehold reschedule`: gives a delayed or waiting execution another start time.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::modes::ExecutionIds;
use crate::output;
use crate::start::Start;
use clap::Args;
use leasehold_client::wire::RescheduleExecutionRequest;
use serde_json::json;

/// Change the start time of a delayed or waiting execution.
#[derive(Args, Debug)]
#[command(mut_group("start", |group| group.required(true)))]
pub struct RescheduleArgs {
    #[command(flatten)]
    ids: ExecutionIds,
    #[command(flatten)]
    start: Start,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl RescheduleArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.reschedule(id))).await
    }

    async fn reschedule(&self, id: String) -> Result<(), CliError> {
        let (id, server) = (execution_id(&id)?, self.connection.server()?);
        let delay_until = self.start.resolve(&server).await?;
        let request = RescheduleExecutionRequest { delay_until, ..RescheduleExecutionRequest::default() };
        let done = server.ask(server.routes().reschedule_execution(&id, &request)).await;
        let done = crate::search::naming_state(&server, id, done, self.connection.json).await?;
        let due = done.due_at.map_or_default(|at| at.to_string());
        output::outcome(
            &json!(done),
            &[&done.execution.execution_id.plain(), &done.public_state, &due],
            self.connection.json,
        );
        Ok(())
    }
}
