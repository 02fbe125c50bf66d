//! `leasehold flow`: the commands that work on a whole flow, and those that build one call by call (`steps.rs`).

mod cancel;
mod file;
mod lenient;
mod list;
mod locate;
pub(crate) mod object;
mod replay;
mod show;
mod steps;
mod submit;
mod wait;

pub(crate) use file::decode;
pub(crate) use lenient::compact;

use crate::connection::Connection;
use crate::error::CliError;
use crate::modes::Modes;
use clap::{Args, Subcommand};
use leasehold_core::error::EngineError;
use leasehold_core::ids::FlowId;

/// Submit, show, list, replay and cancel flows of dependent executions.
#[derive(Args, Debug)]
pub struct FlowArgs {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: FlowCommand,
}

/// The subcommands of `leasehold flow`.
#[derive(Debug, Subcommand)]
pub enum FlowCommand {
    /// Submit a whole flow from a file.
    Submit(submit::SubmitFlowArgs),
    /// Show a flow's members and their states as a tree.
    Show(show::ShowFlowArgs),
    /// List flows, newest first.
    List(list::ListFlowsArgs),
    /// Wait for a flow to finish.
    Wait(wait::WaitFlowArgs),
    /// Rerun a flow's failed members, and the members that were skipped because of them.
    Replay(replay::ReplayFlowArgs),
    /// Cancel a flow.
    Cancel(cancel::CancelFlowArgs),
    /// One step of building or driving a flow by hand.
    #[command(flatten)]
    Step(steps::Step),
}

impl FlowArgs {
    pub(crate) const fn connection(&mut self) -> &mut Connection {
        match &mut self.command {
            FlowCommand::Wait(args) => &mut args.connection,
            FlowCommand::Replay(args) => &mut args.connection,
            FlowCommand::Submit(args) => &mut args.connection,
            FlowCommand::Show(args) => &mut args.connection,
            FlowCommand::List(args) => &mut args.connection,
            FlowCommand::Cancel(args) => &mut args.connection,
            FlowCommand::Step(step) => step.connection(),
        }
    }

    pub(crate) fn modes(&self) -> Modes {
        match &self.command {
            FlowCommand::Show(args) => args.modes(),
            FlowCommand::List(args) => args.modes(),
            _ => Modes::default(),
        }
    }

    pub(crate) async fn run(&mut self) -> Result<(), CliError> {
        match &mut self.command {
            FlowCommand::Wait(args) => args.run().await,
            FlowCommand::Replay(args) => args.run().await,
            FlowCommand::Submit(args) => args.run().await,
            FlowCommand::Show(args) => args.run().await,
            FlowCommand::List(args) => args.run().await,
            FlowCommand::Cancel(args) => args.run().await,
            FlowCommand::Step(step) => step.run().await,
        }
    }
}

/// Reads a flow id, refusing it as the server would.
fn flow_id(text: &str) -> Result<FlowId, CliError> {
    text.trim().parse().map_err(|error| EngineError::invalid_input(format!("flow_id: {error}")).into())
}
