//! Builds the commands of the derived operations from their rows and the schemas of their arguments.
//!
//! A parameter of the path is positional. Every other argument is an option. A row with two words joins the group of
//! the first. A hand-written command hides the rows that begin with its word.

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::fields::{Given, arguments};
use crate::{looking, output, render};
use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Args, Command, Error, FromArgMatches, Subcommand};
use futures::future::BoxFuture;
use leasehold_client::HttpEngine;
use leasehold_operations::{Operation, named};
use serde_json::Value;
use serde_json::value::RawValue;
use std::sync::OnceLock;

/// Prints the items of a feed, as JSON if the flag is set.
type Follow = fn(HttpEngine, Value, bool) -> BoxFuture<'static, Result<(), CliError>>;

#[derive(Debug)]
struct Row {
    operation: &'static Operation,
    /// The lines of its doc comment.
    help: &'static [&'static str],
    arguments: fn(&[&str]) -> Vec<Arg>,
    follow: Option<Follow>,
}

macro_rules! follow {
    (feed $trait:ident $name:ident) => {
        Some(|engine, fields, as_json| {
            Box::pin(async move {
                let args = serde_json::from_value(fields).map_err(|error| invalid("arguments", error))?;
                let mut feed = leasehold_contract::$trait::$name(&engine, args).await?;
                while !output::is_closed() {
                    let Some(item) = feed.next().await else { break };
                    render::line(&item?, as_json);
                }
                Ok(())
            })
        })
    };
    ($other:ident $trait:ident $name:ident) => {
        None
    };
}

macro_rules! rows {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[doc = $doc:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {
        &[$($(Row {
            operation: named(stringify!($name)),
            help: &[$($doc),*],
            arguments: arguments::<leasehold_contract::$args>,
            follow: follow!($kind $trait $name),
        },)*)*]
    };
}

const ROWS: &[Row] = leasehold_operations::derived_operations!(rows);

impl Row {
    /// Returns its first word and its second, if it has one.
    fn words(&self) -> Option<(&'static str, Option<&'static str>)> {
        let mut words = self.operation.cli?.split(' ');
        Some((words.next()?, words.next()))
    }

    /// Returns the rows that begin with a word, each with its second word.
    fn under(word: &str) -> impl Iterator<Item = (&'static Self, Option<&'static str>)> {
        ROWS.iter().filter_map(move |row| Some((row, row.words().filter(|words| words.0 == word)?.1)))
    }

    fn command(&self, word: &'static str) -> Command {
        let help: Vec<_> = self.help.iter().map(|line| line.trim()).collect();
        let command = Connection::augment_args(Command::new(word).args(self.arguments()));
        command.about(help.first().map_or("", |line| line.trim_end_matches('.'))).long_about(help.join("\n"))
    }

    fn arguments(&self) -> Vec<Arg> {
        (self.arguments)(&self.operation.path_parameters().collect::<Vec<_>>())
    }
}

fn group(word: &'static str) -> Command {
    let commands: Vec<_> = Row::under(word).filter_map(|(row, second)| Some(row.command(second?))).collect();
    let verbs: Vec<_> = commands.iter().map(Command::get_name).collect();
    let about = format!("Run a {word} command: {}", verbs.join(", "));
    Command::new(word).about(about).subcommands(commands).subcommand_required(true).arg_required_else_help(true)
}

/// A call of a derived operation.
#[derive(Debug)]
pub struct DerivedCommand {
    row: &'static Row,
    given: Given,
    pub(crate) connection: Connection,
}

impl DerivedCommand {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (client, as_json, name) = (self.connection.client()?, self.connection.json, self.row.operation.name);
        let fields = self.given.resolve(&client).await?;
        if let Some(follow) = self.row.follow {
            return follow(self.connection.engine()?, fields, as_json).await;
        }
        match (name, as_json) {
            ("search_executions", _) => looking::search(&looking::find(&client, fields).await?, as_json),
            ("explain_execution", false) => {
                looking::explain(&client.call(name, &fields).await?, client.server_time_ms().await?);
            }
            ("list_approvals", false) => {
                looking::approvals(&client.call(name, &fields).await?, client.server_time_ms().await?);
            }
            _ => {
                let answer: Box<RawValue> = client.call(name, &fields).await?;
                let options = self.row.arguments();
                match options.iter().filter_map(Arg::get_long).find(|long| ["cursor", "after"].contains(long)) {
                    Some(option) => render::page(&answer, option, as_json),
                    None => render::show(&answer, as_json),
                }
            }
        }
        Ok(())
    }
}

impl FromArgMatches for DerivedCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let found = matches.subcommand().and_then(|(word, outer)| {
            let (row, _) = Row::under(word).find(|(_, second)| *second == outer.subcommand_name())?;
            Some((row, outer.subcommand().map_or(outer, |(_, inner)| inner)))
        });
        let (row, matches) = found.ok_or_else(|| Error::new(ErrorKind::InvalidSubcommand))?;
        Ok(Self {
            row,
            given: Given::read(&row.arguments(), matches),
            connection: Connection::from_arg_matches(matches)?,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|parsed| *self = parsed)
    }
}

/// The words of the hand-written commands. Clap asks a flattened variant first, so it must decline these.
static TAKEN: OnceLock<Vec<String>> = OnceLock::new();

impl Subcommand for DerivedCommand {
    fn augment_subcommands(command: Command) -> Command {
        TAKEN.get_or_init(|| command.get_subcommands().map(|taken| taken.get_name().to_owned()).collect());
        ROWS.iter().fold(command, |command, row| {
            match row.words().filter(|(word, _)| command.find_subcommand(word).is_none()) {
                Some((word, None)) => command.subcommand(row.command(word)),
                Some((word, Some(_))) => command.subcommand(group(word)),
                None => command,
            }
        })
    }

    fn augment_subcommands_for_update(command: Command) -> Command {
        Self::augment_subcommands(command)
    }

    fn has_subcommand(word: &str) -> bool {
        Row::under(word).next().is_some() && TAKEN.get().is_none_or(|taken| taken.iter().all(|one| one != word))
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn every_command_that_the_table_names_exists() {
        let cli = crate::Cli::command();
        for words in leasehold_operations::all().filter_map(|row| row.cli) {
            assert!(
                words.split(' ').try_fold(&cli, |command, word| command.find_subcommand(word)).is_some(),
                "{words}"
            );
        }
        cli.debug_assert();
    }
}
