//! Arranges the help pages: lists the commands in groups, with the most used ones first, and adds examples.
//!
//! Clap supports only one list of subcommands, so the lists are built here. A command's group mostly follows from its
//! row in the table of operations (`leasehold_operations`): the row's `tier` says how often people need it, and its
//! `concern` is its topic. In this file, `words` is a command's full name, such as `flow submit`.
//!
//! The lists leave out the operations that the engine normally does itself (`Tier::Manual`) and the commands in
//! [`UNLISTED`]. Those commands still work, and keep their own help, their man pages and their completions.

mod examples;
#[cfg(test)]
mod manual;

use clap::Command;
use examples::EXAMPLES;
use leasehold_operations::{Tier, named};
use std::ffi::OsString;

/// The commands on the short first page.
const EVERYDAY: [&str; 12] = [
    "demo", "dev", "serve", "submit", "wait", "inspect", "search", "explain", "doctor", "findings", "cancel", "replay",
];

/// The commands for what the SDKs and the server normally do. A guide or `explain` must not name them.
const UNLISTED: [&str; 6] = ["worker", "signal", "waitpoint-token", "close-waitpoint", "keys", "seed-key"];

/// A list of commands. Pages show them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    Everyday,
    /// The other commands of the first page that have examples.
    Frequent,
    /// The other commands on a subcommand's page, such as that of `leasehold flow`.
    Further,
    Executions,
    Waits,
    Limits,
    Access,
    Operating,
    Shell,
    /// The operations that the engine normally does itself. No page lists them.
    Manual,
}

impl Group {
    /// Returns the group of the command with these words.
    fn of(words: &str) -> Self {
        // Find the rows of this command and of its subcommands. The most frequently needed one decides.
        let is_under = |cli: &str| cli.strip_prefix(words).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '));
        let rows = leasehold_operations::all().filter(|row| row.cli.is_some_and(is_under));

        // A name with a space is a nested command, which is listed on its parent's page.
        match rows.min_by_key(|row| row.tier).map(|row| (row.tier, row.concern)) {
            _ if EVERYDAY.contains(&words) => Self::Everyday,
            Some((Tier::Everyday, _)) if words.contains(' ') => Self::Everyday,
            Some((Tier::Everyday, _)) => Self::Frequent,
            _ if rank(words).is_some() && words.contains(' ') => Self::Everyday,
            _ if rank(words).is_some() => Self::Frequent,
            Some((Tier::Manual, _)) => Self::Manual,
            _ if words.contains(' ') => Self::Further,
            _ if ["api-key", "audit", "read-token", "whoami"].contains(&words) => Self::Access,
            _ if ["completions", "man", "profile"].contains(&words) => Self::Shell,
            _ if words == "supervision" => Self::Operating,
            Some((_, "suspension")) => Self::Waits,
            Some((_, "budgets" | "quotas")) => Self::Limits,
            Some((_, "retention" | "workers")) | None => Self::Operating,
            Some(_) => Self::Executions,
        }
    }

    const fn heading(self) -> &'static str {
        match self {
            Self::Everyday => "Everyday commands",
            Self::Frequent => "Frequent commands",
            Self::Further => "Other commands",
            Self::Executions => "More on executions and lanes",
            Self::Waits => "Waitpoints",
            Self::Limits => "Limits",
            Self::Access => "Access",
            Self::Operating => "Operating",
            Self::Shell => "Your shell",
            Self::Manual => "Manual operations",
        }
    }
}

/// Returns the command's position in `EXAMPLES`, or `None` if it has no examples.
fn rank(words: &str) -> Option<usize> {
    EXAMPLES.iter().position(|(own, _)| *own == words)
}

/// Returns the sentence of an operation, as a list of commands shows it.
pub(crate) fn sentence(operation: &str) -> &'static str {
    named(operation).summary.trim_end_matches('.')
}

/// The commands that a page lists in groups.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listed {
    /// On the first page only the everyday ones.
    Everyday,
    All,
    /// None, because a man page has a list of its own.
    None,
}

impl Listed {
    /// Detects `--help --all`, in either order, and replaces it with `--help`. This runs before clap, which would print
    /// the help as soon as it reads `--help`.
    pub fn take(arguments: &mut Vec<OsString>) -> Self {
        let is_help = |word: &OsString| word == "--help" || word == "-h" || word == "help";
        match arguments.get(1..) {
            Some([one, other]) if is_help(one) && other == "--all" || one == "--all" && is_help(other) => {
                arguments.splice(1.., ["--help".into()]);
                Self::All
            }
            _ => Self::Everyday,
        }
    }
}

/// Adds groups and examples to the pages of a program.
pub(crate) fn arranged(program: Command, listed: Listed) -> Command {
    page(program, "", listed)
}

/// Adds only the examples.
pub(crate) fn with_examples(program: Command) -> Command {
    page(program, "", Listed::None)
}

