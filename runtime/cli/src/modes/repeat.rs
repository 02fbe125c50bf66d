//! `--watch`: repeats a command until it is interrupted.

use super::listing::{self, Listing};
use crate::error::CliError;
use crate::output::{self, Line};
use crate::{ClientCommand, reconnect, time};
use clap::Args;
use std::io::{IsTerminal, stdout};
use std::time::Duration;
use tokio::time::Instant;

const CLEAR: &str = "\x1b[H\x1b[2J";

/// The pause after a refresh is at least this many times as long as the refresh took, which limits the server's load.
const REST: u32 = 4;

/// The number of seconds between two refreshes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pace {
    Fast = 2,
    /// For a command that reads every partition.
    Slow = 10,
}

#[derive(Args, Clone, Copy, Debug)]
#[group(skip)]
pub(crate) struct Repeat {
    /// Refresh the output every few seconds, until you press Ctrl-C.
    #[arg(long)]
    watch: bool,
}

impl Repeat {
    /// Returns the pace if `--watch` is given.
    pub fn at(self, pace: Pace) -> Option<Pace> {
        self.watch.then_some(pace)
    }
}

/// Repeats the command. Once the server has answered, a later outage does not end the loop: the last output stays on
/// the screen until the server is back.
pub(super) async fn run(command: &mut ClientCommand, listing: Option<Listing>, pace: Pace) -> Result<(), CliError> {
    let pace = Duration::from_secs(pace as u64);
    let as_json = command.connection().json;
    let (mut has_answered, mut is_away) = (false, false);
    loop {
        let began = Instant::now();
        match output::collected(Box::pin(listing::run(command, listing))).await {
            (lines, Ok(())) => {
                if !as_json && stdout().is_terminal() {
                    output::data(&format!("{CLEAR}Every {} s, until Ctrl-C\n", pace.as_secs()));
                } else if !as_json && has_answered {
                    output::data("");
                }
                lines.iter().for_each(Line::write);
                (has_answered, is_away) = (true, false);
            }
            (_, Err(CliError::Client(cause))) if has_answered && cause.may_pass() => {
                if !std::mem::replace(&mut is_away, true) {
                    reconnect::note(&cause, as_json);
                }
            }
            (_, Err(error)) => return Err(error),
        }
        if output::is_closed() {
            return Ok(());
        }
        time::pause(if is_away { pace } else { pace.max(began.elapsed() * REST) }).await;
    }
}
