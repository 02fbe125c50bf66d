//! Reads the process's arguments, with the options that many commands share.
//!
//! The released types of arguments cannot gain fields. So the shared options are added to clap's commands, and are
//! read from its matches.

use crate::connection::Connection;
use crate::invocation::{Invocation, mut_leaves};
use crate::modes::{self, ModalCommand};
use crate::profile::choice;
use crate::{ClientCommand, Command, Program, codec, help};
use clap::{Arg, ArgAction, CommandFactory, FromArgMatches};

const OPEN: &str = "open";

/// Returns all commands and options of the binary.
pub(crate) fn program() -> clap::Command {
    let help = "Keep the server running with sample traffic, and open the dashboard in a browser";
    let open = Arg::new(OPEN).long(OPEN).action(ArgAction::SetTrue).help(help);
    let with_open = |inner: clap::Command| if inner.get_name() == "demo" { inner.arg(&open) } else { inner };
    with_shared_options(Program::command().mut_subcommands(with_open))
}

pub(crate) fn with_shared_options(program: clap::Command) -> clap::Command {
    let add = |command, words: &str| modes::with_options(choice::with_options(command, words), words);
    mut_leaves(program, "", &add).arg(choice::option())
}

/// Parses the process's arguments, and exits on wrong usage.
pub(crate) fn read<T: FromArgMatches>(program: clap::Command) -> (T, Invocation) {
    let mut arguments: Vec<_> = std::env::args_os().collect();
    let listed = help::Listed::take(&mut arguments);
    let mut program = help::arranged(modes::each::prepared(with_clean_variables(program), &arguments), listed);
    let read = program.try_get_matches_from_mut(&arguments);
    let (parsed, root) = read
        .and_then(|root| Ok((T::from_arg_matches(&root)?, root)))
        .unwrap_or_else(|error| help::with_remedy(error, arguments.get(1).and_then(|word| word.to_str())).exit());
    let (mut words, mut leaf) = (Vec::new(), &root);
    while let Some((word, inner)) = leaf.subcommand() {
        words.push(word);
        leaf = inner;
    }
    let (words, leaf) = (words.join(" "), leaf.clone());
    (parsed, Invocation { program, arguments, words, root, leaf })
}

/// Applies the shared options.
pub(crate) fn apply_to_program(invocation: Invocation, program: Program) -> Program {
    match program {
        Program::Common(Command::Demo(args)) if invocation.is_set(OPEN) => {
            choice::refuse_profile(&invocation);
            Program::OpenDemo(args)
        }
        Program::Common(command) => Program::Common(apply(invocation, command)),
        Program::Dashboard(mut args) => {
            aim(&invocation, &mut args.connection);
            Program::Dashboard(args)
        }
        other => {
            choice::refuse_profile(&invocation);
            other
        }
    }
}

/// Applies the shared options.
pub(crate) fn apply(invocation: Invocation, command: Command) -> Command {
    match command {
        Command::Client(mut command) => {
            aim(&invocation, command.connection());
            if let ClientCommand::Submit(args) = &mut command {
                args.note_typed(&|id| invocation.is_typed(id));
            }
            Command::Client(ModalCommand::around(command, invocation))
        }
        Command::Doctor(mut args) => {
            if let Some(target) = choice::target(&invocation) {
                (args.url, args.token, args.ca_file) = (Some(target.url), Some(target.token), target.ca_file);
            }
            Command::Doctor(args)
        }
        other => {
            choice::refuse_profile(&invocation);
            other
        }
    }
}

fn aim(invocation: &Invocation, connection: &mut Connection) {
    if let Some(target) = choice::target(invocation) {
        if let Some(Err(error)) = target.codec.as_ref().map(codec::choose) {
            invocation.refuse(&error);
        }
        (connection.url, connection.token, connection.ca_file) = (target.url, Some(target.token), target.ca_file);
    }
}

/// Removes the blanks, line ends and quotes that `.env` files leave around values, as the server does.
fn with_clean_variables(command: clap::Command) -> clap::Command {
    command.mut_subcommands(with_clean_variables).mut_args(|arg| {
        let Some(given) = arg.get_env().and_then(|name| std::env::var(name).ok()) else { return arg };
        let unquoted = ['"', '\''].into_iter().find_map(|quote| given.trim().strip_prefix(quote)?.strip_suffix(quote));
        match unquoted.unwrap_or(&given).trim() {
            "" => arg.env(None),
            clean if clean == given => arg,
            clean => arg.env(None).required(false).hide_default_value(true).default_value(&*clean.to_owned().leak()),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_shared_option_collides_with_one_of_a_command() {
        program().debug_assert();
        modes::each::prepared(program(), &["--stdin".into()]).debug_assert();
    }
}
