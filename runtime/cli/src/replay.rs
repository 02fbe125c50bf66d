//! `leasehold replay`: run an ended execution once more.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::{ClientCommand, output};
use clap::{Arg, ArgAction, Args, Command};
use leasehold_contract::{
    Executions, ReplayAnswer, ReplayExecution, ReplayKeepingSteps, ReplaySteps, Streams, find_step,
};
use serde_json::json;

/// Run a finished execution again.
#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// The execution id.
    pub id: String,
    /// The reason to record for the replay.
    #[arg(long)]
    pub reason: Option<String>,
    /// Replay from the step or scope with this name. Earlier steps keep their results.
    #[arg(long, value_name = "NAME")]
    pub from: Option<String>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The option for which the released [`ReplayArgs`] have no field.
pub(crate) const KEEP_STEPS: &str = "keep-steps";

pub(crate) fn with_options(command: Command, words: &str) -> Command {
    let help = "When replaying an actor's message, keep its finished steps even if the actor's state has changed";
    let option = Arg::new(KEEP_STEPS).long(KEEP_STEPS).action(ArgAction::SetTrue).conflicts_with("from").help(help);
    command.args((words == "replay").then_some(option))
}

/// Applies [`KEEP_STEPS`].
pub(crate) fn keeping(command: ClientCommand, keeps_steps: bool) -> ClientCommand {
    match command {
        ClientCommand::Replay(args) if keeps_steps => ClientCommand::ReplayKeepingSteps(args),
        other => other,
    }
}

impl ReplayArgs {
    pub(crate) async fn keep_steps(&self) -> Result<(), CliError> {
        let (mut args, server) = (ReplayKeepingSteps::new(execution_id(&self.id)?), self.connection.server()?);
        (args.requested_by, args.reason) = (Some("cli".to_owned()), self.reason.clone());
        self.show(&server.ask(server.engine.replay_keeping_steps(args)).await?);
        Ok(())
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (execution_id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let (requested_by, reason) = (Some("cli".to_owned()), self.reason.clone());
        let call = match &self.from {
            Some(name) => {
                let from = server.ask(Box::pin(find_step(&server.engine, execution_id, name))).await?;
                let mut args = ReplaySteps::new(execution_id, from);
                (args.requested_by, args.reason) = (requested_by, reason);
                server.engine.replay_steps_with_warnings(args)
            }
            None => {
                server.engine.replay_execution_with_warnings(ReplayExecution { execution_id, requested_by, reason })
            }
        };
        self.show(&server.ask(call).await?);
        Ok(())
    }

    fn show(&self, done: &ReplayAnswer) {
        output::outcome(&json!(done), &[&done.execution_id.plain(), &done.public_state], self.connection.json);
        for warning in done.warnings.iter().filter(|_| !self.connection.json) {
            output::note(&format!("warning: {}", output::printable(warning)));
        }
    }
}
