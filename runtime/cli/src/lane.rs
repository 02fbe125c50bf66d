//! `leasehold lane`: pause, resume, drain or disable a lane.

use crate::connection::Connection;
use crate::error::CliError;
use clap::{Args, Subcommand};
use leasehold_contract::{Controls, SetLaneState};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;

/// Pause, resume, drain or disable a lane.
#[derive(Args, Debug)]
pub struct LaneArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Start nothing more, and go on accepting submissions.
    Pause(Target),
    /// Accept submissions and start them again.
    Resume(Target),
    /// Refuse submissions, and finish what is there.
    Drain(Target),
    /// Refuse submissions, and start nothing more.
    Disable(Target),
}

#[derive(Args, Debug)]
struct Target {
    /// The lane.
    #[arg(value_parser = |text: &str| LaneId::try_new(text.trim()))]
    lane: LaneId,
    /// The reason that `describe-lane` and `explain` show.
    #[arg(long)]
    reason: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

impl LaneArgs {
    pub(crate) const fn connection(&mut self) -> &mut Connection {
        let (Verb::Pause(target) | Verb::Resume(target) | Verb::Drain(target) | Verb::Disable(target)) = &mut self.verb;
        &mut target.connection
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (state, target) = match &self.verb {
            Verb::Pause(target) => (LaneState::Paused, target),
            Verb::Resume(target) => (LaneState::Active, target),
            Verb::Drain(target) => (LaneState::Draining, target),
            Verb::Disable(target) => (LaneState::Disabled, target),
        };
        let args = SetLaneState { lane_id: target.lane.clone(), state, reason: target.reason.clone() };
        let change = target.connection.engine()?.set_lane_state(args).await?;
        crate::render::show(&change, target.connection.json);
        Ok(())
    }
}
