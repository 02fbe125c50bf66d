//! `leasehold erase`: removes the users' values from finished executions.
//!
//! It also lists their *copies*: other executions that may contain the same data, and that it does not erase.

use crate::bulk::Filter;
use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::fields::typed;
use crate::output;
use crate::server::Server;
use clap::Args;
use leasehold_contract::{ERASE_IDS_MAX, EraseExecutions, EraseOutcome, Looking, Retention, SearchExecutions};
use leasehold_core::erasure::ERASED_TAG;
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::time::Rfc3339;
use serde_json::json;
use std::collections::{BTreeSet, HashSet};

/// The executions in one page of the search.
const PAGE_MAX: u32 = 1000;

/// Erase the arguments, results, steps and errors of finished executions.
#[derive(Args, Debug)]
pub struct EraseArgs {
    /// The execution ids. Omit them to select executions with the same filters as `search`.
    #[arg(value_name = "ID")]
    ids: Vec<ExecutionId>,
    #[command(flatten)]
    filter: Filter,
    /// Show what would change, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The executions to erase.
pub(crate) enum Chosen {
    /// These executions. If a namespace is given, they must be in it.
    Ids(Vec<ExecutionId>, Option<Namespace>),
    /// The matches of a search, up to its limit.
    Found(Box<SearchExecutions>),
}

/// The combined results of all calls.
#[derive(Default)]
pub(crate) struct Report {
    dry_run: bool,
    erased: HashSet<ExecutionId>,
    already_erased: u64,
    not_settled: Vec<ExecutionId>,
    not_found: Vec<ExecutionId>,
    copies: BTreeSet<ExecutionId>,
    has_more_copies: bool,
}

impl EraseArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (server, as_json) = (self.connection.server()?, self.connection.json);
        let chosen = self.chosen(&server).await?;
        if let Chosen::Found(search) = &chosen
            && search.error.is_some()
            && !self.dry_run
        {
            // First finish any interrupted erasures. An erasure removes the error first, so `--error` no longer matches
            // those executions. They are found by the tag that marks them as erased.
            let mut begun = search.clone();
            begun.error = None;
            begun.limit = None;
            begun.tag = Some(format!("{}={}", ERASED_TAG.0, ERASED_TAG.1));
            run(&server, &Chosen::Found(begun), false, as_json).await?;
        }

        // Preview the erasure, and ask for confirmation.
        if self.dry_run || !self.connection.yes {
            let preview = run(&server, &chosen, true, as_json).await?;
            if preview.erased.is_empty() && !self.dry_run {
                return preview.finish(as_json);
            }
            if self.dry_run || !as_json {
                preview.show(as_json);
            }
            if self.dry_run {
                return Ok(());
            }
            self.connection.confirm_to(&format!("permanently erase these executions ({})", preview.erased.len()))?;
        }
        run(&server, &chosen, false, as_json).await?.finish(as_json)
    }

    /// Reads the selection from the arguments, which must give either ids or a filter.
    async fn chosen(&self, server: &Server) -> Result<Chosen, CliError> {
        let mut search: SearchExecutions = typed(&self.filter.0.resolve(server).await?)?;
        if !self.ids.is_empty() {
            let namespace = search.namespace.take();
            if search != SearchExecutions::default() {
                return Err(invalid("ID", "pass either ids or a filter, not both"));
            }
            return Ok(Chosen::Ids(self.ids.clone(), namespace));
        }
        if search.bulk_filter().filter()? == leasehold_core::search::Filter::default() {
            return Err(invalid("ID", "pass execution ids or at least one filter, such as --tag app.customer=42"));
        }
        // Limit the search to the present, so that it leaves out work that finishes while the operator reads the
        // preview.
        let now = server.now().await?.plus(1);
        search.until = Some(Rfc3339(search.until.map_or(now, |until| until.0.min(now))));
        Ok(Chosen::Found(Box::new(search)))
    }
}

