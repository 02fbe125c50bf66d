//! `leasehold schedule`: creates, shows, pauses, triggers, backfills and deletes schedules.

mod file;
mod set;
mod show;

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::fields::When;
use crate::modes::{List, Modes, Output};
use crate::server::Server;
use crate::{output, render};
use clap::{Args, Subcommand};
use leasehold_contract::{
    BackfillSchedule, Controls, DeclareSchedules, DeleteSchedule, GetSchedule, ListSchedules, PauseSchedule,
    ResumeSchedule, ScheduleOutcome, TriggerSchedule,
};
use leasehold_core::explain::quoted;
use leasehold_core::ids::Namespace;
use std::path::{Path, PathBuf};

/// Run a task or a flow on a cron schedule or at an interval.
#[derive(Args, Debug)]
pub struct ScheduleArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a schedule, or replace its whole definition.
    Set {
        #[command(flatten)]
        named: Named,
        #[command(flatten)]
        definition: Box<set::Definition>,
    },
    /// Show a schedule with its upcoming and recent runs.
    Show(Named),
    /// List the schedules.
    List {
        /// Only schedules that workers declare in code under this owner name, which is usually a service's name.
        #[arg(long)]
        owner: Option<String>,
        /// Continue from the cursor that the previous page printed.
        #[arg(long)]
        cursor: Option<String>,
        /// The maximum number of schedules to list, from 1 to 1,000.
        #[arg(long)]
        limit: Option<u32>,
        #[command(flatten)]
        output: Output,
        #[command(flatten)]
        scope: Scope,
    },
    /// Delete a schedule. Runs that it has already created continue.
    Delete(Named),
    /// Pause a schedule. Runs that fall due while it is paused are skipped.
    Pause(Named),
    /// Resume a paused schedule.
    Resume(Named),
    /// Create one run now, and print its id.
    Trigger {
        #[command(flatten)]
        named: Named,
        /// Prevent duplicates: triggering again with the same key returns the existing run.
        #[arg(long)]
        idempotency_key: Option<String>,
    },
    /// Create the missing runs for a time range in the past.
    Backfill {
        #[command(flatten)]
        named: Named,
        /// The start of the range: a time such as 2027-01-05T00:00Z, or an age such as 7d (seven days ago).
        #[arg(long, alias = "from-at", value_name = "TIME|AGE", value_parser = When::past)]
        from: When,
        /// The end of the range (exclusive).
        #[arg(long, alias = "until-at", value_name = "TIME|AGE", value_parser = When::past, default_value = "now")]
        until: When,
        /// Also backfill periods so old that retention may have deleted their runs. Those runs may then be repeated.
        #[arg(long)]
        again: bool,
    },
    /// Apply an owner's schedules from a file, and retire that owner's schedules that are not in the file.
    ///
    /// If a newer set from the same owner has replaced this set, the command changes nothing and exits with code 1.
    Apply {
        /// A JSON file with `owner` and `schedules`, or `-` for stdin. Comments are allowed.
        file: PathBuf,
        #[command(flatten)]
        scope: Scope,
    },
}

#[derive(Args, Debug)]
struct Named {
    /// The schedule name. For a schedule declared by an owner, use OWNER:NAME.
    name: String,
    #[command(flatten)]
    scope: Scope,
}

#[derive(Args, Debug)]
struct Scope {
    /// The namespace. Defaults to your API key's namespace. If the key has none, `list` shows all namespaces and other
    /// commands use `default`.
    #[arg(long, value_parser = |text: &str| Namespace::try_new(text))]
    namespace: Option<Namespace>,
    #[command(flatten)]
    connection: Connection,
}

/// Builds the arguments of a call on a named schedule.
macro_rules! args {
    ($named:ident, $type:ident $(, $more:expr)*) => {{
        let mut args = $type::new($named.name.as_str() $(, $more)*);
        args.namespace.clone_from(&$named.scope.namespace);
        args
    }};
}

impl Named {
    /// Fails for an unknown schedule.
    fn require(&self, outcome: ScheduleOutcome) -> Result<(), CliError> {
        if outcome != ScheduleOutcome::NotFound {
            return Ok(());
        }
        let (name, namespace) = (quoted(&self.name), self.scope.namespace.as_ref());
        let place =
            namespace.map_or_else(|| "your default namespace".to_owned(), |name| format!("the namespace {name}"));
        Err(CliError::Failed(format!("not_found: {place} has no schedule {name}; see `leasehold schedule list`")))
    }
}

impl ScheduleArgs {
    pub(crate) const fn connection(&mut self) -> &mut Connection {
        match &mut self.verb {
            Verb::List { scope, .. } | Verb::Apply { scope, .. } => &mut scope.connection,
            Verb::Show(named)
            | Verb::Delete(named)
            | Verb::Pause(named)
            | Verb::Resume(named)
            | Verb::Set { named, .. }
            | Verb::Trigger { named, .. }
            | Verb::Backfill { named, .. } => &mut named.scope.connection,
        }
    }

