//! `leasehold lane`: pause, resume, drain or disable a lane, or make it fair.

use crate::connection::Connection;
use crate::error::CliError;
use crate::watch::Watch;
use crate::{output, render};
use clap::{Args, Subcommand};
use leasehold_contract::{Controls, LANE_WAIT_MS_MAX, SetLaneShares, SetLaneState, WatchLane};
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
    /// Let the keys of a lane take turns, so that the flood of one holds up no other.
    ///
    /// The key of an execution is its `--fair-key`, or else its namespace.
    Fair(Fair),
}

#[derive(Args, Debug)]
struct Fair {
    /// The lane.
    #[arg(value_parser = |text: &str| LaneId::try_new(text.trim()))]
    lane: LaneId,
    /// The claims that a key gets in each round, from the default of 1 to 100. Other keys keep theirs.
    #[arg(long = "weight", value_name = "KEY=N", value_parser = weight)]
    weights: Vec<(String, u32)>,
    /// End the turns, also for work with a fair key.
    #[arg(long, conflicts_with = "weights")]
    off: bool,
    #[command(flatten)]
    connection: Connection,
}

fn weight(text: &str) -> Result<(String, u32), &'static str> {
    let pair = text.rsplit_once('=').and_then(|(key, weight)| Some((key.to_owned(), weight.parse().ok()?)));
    pair.ok_or("give a key and a whole number, such as acme=5")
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
