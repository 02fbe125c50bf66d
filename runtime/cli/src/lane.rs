//! `leasehold lane`: pause, resume, drain or disable a lane, or make it fair.

use crate::connection::Connection;
use crate::error::CliError;
use crate::watch::Watch;
use crate::{output, render};
use clap::{Args, Subcommand};
use leasehold_contract::{Controls, DescribeLane, LANE_WAIT_MS_MAX, SetLaneShares, SetLaneState};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;

/// Pause, resume, drain or disable a lane, or make it fair.
#[derive(Args, Debug)]
pub struct LaneArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Stop starting executions, but keep accepting submissions.
    Pause(Target),
    /// Return to normal: accept submissions and start executions.
    Resume(Target),
    /// Reject new submissions, but let existing executions finish.
    Drain {
        #[command(flatten)]
        target: Target,
        /// Wait until every execution in the lane has finished.
        #[arg(long)]
        wait: bool,
    },
    /// Reject new submissions and stop starting executions.
    Disable(Target),
    /// Turn on fair scheduling, so that one key's backlog does not delay the other keys.
    ///
    /// Keys take turns. An execution's key is its `--fair-key`, or its namespace if it has none.
    Fair(Fair),
}

#[derive(Args, Debug)]
struct Fair {
    /// The lane name.
    #[arg(value_parser = |text: &str| LaneId::try_new(text.trim()))]
    lane: LaneId,
    /// The number of executions that this key may start in each round, from 1 (the default) to 100. The weights of
    /// other keys do not change.
    #[arg(long = "weight", value_name = "KEY=N", value_parser = weight)]
    weights: Vec<(String, u32)>,
    /// Turn off fair scheduling, even for executions that have a fair key.
    #[arg(long, conflicts_with = "weights")]
    off: bool,
    #[command(flatten)]
    connection: Connection,
}

fn weight(text: &str) -> Result<(String, u32), &'static str> {
    let pair = text.rsplit_once('=').and_then(|(key, weight)| Some((key.to_owned(), weight.parse().ok()?)));
    pair.ok_or("expected a key and a whole number, such as acme=5")
}

impl Fair {
    async fn run(&self) -> Result<(), CliError> {
        let mut args = SetLaneShares::new(self.lane.clone());
        (args.off, args.weights) = (self.off, self.weights.iter().cloned().collect());
        render::show(&self.connection.engine()?.set_lane_shares(args).await?, self.connection.json);
        Ok(())
    }
}

#[derive(Args, Debug)]
struct Target {
    /// The lane name.
    #[arg(value_parser = |text: &str| LaneId::try_new(text.trim()))]
    lane: LaneId,
    /// The reason for changing the lane's state, shown by `describe-lane` and `explain`.
    #[arg(long)]
    reason: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

impl LaneArgs {
    pub(crate) const fn connection(&mut self) -> &mut Connection {
        match &mut self.verb {
            Verb::Pause(target) | Verb::Resume(target) | Verb::Drain { target, .. } | Verb::Disable(target) => {
                &mut target.connection
            }
            Verb::Fair(fair) => &mut fair.connection,
        }
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (state, target) = match &self.verb {
            Verb::Pause(target) => (LaneState::Paused, target),
            Verb::Resume(target) => (LaneState::Active, target),
            Verb::Drain { target, .. } => (LaneState::Draining, target),
            Verb::Disable(target) => (LaneState::Disabled, target),
            Verb::Fair(fair) => return fair.run().await,
        };
        let args = SetLaneState { lane_id: target.lane.clone(), state, reason: target.reason.clone() };
        let mut change = target.connection.engine()?.set_lane_state(args).await?;
        if matches!(self.verb, Verb::Drain { wait: true, .. }) && change.open != Some(0) {
            if !target.connection.json {
                output::note(&change.effect);
            }
            wait_until_drained(target).await?;
            (change.open, change.effect) = (Some(0), "Submissions are rejected. All work has finished.".to_owned());
        }
        render::show(&change, target.connection.json);
        Ok(())
    }
}

async fn wait_until_drained(Target { lane, connection, .. }: &Target) -> Result<(), CliError> {
    let server = connection.server()?.watched(Watch::silent());
    loop {
        let seen =
            server.ask(server.engine.describe_lane(DescribeLane::new(lane.clone(), Some(LANE_WAIT_MS_MAX)))).await?;
        if seen.open == Some(0) {
            return Ok(());
        }
        if seen.state != LaneState::Draining {
            return Err(CliError::Failed(format!(
                "stopped waiting: lane {lane} is {} now, and still has unfinished executions",
                seen.state
            )));
        }
        if let Some(open) = seen.open {
            let line = format!("{open} open; see `leasehold search --state open --lane={lane}`");
            output::advance(&line, connection.json);
        }
    }
}
