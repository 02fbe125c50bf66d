//! Runs each of the server's consistency checks over the whole store, for `leasehold doctor --deep`.
//!
//! You can safely interrupt the scan and run it again. It exits with code 1 if any problem remains, and the server logs
//! each repair. It stops at a Redis partition that is marked `broken`, so repair that partition first
//! (`docs/backup.md`). To check the database's own files, use `PRAGMA integrity_check` or `pg_amcheck`.
//!
//! It reports these problems:
//!
//! * `misindexed`: an index entry is missing or does not match its record. `--mend` rebuilds the entry.
//! * `orphan`: an index entry, payload, result or attempt belongs to a missing record. `--mend` deletes the orphan.
//! * `unreadable`: an execution's record is corrupt. Restore a backup.
//! * `damaged`: a journal is missing an entry or part of a value, or does not match its execution or its parent. The
//!   totals count it as `unreadable`. Restore a backup.
//! * `wrong` flow, budget or quota: a counter does not match the records. `--mend` recounts.
//! * `wrong` timer: an active schedule has lost its timer. `--mend` sets the timer again.
//!
//! Each repaired partition is reloaded, and calls to it wait during that time. If a partition had failed to load, it
//! becomes available again after the node's next heartbeat.
//!
//! To check or repair a store from code, call the operations `reconcile_…` and `check_journals`. The `reconcile_…`
//! operations make repairs unless you set `dry_run`. Pass each response's `next` as the `cursor` of your next call,
//! until there is no `next`.
//!
//! `doctor --deep` does not verify flow joins or the list of suspended executions. Nor does it look for orphans among
//! waits, flow records, stream frames and steps.

use super::{Finding, remedy_of};
use crate::error::CliError;
use crate::server::{PAGE_MAX, Server};
use crate::{output, progress};
use leasehold_contract::{
    Budgets, CheckJournals, CheckMailboxes, CountersReconciled, IndexFlawKind, IndexReconciled, ListApiKeys, ListAudit,
    Quotas, ReconcileBudgetCounters, ReconcileFlowCounters, ReconcileIndex, ReconcileQuotaCounters, ReconcileSchedules,
    Streams, Upkeep,
};

/// The maximum number of problems that one check lists individually.
const SHOWN_MAX: usize = 20;

/// The number of checked entries between two progress messages, if no live progress line is shown.
const NOTE_EVERY: u64 = 200_000;

#[derive(Clone, Copy)]
enum Subject {
    Indexes,
    Flows,
    Budgets,
    Quotas,
    Timers,
    Journals,
    Mailboxes,
    Keys,
    Audit,
}

const CHECKS: [(&str, Subject); 9] = [
    ("indexes", Subject::Indexes),
    ("flows", Subject::Flows),
    ("budgets", Subject::Budgets),
    ("quotas", Subject::Quotas),
    ("timers", Subject::Timers),
    ("journals", Subject::Journals),
    ("mailbox records", Subject::Mailboxes),
    ("key records", Subject::Keys),
    ("audit", Subject::Audit),
];

pub(super) async fn findings(server: &Server, mend: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (check, subject) in CHECKS {
        let mut walk = Walk { check, mend, ..Walk::default() };
        findings.push(match walk.run(server, subject).await {
            Ok(()) => walk.verdict(),
            Err(error) => {
                Finding::failure(check, format!("{}; then the check failed: {error}", walk.counts()), remedy_of(&error))
            }
        });
        findings.extend(walk.shown);
    }
    findings
}

/// The progress of one check: the totals of its pages so far.
#[derive(Default)]
struct Walk {
    check: &'static str,
    mend: bool,
    checked: u64,
    wrong: u64,
    mended: u64,
    unreadable: u64,
    skipped: u64,
    /// The first problems, which are listed individually.
    shown: Vec<Finding>,
}

