//! `leasehold replay`: run an ended execution once more.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::modes::ExecutionIds;
use crate::output;
use crate::server::Server;
use clap::Args;
use leasehold_contract::{
    Executions, Looking, ReadExecutionPolicy, Reads, ReplayAnswer, ReplayExecution, ReplayKeepingSteps, ReplaySteps,
    Streams, find_step,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde_json::json;

/// Run a finished execution again.
#[derive(Args, Debug)]
pub struct ReplayArgs {
    #[command(flatten)]
    ids: ExecutionIds,
    /// The reason to record for the replay.
    #[arg(long)]
    pub reason: Option<String>,
    /// Replay from the step or scope with this name. Earlier steps keep their results.
    #[arg(long, value_name = "NAME")]
    pub from: Option<String>,
    /// When replaying an actor's message, keep its finished steps even if the actor's state has changed.
    #[arg(long, conflicts_with = "from")]
    pub keep_steps: bool,
    /// Replay even if that could build on reversed work, such as shipping an order that was refunded.
    #[arg(long)]
    pub force: bool,
    /// Replay only if the execution has been replayed exactly this many times. Required if it has completed in an
    /// earlier replay.
    #[arg(long, value_name = "COUNT")]
    pub if_replays: Option<u32>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// Returns the number of times that an execution has been replayed.
pub(crate) async fn replays(server: &Server, id: ExecutionId) -> Result<u32, CliError> {
    Ok(server.ask(server.engine.read_execution_policy(ReadExecutionPolicy::new(id))).await?.replays)
}

/// Returns the `if_replays` to send: the count that the user gave, or else the current number of replays.
///
/// Without a given count, it refuses an execution that has completed in an earlier replay. The user has probably seen
/// only its failure, and another replay would repeat work that has succeeded.
pub(crate) async fn condition(server: &Server, id: ExecutionId, given: Option<u32>) -> Result<Option<u32>, CliError> {
    if given.is_some() {
        return Ok(given);
    }
    let count = replays(server, id).await?;
    if count > 0 && server.ask(server.engine.read_execution_state(id)).await? == Some(PublicState::Completed) {
        return Err(CliError::Failed(format!(
            "{} has already been replayed, and has completed; to repeat its work anyway, pass `--if-replays {count}`",
            id.plain()
        )));
    }
    Ok(Some(count))
}

impl ReplayArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.replay(id))).await
    }

    async fn replay(&self, id: String) -> Result<(), CliError> {
        let execution_id = execution_id(&id)?;
        let server = self.connection.server()?;
        let if_replays = condition(&server, execution_id, self.if_replays).await?;
        let requested_by = Some("cli".to_owned());
        let reason = self.reason.clone();
        let force = self.force;

        let call = if let Some(name) = &self.from {
            let from = server.ask(Box::pin(find_step(&server.engine, execution_id, name))).await?;
            let mut args = ReplaySteps::new(execution_id, from);
            (args.requested_by, args.reason, args.force, args.if_replays) = (requested_by, reason, force, if_replays);
            server.engine.replay_steps(args)
        } else if self.keep_steps {
            let mut args = ReplayKeepingSteps::new(execution_id);
            (args.requested_by, args.reason, args.force, args.if_replays) = (requested_by, reason, force, if_replays);
            server.engine.replay_keeping_steps(args)
        } else {
            let args = ReplayExecution { execution_id, requested_by, reason, force, if_replays };
            server.engine.replay_execution(args)
        };
        self.show(&server.ask(call).await?);
        Ok(())
    }

    fn show(&self, done: &ReplayAnswer) {
        output::outcome(&json!(done), &[&done.execution_id.plain(), &done.public_state], self.connection.json);
        for warning in done.warnings.iter().filter(|_| !self.connection.json) {
            output::warn(warning);
        }
    }
}
