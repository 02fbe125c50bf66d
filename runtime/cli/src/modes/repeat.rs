//! `--watch`: repeats a command until it is interrupted.

use super::ModalCommand;
use crate::error::CliError;
use crate::invocation::Invocation;
use crate::output::{self, Line};
use crate::{reconnect, time};
use clap::{Arg, ArgAction};
use std::io::{IsTerminal, stdout};
use std::time::Duration;
use tokio::time::Instant;

const WATCH: &str = "watch";

const CLEAR: &str = "\x1b[H\x1b[2J";

/// The seconds between two rounds of each command. The slower ones read every partition.
const PACES: [(&str, u64); 8] = [
    ("stats", 2),
    ("search", 2),
    ("inspect", 2),
    ("errors", 2),
    ("throughput", 2),
    ("flow show", 2),
    ("approvals", 10),
    ("workers", 10),
];

/// A pause is at least this many times as long as the round before it.
const REST: u32 = 4;

fn seconds(words: &str) -> Option<u64> {
    PACES.iter().find_map(|(own, seconds)| (*own == words).then_some(*seconds))
}

pub(super) fn option(words: &str) -> Option<Arg> {
    let help = format!("Refresh the output every {} seconds, until you press Ctrl-C", seconds(words)?);
    Some(Arg::new(WATCH).long(WATCH).action(ArgAction::SetTrue).help(help))
}

pub(super) fn pace(invocation: &Invocation) -> Option<Duration> {
    seconds(&invocation.words).filter(|_| invocation.is_set(WATCH)).map(Duration::from_secs)
}

/// Outlasts an outage once the server has answered. The last output then stays.
pub(super) async fn run(command: &mut ModalCommand, pace: Duration) -> Result<(), CliError> {
    let as_json = command.connection().json;
    let (mut has_answered, mut is_away) = (false, false);
    loop {
        let began = Instant::now();
        match command.once().await {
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
