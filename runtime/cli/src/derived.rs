//! Generates CLI commands from the table of operations, for the operations that have no hand-written command.
//!
//! Each operation is one *row* of that table (`leasehold_operations`). The row's `cli` gives the *words* of its
//! command, such as `quota key set`, and the JSON schema of its arguments gives the options.
//!
//! * A parameter of the HTTP path is a positional argument. Every other argument is an option.
//! * A command of several words is a subcommand: `quota key set` is in the group `quota key`.
//! * A hand-written command hides all rows that begin with its name.

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::fields::{Given, arguments, handle};
use crate::modes::each::{self, Kind};
use crate::modes::{List, Modes, Output, Pace, Repeat};
use crate::server::Server;
use crate::{api_key, doctor, limits, output, render, retention, search, tasks, trends};
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, Error, FromArgMatches, Subcommand};
use futures::future::BoxFuture;
use leasehold_client::Call;
use leasehold_contract::{ApprovalPage, AuditPage, ErrorPage, Explanation, FindingPage, SearchPage, TaskPage};
use leasehold_operations::{Operation, named};
use serde_json::Value;
use serde_json::value::RawValue;
use std::any::TypeId;
use std::sync::OnceLock;

/// Calls an operation with these fields and prints its answer, as JSON if the flag is set.
type Run = fn(Server, Value, bool) -> BoxFuture<'static, Result<(), CliError>>;

/// An operation, with what is needed to build and run its command.
#[derive(Debug)]
struct Row {
    operation: &'static Operation,
    /// The lines of its doc comment.
    help: &'static [&'static str],
    /// Builds its arguments, given the names of the positional ones.
    arguments: fn(&[&str]) -> Vec<Arg>,
    /// Returns the type of its response, which selects any special handling.
    outcome: fn() -> TypeId,
    /// For an operation that streams its response, the function that prints each item.
    follow: Option<Run>,
}

/// Returns the function that runs and prints an operation, if this type of response has its own layout.
fn layout(outcome: TypeId) -> Option<Run> {
    let layouts: [(TypeId, Run); _] = [
        (TypeId::of::<SearchPage>(), |server, fields, as_json| Box::pin(search::search(server, fields, as_json))),
        (TypeId::of::<Explanation>(), |server, fields, as_json| Box::pin(search::explain(server, fields, as_json))),
        (TypeId::of::<ApprovalPage>(), |server, fields, as_json| Box::pin(search::approvals(server, fields, as_json))),
        (TypeId::of::<ErrorPage>(), |server, fields, as_json| Box::pin(trends::errors(server, fields, as_json))),
        (TypeId::of::<FindingPage>(), |server, fields, as_json| Box::pin(doctor::work::list(server, fields, as_json))),
        (TypeId::of::<TaskPage>(), |server, fields, as_json| Box::pin(tasks::list(server, fields, as_json))),
        (TypeId::of::<AuditPage>(), |server, fields, as_json| Box::pin(api_key::audit(server, fields, as_json))),
    ];
    layouts.into_iter().find_map(|(laid_out, run)| (laid_out == outcome).then_some(run))
}

