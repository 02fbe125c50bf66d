//! `leasehold bulk`: previews a change to many executions, starts it as a job on the server, and shows its progress.

use crate::connection::Connection;
use crate::error::CliError;
use crate::fields::{Given, arguments, typed};
use crate::modes::{List, Modes, Output};
use crate::server::Server;
use crate::table::Table;
use crate::{output, progress, render, search};
use clap::{ArgMatches, Args, Command, Error, FromArgMatches, Subcommand};
use leasehold_contract::{
    Bulk, BulkAction, BulkFilter, BulkReport, BulkReports, BulkState, CancelBulk, DescribeBulk, ListBulks, StartBulk,
};
use leasehold_core::ids::BulkId;
use leasehold_core::time::Rfc3339;

/// Cancel, replay or reprioritise all executions that match a filter.
#[derive(Args, Debug)]
pub struct BulkArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Cancel all matching executions that have not finished.
    Cancel(Change),
    /// Run all matching finished executions again. Requires --state.
    Replay(Change),
    /// Set the priority of all matching executions that are waiting or delayed.
    Priority {
        /// The new priority, from 0 to 9000; higher runs first.
        priority: i32,
        #[command(flatten)]
        change: Change,
    },
    /// Show the progress or the final report of a bulk job.
    Show(Job),
    /// Wait for a bulk job to finish, and show its progress.
    Wait(Job),
    /// Stop a bulk job. Changes that it has already made are kept.
    Stop(Job),
    /// List the last 100 bulk jobs.
    List {
        #[command(flatten)]
        output: Output,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Args, Debug)]
struct Job {
    /// The bulk job id.
    id: BulkId,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Args, Debug)]
struct Change {
    #[command(flatten)]
    filter: Filter,
    /// The reason to record on each execution.
    #[arg(long)]
    reason: Option<String>,
    /// Count the matching executions, without changing them.
    #[arg(long)]
    dry_run: bool,
    /// Start the bulk job, but do not wait for it to finish.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    connection: Connection,
}

/// The options of `leasehold search`.
#[derive(Debug)]
pub(crate) struct Filter(pub Given);

impl FromArgMatches for Filter {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        Ok(Self(Given::read(&arguments::<BulkFilter>(&[]), matches)))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|parsed| *self = parsed)
    }
}

