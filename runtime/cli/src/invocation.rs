//! The arguments of this process, from which the shared options are read.

use crate::ClientCommand;
use crate::error::CliError;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches};
use std::ffi::OsString;

/// Changes each command that has none below it. `change` also gets its words.
pub(crate) fn mut_leaves(
    command: clap::Command,
    words: &str,
    change: &dyn Fn(clap::Command, &str) -> clap::Command,
) -> clap::Command {
    if !command.has_subcommands() {
        return change(command, words);
    }
    command.mut_subcommands(|inner| {
        let words = format!("{words} {}", inner.get_name());
        mut_leaves(inner, words.trim_start(), change)
    })
}

/// The arguments of this process, as clap has read them.
pub(crate) struct Invocation {
    pub program: clap::Command,
    pub arguments: Vec<OsString>,
    /// The words of the command.
    pub words: String,
    /// The options before those words.
    pub root: ArgMatches,
    /// The arguments after those words.
    pub leaf: ArgMatches,
}

impl Invocation {
    /// Returns the text of an option, unless it is empty or the command lacks the option.
    pub fn text(&self, id: &str) -> Option<String> {
        let value = self.leaf.try_get_raw(id).ok()??.next()?;
        Some(value.to_string_lossy().into_owned()).filter(|text| !text.is_empty())
    }

    /// Returns true if a flag is set.
    pub fn is_set(&self, id: &str) -> bool {
        self.text(id).is_some_and(|text| text == "true")
    }

    /// Returns true if an option stands among the arguments, and does not come from a variable.
    pub fn is_typed(&self, id: &str) -> bool {
        self.text(id).is_some() && self.leaf.value_source(id) == Some(ValueSource::CommandLine)
    }

    /// Exits as clap does for wrong usage.
    pub fn misuse(&self, message: &str) -> ! {
        clap::Error::raw(ErrorKind::ArgumentConflict, format!("{message}\n")).exit()
    }

    /// Exits as a refused command does.
    pub fn refuse(&self, error: &CliError) -> ! {
        error.show(self.is_set("json"));
        std::process::exit(error.exit_code().into())
    }

    /// Parses the same command with other arguments.
    pub fn again(&mut self, arguments: &[OsString]) -> Result<ClientCommand, CliError> {
        let matches = self.program.try_get_matches_from_mut(arguments);
        let parsed = matches.and_then(|matches| ClientCommand::from_arg_matches(&matches));
        parsed.map_err(|error| CliError::Failed(error.to_string()))
    }
}

/// Leaves out the arguments, which may hold a token.
impl std::fmt::Debug for Invocation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Invocation").field("words", &self.words).finish_non_exhaustive()
    }
}
