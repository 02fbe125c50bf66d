//! The ways in which a command runs: repeated by `--watch`, reshaped by `--output`, or for many ids by `--stdin`.
//!
//! A command offers a mode by flattening its option. The mode runs the plain command and collects its output.

pub(crate) mod each;
mod listing;
mod repeat;

pub(crate) use each::{ExecutionIds, FlowIds};
pub(crate) use listing::{List, Listing, Output};
pub(crate) use repeat::{Pace, Repeat};

use crate::ClientCommand;
use crate::error::CliError;

/// The values of `--watch` and `--output`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Modes {
    pub pace: Option<Pace>,
    pub listing: Option<Listing>,
}

/// Runs a command in its modes.
pub(crate) async fn run(command: &mut ClientCommand) -> Result<(), CliError> {
    let Modes { pace, listing } = command.modes();
    match pace {
        Some(pace) => repeat::run(command, listing, pace).await,
        None => listing::run(command, listing).await,
    }
}