impl Args for Filter {
    fn augment_args(command: Command) -> Command {
        command.args(arguments::<BulkFilter>(&[]))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl BulkArgs {
    pub(crate) const fn connection(&mut self) -> &mut Connection {
        match &mut self.verb {
            Verb::Cancel(change) | Verb::Replay(change) | Verb::Priority { change, .. } => &mut change.connection,
            Verb::Show(job) | Verb::Wait(job) | Verb::Stop(job) => &mut job.connection,
            Verb::List { connection, .. } => connection,
        }
    }

    pub(crate) fn modes(&self) -> Modes {
        let Verb::List { output, .. } = &self.verb else { return Modes::default() };
        Modes { pace: None, listing: output.of(List::by("bulk_id")) }
    }

    pub(crate) async fn run(&mut self) -> Result<(), CliError> {
        let (server, as_json) = (self.connection().server()?, self.connection().json);
        let report = match &self.verb {
            Verb::Cancel(change) => return change.run(&server, BulkAction::Cancel, None).await,
            Verb::Replay(change) => return change.run(&server, BulkAction::Replay, None).await,
            Verb::Priority { priority, change } => {
                return change.run(&server, BulkAction::Priority, Some(*priority)).await;
            }
            Verb::Wait(job) => return judge(&follow(&server, job.id, None, as_json).await?, as_json),
            Verb::List { .. } => {
                return server
                    .ask(server.engine.list_bulks(ListBulks::default()))
                    .await
                    .map(|jobs| list(&jobs, as_json));
            }
            Verb::Show(job) => {
                server.ask(server.engine.describe_bulk(DescribeBulk { bulk_id: job.id, wait_ms: None })).await?
            }
            Verb::Stop(job) => {
                server.ask(server.engine.cancel_bulk(CancelBulk { bulk_id: job.id })).await?;
                follow(&server, job.id, None, as_json).await?
            }
        };
        render::show(&report, as_json);
        Ok(())
    }
}

impl Change {
    async fn run(&self, server: &Server, action: BulkAction, priority: Option<i32>) -> Result<(), CliError> {
        let (filter, as_json) = (typed(&self.filter.0.resolve(server).await?)?, self.connection.json);
        let reason = self.reason.clone();
        let mut order = StartBulk { action, filter, priority, reason, dry_run: false, bulk_id: None };
        let preview = preview(server, order.clone()).await?;

        // Restrict the job to the time before the preview, so that it leaves out work that arrives while the operator
        // reads.
        let seen_until = preview.created_at.0.plus(1);
        order.filter.until = Some(Rfc3339(preview.filter.until.map_or(seen_until, |at| at.0.min(seen_until))));
        order.filter.state.clone_from(&preview.filter.state);
        order.bulk_id = Some(preview.bulk_id);

        if !as_json {
            if preview.matched > 0 && (self.dry_run || !self.connection.yes) {
                let sample = BulkFilter { limit: Some(preview.matched.min(5) as u32), ..order.filter.clone() };
                output::data(&search::rows(&search::find(server, sample.into()).await?.items).to_string());
            }
            output::data(&format!("matches for {action}: {}", preview.matched));
            if preview.refused > 0 {
                output::note(&format!(
                    "{} of them will be refused, because they are children or are still running their undos",
                    preview.refused
                ));
            }
        }

        if self.dry_run || preview.matched == 0 {
            if as_json {
                render::show(&preview, true);
            }
            return Ok(());
        }
        let refusal = format!("nothing was changed; pass --yes to change all {}", preview.matched);
        self.connection.confirm("Change them all?", refusal)?;

        let id = preview.bulk_id;
        if !as_json {
            output::note(&format!("the job keeps running if you exit; to stop it, run `leasehold bulk stop {id}`"));
        }
        let started = server.ask(server.engine.start_bulk(order)).await?;
        judge(&if self.no_wait { started } else { follow(server, id, Some(preview.matched), as_json).await? }, as_json)
    }
}

/// Adds up the pages of a preview.
async fn preview(server: &Server, mut order: StartBulk) -> Result<BulkReport, CliError> {
    order.dry_run = true;
    let mut all = server.ask(server.engine.start_bulk(order.clone())).await?;
    while let Some(cursor) = all.next.take() {
        progress::show(&format!("{} matches so far", all.matched));
        order.filter.cursor = Some(cursor);
        order.filter.limit = all.filter.limit.map(|limit| u64::from(limit).saturating_sub(all.matched) as u32);
        let page = server.ask(server.engine.start_bulk(order.clone())).await?;
        all.matched += page.matched;
        all.refused += page.refused;
        for (code, count) in page.refusals {
            *all.refusals.entry(code).or_default() += count;
        }
        all.next = page.next;
    }
    Ok(all)
}

/// Shows a job's progress until it ends. `expected` is the number of matches in its preview. `is_quiet` suppresses the
/// messages that replace a live progress line.
async fn follow(server: &Server, id: BulkId, expected: Option<u64>, is_quiet: bool) -> Result<BulkReport, CliError> {
    loop {
        let args = DescribeBulk { bulk_id: id, wait_ms: Some(if progress::is_shown() { 500 } else { 2000 }) };
        let report = match server.ask(server.engine.describe_bulk(args)).await {
            Err(CliError::Client(cause)) if cause.may_pass() => {
                return Err(CliError::EndUnknown { cause, command: format!("bulk wait {id}") });
            }
            report => report?,
        };
        if !report.state.is_open() {
            return Ok(report);
        }
        let BulkReport { changed, skipped, refused, .. } = report;
        let counts = format!("{changed} changed, {skipped} skipped, {refused} refused");
        match expected {
            Some(all) => progress::show_share(changed + skipped + refused, all, &counts),
            None => progress::show(&counts),
        }
        if !(is_quiet || progress::is_shown()) {
            output::note(&counts);
        }
    }
}

/// Shows a report, and fails if the job was stopped, failed, or had changes refused.
fn judge(report: &BulkReport, as_json: bool) -> Result<(), CliError> {
    render::show(report, as_json);
    if report.incomplete_flows > 0 && !as_json {
        output::note(&format!(
            "warning: {} flows cannot complete, because the filter missed some of their failed or skipped members; \
             run this command again with `--state skipped`, or run `leasehold flow replay ID`",
            report.incomplete_flows
        ));
    }
    if report.refusals.contains_key("unsafe_replay") && !as_json {
        output::note(
            "some replays could build on reversed work; check each with `leasehold explain ID`, \
             and pass the ids that are safe to `leasehold replay --stdin --force`",
        );
    }
    match (report.state, report.refused) {
        (BulkState::Cancelled | BulkState::Failed, _) => {
            Err(CliError::Failed(format!("the job ended as {}", report.state)))
        }
        (_, 0) => Ok(()),
        (_, refused) => Err(CliError::Failed(format!("{refused} of {} changes were refused", report.matched))),
    }
}

fn list(jobs: &BulkReports, as_json: bool) {
    if as_json {
        return render::show(jobs, true);
    }
    let mut table = Table::new(["JOB", "ACTION", "STATE", "CHANGED", "SKIPPED", "REFUSED", "STARTED", "REASON"]);
    for job in &jobs.items {
        let [changed, skipped, refused] = [job.changed, job.skipped, job.refused].map(|count| count.to_string());
        let (id, at) = (job.bulk_id.to_string(), job.created_at.to_string());
        let reason = output::shortened(job.reason.as_deref().unwrap_or_default(), 64);
        table.row([id.as_str(), job.action.as_str(), job.state.as_str(), &changed, &skipped, &refused, &at, &reason]);
    }
    output::data(&table.to_string());
}
