//! The ways in which a command runs: repeated by `--watch`, reshaped by `--output`, or for many ids by `--stdin`.
//!
//! A mode runs the plain command and collects its output, so no command knows of the modes.

pub(crate) mod each;
mod listing;
mod repeat;

use crate::connection::Connection;
use crate::error::CliError;
use crate::inspect::Memory;
use crate::invocation::Invocation;
use crate::output::{self, Line};
use crate::{ClientCommand, dispatch};
use listing::Listing;
use std::time::Duration;

/// Adds the options of the modes that the command with these words has.
pub(crate) fn with_options(command: clap::Command, words: &str) -> clap::Command {
    command.args([repeat::option(words), listing::option(words), each::option(words)].into_iter().flatten())
}

/// A command with `--watch`, `--output` or `--stdin`.
#[derive(Debug)]
pub struct ModalCommand {
    command: ClientCommand,
    pace: Option<Duration>,
    listing: Option<Listing>,
    invocation: Invocation,
    memory: Memory,
}

impl ModalCommand {
    /// Wraps a command if it has a mode.
    pub(crate) fn around(mut command: ClientCommand, invocation: Invocation) -> ClientCommand {
        command.connection().json |= listing::is_json(&invocation);
        let (pace, listing) = (repeat::pace(&invocation), Listing::of(&invocation));
        if pace.is_none() && listing.is_none() && !each::is_asked(&invocation.arguments) {
            return command;
        }
        ClientCommand::Modal(Box::new(Self { command, pace, listing, invocation, memory: Memory::default() }))
    }

    pub(crate) fn connection(&mut self) -> &mut Connection {
        self.command.connection()
    }

    pub(crate) async fn run(&mut self) -> Result<(), CliError> {
        let connection = self.connection().clone();
        let work = async {
            match self.pace {
                Some(pace) => repeat::run(self, pace).await,
                None if self.listing.is_none() => each::run(&mut self.invocation, &connection).await,
                None => {
                    let (lines, ended) = self.once().await;
                    lines.iter().for_each(Line::write);
                    ended
                }
            }
        };
        connection.server()?.shared(Box::pin(work)).await
    }

    /// Runs the command, and returns its output in the shape that was asked for.
    async fn once(&mut self) -> (Vec<Line>, Result<(), CliError>) {
        let as_json = self.connection().json;
        self.connection().json |= self.listing.is_some();
        let work = async {
            match &mut self.command {
                ClientCommand::Inspect(args) => args.show(&mut self.memory).await,
                other => Box::pin(dispatch(other)).await,
            }
        };
        let (lines, ended) = output::collected(Box::pin(work)).await;
        self.connection().json = as_json;
        match (&self.listing, ended) {
            (Some(listing), Ok(())) => match listing.reshape(lines) {
                Ok(lines) => (lines, Ok(())),
                Err(error) => (Vec::new(), Err(error)),
            },
            (_, ended) => (lines, ended),
        }
    }
}
