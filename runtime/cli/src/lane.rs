//! `leasehold lane`: pause, resume, drain or disable a lane.

use crate::connection::Connection;
use crate::error::CliError;
use crate::watch::Watch;
use crate::{output, render};
use clap::{Args, Subcommand};
use leasehold_contract::{Controls, LANE_WAIT_MS_MAX, SetLaneState, WatchLane};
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
    Drain {
        #[command(flatten)]
        target: Target,
        /// Return only once every execution of the lane has ended.
        #[arg(long)]
        wait: bool,
    },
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
        let (Verb::Pause(target) | Verb::Resume(target) | Verb::Drain { target, .. } | Verb::Disable(target)) =
            &mut self.verb;
        &mut target.connection
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (state, target) = match &self.verb {
            Verb::Pause(target) => (LaneState::Paused, target),
            Verb::Resume(target) => (LaneState::Active, target),
            Verb::Drain { target, .. } => (LaneState::Draining, target),
            Verb::Disable(target) => (LaneState::Disabled, target),
        };
        let args = SetLaneState { lane_id: target.lane.clone(), state, reason: target.reason.clone() };
        let mut change = target.connection.engine()?.set_lane_state(args).await?;
        if matches!(self.verb, Verb::Drain { wait: true, .. }) && change.open != Some(0) {
            if !target.connection.json {
                output::note(&change.effect);
            }
            wait_until_drained(target).await?;
            (change.open, change.effect) = (Some(0), "Submissions are refused. All work has ended.".to_owned());
        }
        render::show(&change, target.connection.json);
        Ok(())
    }
}

async fn wait_until_drained(Target { lane, connection, .. }: &Target) -> Result<(), CliError> {
    let server = connection.server()?.watched(Watch::silent());
    loop {
        let seen = server.ask(server.engine.watch_lane(WatchLane::new(lane.clone(), Some(LANE_WAIT_MS_MAX)))).await?;
        if seen.open == Some(0) {
            return Ok(());
        }
        if seen.state != LaneState::Draining {
            return Err(CliError::Failed(format!("lane {lane} is {} now, and still has open work", seen.state)));
        }
        if let Some(open) = seen.open {
            let line = format!("{open} open; see `leasehold search --state open --lane={lane}`");
            output::advance(&line, connection.json);
        }
    }
}