/// Builds `Row::follow`, which only a `feed` operation has.
macro_rules! follow {
    (feed $trait:ident $name:ident) => {
        Some(|server, fields, as_json| {
            Box::pin(async move {
                let args = serde_json::from_value(fields).map_err(|error| invalid("arguments", error))?;
                let mut feed = leasehold_contract::$trait::$name(&server.for_feeds(), args).await?;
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

/// Builds the `Row` of an operation whose argument and response types are also its JSON. Any other operation gets
/// `None`, and has no generated command.
macro_rules! row {
    ($(sent_by_hand)?; $kind:ident $trait:ident::$name:ident(args: $args:ty) -> $outcome:ty, $help:expr) => {
        Some(Row {
            operation: named(stringify!($name)),
            help: $help,
            arguments: arguments::<$args>,
            outcome: TypeId::of::<$outcome>,
            follow: follow!($kind $trait $name),
        })
    };
    ($($other:tt)*) => {
        None
    };
}

/// Receives the whole table from `operations!`, and calls `row!` for each operation.
macro_rules! rows {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident {$(
        $(#[doc = $doc:literal])+ $(#[doc(hidden)])? $kind:ident $name:ident $parameters:tt -> $outcome:ty:
            $method:ident $path:literal $($form:ident $(($($json:tt)*))?)? [$($attribute:tt)*];
    )*} $(getters $getters:tt)?)*) => {
        &[$($(row!($($form)?; $kind $trait::$name $parameters -> $outcome, &[$($doc),+]),)*)*]
    };
}

const ROWS: &[Option<Row>] = {
    use leasehold_contract::table_prelude::*;

    leasehold_operations::operations!(rows)
};

/// The idempotency keys whose field has another name. Their option is still called `--idempotency-key`.
const KEYS: &[(&Operation, &str)] =
    &[(named("report_usage_admin"), "dedup_key"), (named("reserve_budget"), "key"), (named("settle_budget"), "key")];

/// The sentences that the help of a command adds to the doc comment of its operation.
const REMARKS: &[(&str, &str)] = &[
    ("explain", "If a suggested command casts a vote, add your name with --by NAME."),
    ("quota show", "The counts cover only executions without a quota key. Only `total` covers all keys."),
    (
        "hold",
        "A held execution keeps the state `waiting`, and `search --held` lists it. A hold does not change its delay or \
         retry backoff, and still applies after a replay. You can hold a flow member before its dependencies finish.",
    ),
    ("describe-lane", "The command reads every partition's index, so do not call it in a tight loop."),
];

/// The commands that take `--output`, each with the field that identifies an item of its list.
const LISTS: &[(&str, &str)] = &[
    ("search", "execution_id"),
    ("approvals", "execution_id"),
    ("errors", "id"),
    ("supervision", "kind"),
    ("audit", "audit_id"),
    ("budget list", "budget_id"),
    ("quota list", "quota_policy_id"),
    ("quota key list", "key"),
];

/// The commands that take `--watch`, each with how often it refreshes.
const PACES: &[(&str, Pace)] = &[("search", Pace::Fast), ("errors", Pace::Fast), ("approvals", Pace::Slow)];

/// The commands that take `--stdin` in place of an execution id.
const FOR_EACH: [&str; 3] = ["explain", "hold", "release-hold"];

/// Returns true for an option that identifies a lease. `--handle`, the token from a claim, can replace all of these.
fn is_of_lease(argument: &Arg) -> bool {
    !argument.is_positional() && ["execution_id", "lease_epoch", "fence"].contains(&argument.get_id().as_str())
}

impl Row {
    /// Returns its first word and its second, if it has one.
    fn words(&self) -> Option<(&'static str, Option<&'static str>)> {
        let mut words = self.operation.cli?.split(' ');
        Some((words.next()?, words.next()))
    }

    /// Returns the rows that begin with some words, each with its next word.
    fn under(words: &str) -> impl Iterator<Item = (&'static Self, Option<&'static str>)> {
        ROWS.iter().flatten().filter_map(move |row| {
            let mut own = row.operation.cli?.split(' ');
            words.split(' ').all(|word| own.next() == Some(word)).then(|| (row, own.next()))
        })
    }

    /// Looks this command up in one of the tables above.
    fn entry<T: Copy>(&self, table: &[(&str, T)]) -> Option<T> {
        table.iter().find_map(|(words, entry)| (self.operation.cli == Some(*words)).then_some(*entry))
    }

    fn takes_stdin(&self) -> bool {
        self.operation.cli.is_some_and(|words| FOR_EACH.contains(&words))
    }

    /// Builds the command with its options and help. `word` is the last word of its name.
    fn command(&self, word: &'static str) -> Command {
        let mut command = Command::new(word).args(self.arguments());
        if self.takes_stdin() {
            let stdin = Arg::new("stdin").long("stdin").action(ArgAction::SetTrue).help(each::HELP);
            command = command.arg(stdin.conflicts_with("execution_id"));
        }
        if self.entry(PACES).is_some() {
            command = Repeat::augment_args(command);
        }
        if self.entry(LISTS).is_some() {
            command = Output::augment_args(command);
        }

        let mut help: Vec<_> = self.help.iter().map(|line| line.trim()).collect();
        help.extend(self.entry(REMARKS).into_iter().flat_map(|text| ["", text]));
        let about = help.first().map_or("", |line| line.trim_end_matches('.'));
        Connection::augment_args(command).about(about).long_about(help.join("\n"))
    }

    /// Reads `--watch` and `--output`, if this command takes them.
    fn modes(&self, matches: &ArgMatches) -> Result<Modes, Error> {
        let mut modes = Modes::default();
        if let Some(pace) = self.entry(PACES) {
            modes.pace = Repeat::from_arg_matches(matches)?.at(pace);
        }
        if let Some(id) = self.entry(LISTS) {
            modes.listing = Output::from_arg_matches(matches)?.of(List::by(id));
        }
        Ok(modes)
    }

    /// Returns the names of the positional arguments: the parameters of the HTTP path, and the key for `leasehold
    /// find`.
    fn positionals(&self) -> Vec<&'static str> {
        let key = (self.operation.name == "find_execution").then_some("idempotency_key");
        self.operation.path_parameters().chain(key).collect()
    }

    /// Builds the arguments from the schema, and then adjusts the names and requirements of a few.
    fn arguments(&self) -> Vec<Arg> {
        let mut arguments = (self.arguments)(&self.positionals());
        if self.operation.lease_fields.is_some() {
            arguments.push(handle());
        }

        let key = KEYS.iter().find(|(operation, _)| operation.name == self.operation.name).map(|(_, field)| *field);
        let renamed = |argument: Arg| match key {
            Some(field) if argument.get_id() == field => {
                argument.long("idempotency-key").visible_alias(field.replace('_', "-"))
            }
            _ if self.operation.lease_fields.is_some() && argument.is_required_set() && is_of_lease(&argument) => {
                argument.required(false).required_unless_present("handle")
            }
            _ if self.takes_stdin() && argument.is_positional() => {
                argument.required(false).required_unless_present("stdin")
            }
            _ if self.operation.name == "list_errors" && argument.get_long() == Some("window") => {
                argument.visible_alias("since")
            }
            _ => argument,
        };
        arguments.into_iter().filter_map(|argument| limits::offer_name((self.outcome)(), renamed(argument))).collect()
    }
}

/// The help text of each group of subcommands.
const GROUPS: &[(&str, &str)] = &[
    ("budget", "Limit what executions spend, such as tokens or money"),
    ("quota", "Limit how many executions start in a window or run at once"),
    ("quota key", "Show and set the limits of individual quota keys, such as customers"),
    ("retention", "Show and set how long finished executions and events are kept"),
    ("worker", "Manage the registration of a worker that does not register itself"),
];

/// Returns the group of the rows that begin with `words`, of which `last` is the last.
fn group(words: &str, last: &'static str) -> Command {
    let about = GROUPS.iter().find_map(|(own, about)| (*own == words).then_some(*about)).unwrap_or_default();
    let mut command = Command::new(last).about(about).subcommand_required(true).arg_required_else_help(true);
    for (row, next) in Row::under(words) {
        let Some(next) = next.filter(|next| command.find_subcommand(next).is_none()) else { continue };
        let below = format!("{words} {next}");
        let is_whole = row.operation.cli == Some(below.as_str());
        command = command.subcommand(if is_whole { row.command(next) } else { group(&below, next) });
    }
    command
}

/// A call of a derived operation.
#[derive(Debug)]
pub struct DerivedCommand {
    row: &'static Row,
    given: Given,
    stdin: bool,
    pub(crate) modes: Modes,
    pub(crate) connection: Connection,
}

impl DerivedCommand {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        if self.stdin {
            return each::run(Kind::Execution, &self.connection, &|id| Box::pin(self.call(Some(id)))).await;
        }
        self.call(None).await
    }

    /// Calls the operation. `execution_id` comes from the standard input.
    async fn call(&self, execution_id: Option<String>) -> Result<(), CliError> {
        let (server, as_json) = (self.connection.server()?, self.connection.json);
        let mut fields = limits::resolve_names((self.row.outcome)(), self.given.resolve(&server).await?)?;
        if let Some(id) = execution_id {
            fields["execution_id"] = id.into();
        }
        // A retention rule deletes data, so ask for confirmation.
        if self.row.operation.cli == Some("retention set") && !self.connection.yes {
            retention::confirm(&self.connection, &fields).await?;
        }

        if let Some(run) = self.row.follow.or_else(|| layout((self.row.outcome)())) {
            return run(server, fields, as_json).await;
        }

        // Make the call, and add a hint to two common errors.
        let call = server.engine.call::<Box<RawValue>>(Call::with_arguments(self.row.operation, &fields));
        let answer = server.ask(Box::pin(call)).await.inspect_err(|error| {
            let is_missing = error.refusal().is_some_and(|refusal| refusal.code() == "execution_not_found");
            let is_bare = fields["idempotency_key"].as_str().is_some_and(|key| !key.contains(':'));
            if is_missing && is_bare && !as_json && self.row.operation.name == "find_execution" {
                output::note(
                    "to find an execution submitted with --singleton, \
                     --replacing or --debounce, write its key as KIND:KEY",
                );
            }
            let has_started = error.refusal().is_some_and(|refusal| refusal.code() == "execution_not_eligible");
            if has_started && !as_json && self.row.operation.name == "hold_execution" {
                output::note("running or suspended work cannot be held; for a hung handler, use `leasehold restart`");
            }
        })?;

        if self.row.operation.name == "find_execution" && !as_json {
            search::note_earlier_holders(&answer)?;
        }
        // Fail if the response shows that the quota policy does not exist.
        limits::require_quota((self.row.outcome)(), &answer)?;

        // An operation with a cursor returns a page, whose output names the option that continues the list.
        match self.row.arguments().iter().filter_map(Arg::get_long).find(|long| ["cursor", "after"].contains(long)) {
            Some(option) => render::page(&answer, option, as_json),
            None => render::show(&answer, as_json),
        }
        // Exit with an error if the response says that a budget's hard limit would be exceeded.
        limits::require_room((self.row.outcome)(), &answer)
    }
}

impl FromArgMatches for DerivedCommand {
    fn from_arg_matches(mut matches: &ArgMatches) -> Result<Self, Error> {
        let mut words = Vec::new();
        while let Some((word, inner)) = matches.subcommand() {
            words.push(word);
            matches = inner;
        }
        let found = Row::under(&words.join(" ")).find(|(_, next)| next.is_none());
        let (row, _) = found.ok_or_else(|| Error::new(ErrorKind::InvalidSubcommand))?;
        Ok(Self {
            row,
            given: Given::read(&row.arguments(), matches),
            stdin: row.takes_stdin() && matches.get_flag("stdin"),
            modes: row.modes(matches)?,
            connection: Connection::from_arg_matches(matches)?,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|parsed| *self = parsed)
    }
}

/// The names of the hand-written commands. Clap asks this flattened variant first whether it has a subcommand, so
/// `has_subcommand` must return false for these.
static TAKEN: OnceLock<Vec<String>> = OnceLock::new();

impl Subcommand for DerivedCommand {
    fn augment_subcommands(command: Command) -> Command {
        TAKEN.get_or_init(|| command.get_subcommands().map(|taken| taken.get_name().to_owned()).collect());
        ROWS.iter().flatten().fold(command, |command, row| {
            match row.words().filter(|(word, _)| command.find_subcommand(word).is_none()) {
                Some((word, None)) => command.subcommand(row.command(word)),
                Some((word, Some(_))) => command.subcommand(group(word, word)),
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

    #[test]
    fn a_command_of_three_words_finds_its_row() {
        let words = ["leasehold", "quota", "key", "set", "Q", "--max-concurrent", "2", "--", "-a"];
        let matches = crate::Cli::command().try_get_matches_from(words).unwrap();
        let command = <super::DerivedCommand as clap::FromArgMatches>::from_arg_matches(&matches).unwrap();
        assert_eq!(command.row.operation.name, "set_quota_key");
    }
}
