//! Builds the commands of the derived operations from their rows and the schemas of their arguments.
//!
//! A parameter of the path is positional. Every other argument is an option of its name.

use crate::connection::Connection;
use crate::error::CliError;
use crate::output;
use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Args, Command, Error, FromArgMatches, Subcommand};
use leasehold_client::{Call, DEADLINE_DEFAULT};
use leasehold_operations::{Operation, named};
use serde_json::{Map, Value, json};
use utoipa::PartialSchema;

struct Row {
    operation: &'static Operation,
    /// The lines of its doc comment.
    help: &'static [&'static str],
    schema: fn() -> Value,
}

macro_rules! rows {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[doc = $doc:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {
        &[$($(Row {
            operation: named(stringify!($name)),
            help: &[$($doc),*],
            schema: || json!(leasehold_contract::$args::schema()),
        },)*)*]
    };
}

const ROWS: &[Row] = leasehold_operations::derived_operations!(rows);

impl Row {
    fn find(word: &str) -> Option<&'static Self> {
        ROWS.iter().find(|row| row.operation.cli == Some(word))
    }

    fn command(&self) -> Option<Command> {
        let help: Vec<_> = self.help.iter().map(|line| line.trim()).collect();
        let command = Connection::augment_args(Command::new(self.operation.cli?).args(self.arguments()));
        Some(command.about(help.first()?.trim_end_matches('.')).long_about(help.join("\n")))
    }

    fn arguments(&self) -> Vec<Arg> {
        let schema = (self.schema)();
        let argument = |(name, field): (&String, &Value)| {
            let is_json =
                ["integer", "number", "boolean", "array", "object"].iter().any(|kind| has(&field["type"], kind));
            let position = self.operation.path_parameters().position(|parameter| parameter == name);
            let parse = move |text: &str| match position {
                _ if is_json => serde_json::from_str::<Value>(text),
                Some(_) => Ok(text.trim().into()),
                None => Ok(text.into()),
            };
            let help = field["description"].as_str().unwrap_or_default().trim_end_matches('.').to_owned();
            let argument = Arg::new(name)
                .value_name(name.to_uppercase())
                .help(help)
                .required(has(&schema["required"], name))
                .value_parser(parse);
            match position {
                Some(position) => argument.index(position + 1),
                None => argument.long(name.replace('_', "-")),
            }
        };
        schema["properties"].as_object().into_iter().flatten().map(argument).collect()
    }
}

/// Returns true if the value is the word, or a list with it.
fn has(value: &Value, word: &str) -> bool {
    value == word || value.as_array().is_some_and(|words| words.iter().any(|listed| listed == word))
}

/// A call of a derived operation.
#[derive(Debug)]
pub struct DerivedCommand {
    call: Call,
    pub(crate) connection: Connection,
}

impl DerivedCommand {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let answer = self.connection.client()?.send(self.call.request(DEADLINE_DEFAULT)?).await?.json()?;
        output::step(&answer, self.connection.json);
        Ok(())
    }
}

impl FromArgMatches for DerivedCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let found = matches.subcommand().and_then(|(word, given)| Some((Row::find(word)?, given)));
        let (row, given) = found.ok_or_else(|| Error::new(ErrorKind::InvalidSubcommand))?;
        let names = row.arguments().into_iter().map(|argument| argument.get_id().to_string());
        let fields: Map<_, _> =
            names.filter_map(|name| given.get_one::<Value>(&name).map(|value| (name, value.clone()))).collect();
        Ok(Self {
            call: Call::with_arguments(row.operation, &fields),
            connection: Connection::from_arg_matches(given)?,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|parsed| *self = parsed)
    }
}

impl Subcommand for DerivedCommand {
    fn augment_subcommands(command: Command) -> Command {
        command.subcommands(ROWS.iter().filter_map(Row::command))
    }

    fn augment_subcommands_for_update(command: Command) -> Command {
        Self::augment_subcommands(command)
    }

    fn has_subcommand(word: &str) -> bool {
        Row::find(word).is_some()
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