    pub(crate) fn modes(&self) -> Modes {
        let Verb::List { output, .. } = &self.verb else { return Modes::default() };
        Modes { pace: None, listing: output.of(List::by("name")) }
    }

    pub(crate) async fn run(&mut self) -> Result<(), CliError> {
        let (server, as_json) = (self.connection().server()?, self.connection().json);
        let engine = &server.engine;
        let (named, call) = match &self.verb {
            Verb::Set { named, definition } => (named, engine.put_schedule(definition.request(named, &server).await?)),
            Verb::Show(named) => (named, engine.get_schedule(args!(named, GetSchedule))),
            Verb::Delete(named) => (named, engine.delete_schedule(args!(named, DeleteSchedule))),
            Verb::Pause(named) => (named, engine.pause_schedule(args!(named, PauseSchedule))),
            Verb::Resume(named) => (named, engine.resume_schedule(args!(named, ResumeSchedule))),
            Verb::Trigger { named, idempotency_key } => return trigger(&server, named, idempotency_key.clone()).await,
            Verb::Apply { file, scope } => return apply(&server, file, scope).await,
            Verb::Backfill { named, from, until, again } => {
                let now = server.now().await?;
                let mut args = args!(named, BackfillSchedule, from.at(now), until.at(now));
                args.again = *again;
                return backfill(&server, named, args).await;
            }
            Verb::List { owner, cursor, limit, scope, .. } => {
                let mut args = ListSchedules::default();
                (args.namespace, args.owner) = (scope.namespace.clone(), owner.clone());
                (args.cursor, args.limit) = (cursor.clone(), *limit);
                show::page(&server.ask(engine.list_schedules(args)).await?, as_json);
                return Ok(());
            }
        };

        let answer = server.ask(call).await?;
        named.require(answer.outcome)?;

        // Only `schedule show` gets `Found`, and it also prints the recent runs.
        if answer.outcome == ScheduleOutcome::Found {
            return show::whole(&server, &answer, as_json).await;
        }
        show::answer(&answer, as_json);
        Ok(())
    }
}

async fn trigger(server: &Server, named: &Named, idempotency_key: Option<String>) -> Result<(), CliError> {
    let mut args = args!(named, TriggerSchedule);
    args.idempotency_key = idempotency_key;
    let answer = server.ask(server.engine.trigger_schedule(args)).await?;
    named.require(answer.outcome)?;
    let id = show::run_id(answer.execution_id, answer.flow_id);
    if named.scope.connection.json {
        render::show(&answer, true);
    } else {
        output::data(&id);
        if answer.outcome == ScheduleOutcome::Duplicate {
            output::note("nothing was started: the schedule was already triggered with this idempotency key");
        }
    }
    output::rescue(&id);
    Ok(())
}

/// Calls the server until the range is done.
async fn backfill(server: &Server, named: &Named, mut args: BackfillSchedule) -> Result<(), CliError> {
    let (as_json, mut created, mut existing) = (named.scope.connection.json, 0, 0);
    loop {
        let mut done = server.ask(server.engine.backfill_schedule(args.clone())).await?;
        named.require(done.outcome)?;
        (created, existing) = (done.created.saturating_add(created), done.existing.saturating_add(existing));
        let Some(next) = done.next else {
            (done.created, done.existing) = (created, existing);
            render::show(&done, as_json);
            return Ok(());
        };
        output::advance(&format!("{created} runs created; continuing from {next}"), as_json);
        args.from_at = next;
    }
}

async fn apply(server: &Server, path: &Path, scope: &Scope) -> Result<(), CliError> {
    let mut set: DeclareSchedules = file::read(path, "`owner` and `schedules`")?;
    if let (Some(own), Some(given)) = (&set.namespace, &scope.namespace)
        && own != given
    {
        return Err(invalid(
            "--namespace",
            format!("the file specifies a different namespace, {own}; omit --namespace or change the file"),
        ));
    }
    set.namespace = set.namespace.or_else(|| scope.namespace.clone());
    let mut answer = server.ask(server.engine.declare_schedules(set)).await?;
    if !scope.connection.json {
        show::warnings(&std::mem::take(&mut answer.warnings));
    }
    render::show(&answer, scope.connection.json);
    match answer.wins_at.filter(|_| answer.outcome == ScheduleOutcome::Superseded) {
        Some(at) => Err(CliError::Failed(format!(
            "nothing changed, because a newer set of schedules has replaced this one; to roll back, \
             stop the workers that declare the newer set, and apply this file again at or after {at}"
        ))),
        None => Ok(()),
    }
}
