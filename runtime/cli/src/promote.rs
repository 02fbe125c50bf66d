//! `leasehold promote`: moves a delayed execution into its queue.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::modes::ExecutionIds;
use crate::output;
use clap::Args;
use leasehold_client::wire::PromoteDelayedRequest;
use leasehold_contract::PromoteOutcome;
use leasehold_core::error::{EngineError, Entity};
use serde_json::json;

/// Make a delayed execution ready to run.
#[derive(Args, Debug)]
pub struct PromoteArgs {
    #[command(flatten)]
    ids: ExecutionIds,
    /// Make the execution ready to run now, even if its delay has not ended.
    #[arg(long)]
    now: bool,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl PromoteArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.promote(id))).await
    }

    async fn promote(&self, id: String) -> Result<(), CliError> {
        let (id, server) = (execution_id(&id)?, self.connection.server()?);
        let request = PromoteDelayedRequest { now: self.now.into(), execution_id: None };
        let outcome = server.ask(server.routes().promote_delayed(&id, &request)).await?;

        let id = output::id(id, self.connection.json);
        match outcome {
            promoted @ PromoteOutcome::Promoted => {
                output::word(&json!(promoted), self.connection.json);
                Ok(())
            }
            PromoteOutcome::NotYetDue => {
                Err(CliError::Failed(format!("{id} is not due yet; add --now to end its delay")))
            }
            PromoteOutcome::NotFoundCleaned => Err(EngineError::not_found(Entity::Execution).into()),
            PromoteOutcome::NotRunnableCleaned | PromoteOutcome::NotDelayedCleaned => {
                Err(CliError::Failed(format!("{id} is not delayed; `leasehold inspect` shows its state")))
            }
        }
    }
}