/// Adds the lists and examples to the help of a command and of all its subcommands.
fn page(command: Command, words: &str, listed: Listed) -> Command {
    let below = |name: &str| format!("{words} {name}").trim_start().to_owned();
    let command = command.mut_subcommands(|inner| {
        let words = below(inner.get_name());
        page(inner, &words, listed)
    });
    let header = *command.get_styles().get_header();

    let mut parts = if listed == Listed::None { Vec::new() } else { lists(&command, words, listed) };
    let is_grouped = !parts.is_empty();
    if let Some(place) = rank(words) {
        parts.push(format!("{header}Examples:{header:#}\n  {}", EXAMPLES[place].1.join("\n  ")));
    }

    let command = if parts.is_empty() { command } else { command.after_help(parts.join("\n\n")) };
    if !is_grouped {
        return command;
    }

    // The lists are in `after_help`. This template shows them in place of clap's own list, before the options.
    let options = format!("{header}Options:{header:#}\n{{options}}");
    command.help_template(format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}{{after-help}}\n\n{options}"))
}

/// Returns a command's subcommands as one formatted list per group. If no subcommand has to be left out, it returns no
/// lists, and clap's own list is used.
fn lists(command: &Command, words: &str, listed: Listed) -> Vec<String> {
    let below = |inner: &Command| format!("{words} {}", inner.get_name()).trim_start().to_owned();
    let shown = command.get_subcommands().filter(|inner| !inner.is_hide_set());
    let mut shown: Vec<_> = shown.map(|inner| (Group::of(&below(inner)), inner)).collect();
    if shown.iter().all(|(_, inner)| is_listed(&below(inner))) {
        return Vec::new();
    }

    shown.retain(|(_, inner)| is_listed(&below(inner)));
    let all = shown.len();

    // Without `--all`, the top-level page, whose `words` is empty, shows only the everyday commands.
    shown.retain(|(group, _)| *group == Group::Everyday || listed == Listed::All || !words.is_empty());
    shown.sort_by_key(|(group, inner)| (*group, rank(&below(inner))));

    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let width = shown.iter().map(|(_, inner)| inner.get_name().len()).max().unwrap_or(0);
    let mut parts = Vec::new();
    for list in shown.chunk_by(|one, next| one.0 == next.0) {
        let heading = if parts.is_empty() && list[0].0 == Group::Further { "Commands" } else { list[0].0.heading() };
        let mut lines = vec![format!("{header}{heading}:{header:#}")];
        lines.extend(list.iter().map(|(_, inner)| {
            let about = inner.get_about().map_or_default(ToString::to_string);
            format!("  {literal}{:width$}{literal:#}  {about}", inner.get_name())
        }));
        parts.push(lines.join("\n"));
    }

    if shown.len() < all {
        parts.push(format!("`{literal}leasehold --help --all{literal:#}` lists {} more commands.", all - shown.len()));
    }
    parts
}

/// Returns true if the page above the command with these words lists it.
fn is_listed(words: &str) -> bool {
    !UNLISTED.contains(&words) && Group::of(words) != Group::Manual
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cli;
    use clap::{CommandFactory, FromArgMatches};

    /// Returns every command that a page lists, with its words.
    fn listed<'a>(command: &'a Command, words: &str) -> Vec<(String, &'a Command)> {
        let shown = command.get_subcommands().filter(|inner| !inner.is_hide_set());
        let all = shown.flat_map(|inner| {
            let words = format!("{words} {}", inner.get_name()).trim_start().to_owned();
            listed(inner, &words).into_iter().chain([(words, inner)])
        });
        all.collect()
    }

    /// Splits a line as a shell does, as far as single quotes go.
    fn split(line: &str) -> Vec<&str> {
        let parts = line.split('\'').enumerate();
        parts
            .flat_map(|(place, part)| if place % 2 == 1 { vec![part] } else { part.split_whitespace().collect() })
            .collect()
    }

    #[test]
    fn every_example_parses_and_stands_on_the_page_of_its_command() {
        let program = arranged(Cli::command(), Listed::All);
        for (words, lines) in EXAMPLES {
            let mut page = listed(&program, "").into_iter().find(|(own, _)| own == words).expect(words).1.clone();
            for line in *lines {
                assert!(line.starts_with(&format!("leasehold {words}")), "{line}");
                assert!(page.render_help().to_string().contains(line), "{line}");
                let matches = program.clone().try_get_matches_from(split(line));
                matches.and_then(|matches| Cli::from_arg_matches(&matches)).expect(line);
            }
        }
    }

    #[test]
    fn every_command_has_a_sentence_and_every_daily_one_an_example() {
        for (words, command) in listed(&Cli::command(), "") {
            assert!(command.get_about().is_some_and(|about| about.to_string().contains(' ')), "{words}");
            assert_eq!(Group::of(&words) <= Group::Frequent, rank(&words).is_some(), "{words}");
        }
    }

    #[test]
    fn a_page_lists_the_daily_commands_first_and_no_manual_operation() {
        let program = arranged(Cli::command(), Listed::All);
        let flow = program.find_subcommand("flow").unwrap();
        for (command, order, manual) in [
            (&program, ["Everyday", "  submit ", "Operating:", "  cluster "], "expire-suspension"),
            (flow, ["Everyday", "  submit ", "Other commands:", "  edges "], "create"),
        ] {
            let page = command.clone().render_help().to_string();
            assert!(order.map(|part| page.find(&format!("\n{part}")).expect(part)).is_sorted(), "{page}");
            assert!(command.find_subcommand(manual).is_some() && !page.contains(&format!("\n  {manual} ")), "{page}");
        }
    }

    #[test]
    fn every_unlisted_command_exists() {
        let program = Cli::command();
        for word in UNLISTED {
            assert!(program.find_subcommand(word).is_some(), "{word}");
        }
    }
}