impl Walk {
    async fn run(&mut self, server: &Server, subject: Subject) -> Result<(), CliError> {
        let mut cursor = None;
        loop {
            let before = self.checked;
            cursor = self.page(server, subject, cursor).await?;
            let line = format!("{}: {} so far", self.check, self.counts());
            if progress::is_shown() {
                progress::show(&line);
            } else if before / NOTE_EVERY < self.checked / NOTE_EVERY {
                output::note(&line);
            }
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    /// Checks one page and adds its results to the totals. Returns the cursor of the next page.
    async fn page(&mut self, server: &Server, of: Subject, cursor: Option<String>) -> Result<Option<String>, CliError> {
        let (engine, limit, dry_run) = (&server.engine, None, !self.mend);
        let call = match of {
            Subject::Indexes => {
                let call = engine.reconcile_execution_index(ReconcileIndex { cursor, limit, dry_run });
                return Ok(self.add_flaws(server.ask(call).await?));
            }
            Subject::Journals => {
                let mut args = CheckJournals::default();
                args.cursor = cursor;
                return Ok(self.add_flaws(server.ask(engine.check_journals(args)).await?));
            }
            Subject::Mailboxes => {
                let mut args = CheckMailboxes::default();
                args.cursor = cursor;
                return Ok(self.add_flaws(server.ask(engine.check_mailboxes(args)).await?));
            }

            // API keys and audit entries have no derived data. Listing them decodes each record, and fails at a damaged
            // one.
            Subject::Keys => {
                let mut args = ListApiKeys::default();
                (args.cursor, args.limit) = (cursor, Some(PAGE_MAX as u32));
                let page = server.ask(engine.list_api_keys(args)).await?;
                self.checked += page.items.len() as u64;
                return Ok(page.next);
            }
            Subject::Audit => {
                let mut args = ListAudit::default();
                (args.cursor, args.limit) = (cursor, Some(PAGE_MAX as u32));
                let page = server.ask(engine.list_audit(args)).await?;
                self.checked += page.items.len() as u64;
                return Ok(page.next);
            }

            Subject::Flows => engine.reconcile_flow_counters(ReconcileFlowCounters { cursor, limit, dry_run }),
            Subject::Budgets => engine.reconcile_budget_counters(ReconcileBudgetCounters { cursor, limit, dry_run }),
            Subject::Quotas => engine.reconcile_quota_counters(ReconcileQuotaCounters { cursor, limit, dry_run }),
            Subject::Timers => {
                let mut args = ReconcileSchedules::default();
                (args.cursor, args.dry_run) = (cursor, dry_run);
                engine.reconcile_schedules(args)
            }
        };
        Ok(self.add_counts(server.ask(call).await?))
    }

    /// Adds a page that only counts its problems. Returns the next cursor.
    fn add_counts(&mut self, page: CountersReconciled) -> Option<String> {
        self.checked += u64::from(page.processed);
        self.wrong += u64::from(page.wrong);
        self.mended += u64::from(page.wrong) * u64::from(self.mend);
        self.unreadable += u64::from(page.errors);
        self.skipped += u64::from(page.skipped);
        page.next
    }

    /// Adds a page that lists each problem. Returns the next cursor.
    fn add_flaws(&mut self, page: IndexReconciled) -> Option<String> {
        self.checked += u64::from(page.processed);
        for flaw in page.flaws {
            let unreadable = matches!(flaw.kind, IndexFlawKind::Unreadable | IndexFlawKind::Damaged);
            self.unreadable += u64::from(unreadable);
            self.wrong += u64::from(!unreadable);
            self.mended += u64::from(flaw.mended);
            if self.shown.len() < SHOWN_MAX {
                let kind = output::plain(&serde_json::json!(flaw.kind));
                let id = flaw.execution_id.map_or_default(|id| format!(" {}", id.plain()));
                let detail = output::printable(&format!("{kind} in {}{id}", flaw.place));
                self.shown.push(if flaw.mended {
                    Finding::ok("mended", detail)
                } else {
                    Finding::warning("flaw", detail, "")
                });
            }
        }
        page.next
    }

    fn counts(&self) -> String {
        let counts = [
            (self.wrong, "wrong"),
            (self.mended, "repaired"),
            (self.unreadable, "unreadable"),
            (self.skipped, "skipped"),
        ];
        let others = counts.into_iter().filter(|(count, _)| *count > 0);
        let texts =
            [(self.checked, "checked")].into_iter().chain(others).map(|(count, word)| format!("{count} {word}"));
        texts.collect::<Vec<_>>().join(", ")
    }

    fn verdict(&self) -> Finding {
        let (check, counts) = (self.check, self.counts());
        if self.wrong > self.mended {
            Finding::failure(check, counts, "make a backup, then run `leasehold doctor --deep --mend`")
        } else if self.unreadable > 0 {
            Finding::failure(
                check,
                counts,
                "check the server's log; a damaged record can only be restored from a backup",
            )
        } else if self.skipped > 0 {
            Finding::warning(check, counts, "some records changed during the check; run the check again")
        } else if self.mended > 0 {
            Finding::warning(check, counts, "find the cause of the damage, such as a manual edit or a partial restore")
        } else {
            Finding::ok(check, counts)
        }
    }
}