/// Erases the chosen executions. With `dry_run`, it only reports what it would erase.
pub(crate) async fn run(server: &Server, chosen: &Chosen, dry_run: bool, as_json: bool) -> Result<Report, CliError> {
    let mut report = Report { dry_run, ..Report::default() };
    match chosen {
        Chosen::Ids(ids, namespace) => {
            for ids in ids.chunks(ERASE_IDS_MAX) {
                report.add(server, ids, namespace.as_ref()).await?;
            }
        }
        Chosen::Found(search) => {
            let mut search = (**search).clone();
            let mut room = search.limit.unwrap_or(u32::MAX);
            let mut examined = 0;
            while room > 0 {
                search.limit = Some(room.min(PAGE_MAX));
                let page = server.ask(server.patient().search_executions(search.clone())).await?;
                let ids: Vec<_> = page.items.iter().map(|found| found.execution_id).collect();
                for ids in ids.chunks(ERASE_IDS_MAX) {
                    // Pass no namespace. The search has already checked it, and copies in other namespaces must be
                    // listed too.
                    report.add(server, ids, None).await?;
                }
                room = room.saturating_sub(ids.len() as u32);
                examined += page.examined;
                search.cursor = page.next;
                if search.cursor.is_none() {
                    break;
                }
                let done = if dry_run { "found" } else { "erased" };
                output::advance(&format!("{done} so far: {} among {examined}", report.erased.len()), as_json);
            }
        }
    }

    report.copies.retain(|id| !report.erased.contains(id));
    Ok(report)
}

impl Report {
    async fn add(
        &mut self,
        server: &Server,
        ids: &[ExecutionId],
        namespace: Option<&Namespace>,
    ) -> Result<(), CliError> {
        let mut args = EraseExecutions::new(ids.to_vec());
        args.namespace = namespace.cloned();
        args.dry_run = self.dry_run;
        for item in server.ask(server.patient().erase_executions(args)).await?.items {
            self.copies.extend(item.copies);
            self.has_more_copies |= item.has_more_copies;
            match item.outcome {
                EraseOutcome::Erased | EraseOutcome::WouldErase => drop(self.erased.insert(item.execution_id)),
                EraseOutcome::AlreadyErased => self.already_erased += 1,
                EraseOutcome::NotFound => self.not_found.push(item.execution_id),
                _ => self.not_settled.push(item.execution_id),
            }
        }
        Ok(())
    }

    pub fn show(&self, as_json: bool) {
        let Self { dry_run, erased, already_erased, not_settled, not_found, copies, has_more_copies } = self;
        if as_json {
            return output::json(&json!({
                "dry_run": dry_run, "erased": erased.len(), "already_erased": already_erased,
                "not_settled": not_settled, "not_found": not_found, "copies": copies, "has_more_copies": has_more_copies,
            }));
        }
        let done = if *dry_run { "to erase" } else { "erased" };
        output::data(&format!("{done}: {}, already erased: {already_erased}", erased.len()));
        let others =
            not_settled.iter().map(|id| ("not settled", id)).chain(not_found.iter().map(|id| ("not found", id)));
        for (what, id) in others.chain(copies.iter().map(|id| ("copy", id))) {
            output::data(&format!("{what}: {}", id.plain()));
        }
        if !copies.is_empty() {
            output::note(
                "the executions listed as copies may contain the same data and were not erased; \
                 erase them with `leasehold erase ID`",
            );
        }
        if *has_more_copies {
            output::note("there are more copies; erase these, then run this command again to list the rest");
        }
    }

    /// Shows the report, and fails if a chosen execution was not erased or does not exist.
    pub fn finish(&self, as_json: bool) -> Result<(), CliError> {
        self.show(as_json);
        match (self.not_settled.len(), self.not_found.len()) {
            (0, 0) => Ok(()),
            (0, unknown) => Err(CliError::Failed(format!("executions that were not found: {unknown}"))),
            (open, _) => Err(CliError::Failed(format!(
                "executions that were not erased: {open}; they are unfinished, are running undos or have paused \
                 their mailbox, so check them with `leasehold explain ID` and try again later"
            ))),
        }
    }
}
