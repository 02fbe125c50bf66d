//! Implements `list_findings`, which lists the problems that need an operator.
//!
//! The dashboard, `doctor` and the alerts all show this one list. `doctor` shows findings as warnings, so they do not
//! affect its exit code. The metric `leasehold_findings` is updated once a minute, and `LeaseholdNeedsAttention` fires
//! for any failure or warning that has no alert rule of its own.
//!
//! The checks are independent. One that fails or hangs is listed as unchecked, and the others still report. After a
//! restart, executions are counted only when something asks, so the first list may be incomplete. With a namespace, the
//! response is safe to show to a tenant: it names no node, store or foreign worker.
//!
//! # Failures
//!
//! | Code | Condition |
//! |---|---|
//! | `store_failing` | Calls to the store fail or get no response |
//! | `node_missing` | A node does not respond |
//! | `executions_stuck` | The watchdog has found stuck executions |
//! | `work_stalled` | Work has been ready for a minute, yet the workers that poll for it get nothing |
//! | `commits_lost` | Within the last day, a node has noticed that the store lost acknowledged commits |
//! | `live_actor_missing` | For a minute, a node has owned keys of a kind of live actor that it has not registered |
//! | `work_stranded` | A workflow waits for a child that a Valkey Cluster has lost |
//! | `undo_failed` | A workflow has finished, but a step is not reversed because its undo failed |
//! | `undo_error` | An undo has failed in the last 10 to 15 minutes, and has not been replayed |
//! | `kind_failing` | A task fails often, unless all its failed executions have been replayed |
//! | `schedule_failed` | The last finished run of a schedule has failed or expired |
//! | `mailbox_paused` | A failed message has paused a mailbox. If an operator paused it, this is a warning |
//!
//! # Warnings
//!
//! | Code | Condition |
//! |---|---|
//! | `no_worker`, `no_worker_for_kind`, `capability_missing`, `workers_draining` | No worker can take the ready work |
//! | `budget_spent`, `stopped_by_budget`, `blocked` | An execution waits, and `explain` gives this cause |
//! | `handler_missing`, `step_misused`, `step_unstored`, `codec_failing` | An execution waits, and `explain` gives this cause |
//! | `store_slow` | A node's commits or heartbeats usually take 500 ms or more, or a check times out |
//! | `run_overdue` | A handler has run far longer than its kind usually does |
//! | `lane_behind` | Ready work has waited for over a minute |
//! | `undo_late` | An undo has not finished after five minutes |
//! | `mailbox_stuck` | One message has blocked its mailbox for five minutes |
//! | `live_actor_hung` | A call of a live actor has run for 30 seconds, and blocks that actor |
//! | `period_lost` | Within the last day, a periodic reminder's method failed, or no worker had that method |
//! | `replica_lagging` | Within the last ten minutes, a node stopped waiting for a slow Valkey Cluster replica |
//! | `step_refused` | Within the last day, the server rejected a child or a step, even if the handler did not notice |
//! | `create_refused` | Within the last day, a submit in a transaction or by an actor was rejected after its commit |
//! | `schedule_skips` | A schedule has skipped three runs in a row |
//! | `schedule_behind` | Three runs of a schedule are waiting for its last run to finish |
//! | `schedule_refused` | The server rejected a schedule's last run |
//! | `schedule_ahead` | A schedule has stopped firing because the clock was set back |
//! | `reminder_ahead` | A periodic reminder has stopped firing, and this node has seen the clock go back |
//! | `store_filling` | At the present rate, Valkey or Redis reaches `maxmemory` within 90 days |
//! | `restarts_repeat` | An engine component has failed three times in ten minutes |
//! | `key_expiring` | An API key expires within 14 days, or has expired within the last day |
//! | `key_expiring` | An API key's old secret was used on this node within the last hour |
//!
//! # Notices
//!
//! These mean that work is deliberately waiting for someone's decision: `approval_missing`, `needs_review`, `paused`,
//! `held`, `lane_paused`, `lane_disabled` and `limit_stopped`.

mod capacity;
mod failovers;
mod failures;
mod last_runs;
mod live_actors;
mod losses;
mod mailboxes;
mod missing_kinds;
pub(crate) mod overdue;
pub(crate) mod progress;
mod records;
mod repaired;
mod restarts;
mod wait_messages;
pub(crate) mod waits;
mod wording;

use crate::engine::EngineHandle;
use futures::future::{BoxFuture, FutureExt, join_all};
use leasehold_backend::urgency;
use leasehold_contract::{EngineResult, EngineStats, Finding, FindingPage, ListFindings, ReadStats, Severity};
use leasehold_core::ids::Namespace;
use leasehold_core::search::Filter;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use wording::{counted, finding};

const OP: &str = "list_findings";

/// The most findings of one code in an answer.
const LISTED_MAX: usize = 100;

/// The time that each check has.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// If checks take longer than this, the store is pinged, to tell a slow store from an unreachable one.
const PING_AFTER: Duration = Duration::from_secs(1);

/// The delay between a scrape and the checks. The first scrape starts the count of the stored executions
/// (`census.rs`), which needs this head start.
const LEAD: Duration = Duration::from_secs(5);

/// The pause between two rounds of checks for the metrics.
const REST: Duration = Duration::from_secs(55);

/// The input of each check.
#[derive(Clone, Copy)]
struct Scope<'a> {
    engine: &'a EngineHandle,
    namespace: Option<&'a Namespace>,
    stats: &'a EngineStats,
}

impl Scope<'_> {
    fn covers(self, namespace: &Namespace) -> bool {
        self.namespace.is_none_or(|only| only == namespace)
    }

    /// Returns a sentence with details about the server, or a substitute if a tenant may be reading.
    fn of_server(self, sentence: String) -> String {
        if self.namespace.is_some() {
            "To see the cause, list the findings of all namespaces.".to_owned()
        } else {
            sentence
        }
    }
}

pub(crate) async fn list_findings(engine: &EngineHandle, args: ListFindings) -> EngineResult<FindingPage> {
    Filter { namespace: args.namespace.clone(), ..Filter::default() }.check()?;
    let mut page = check(engine, args.namespace.as_ref()).await?;
    let mut listed = BTreeMap::<_, usize>::new();
    page.items.sort_by_key(|found| found.severity);
    // Keep only the first `LISTED_MAX` findings of each code.
    let all = page.items.len();
    page.items
        .retain(|found| *listed.entry(found.code.clone()).and_modify(|count| *count += 1).or_insert(1) <= LISTED_MAX);
    page.omitted = (all - page.items.len()) as u64;
    Ok(page)
}

async fn check(engine: &EngineHandle, namespace: Option<&Namespace>) -> EngineResult<FindingPage> {
    let stats = super::read_stats(engine, ReadStats { limit: Some(1000), ..ReadStats::default() }).await?;
    let scope = Scope { engine, namespace, stats: &stats };

    // Each check has the subject by which it is listed if it fails.
    let checks = [
        ("Waiting work", waits::check(scope).boxed()),
        ("Running work", overdue::check(scope).boxed()),
        ("Mailboxes", mailboxes::check(scope).boxed()),
        ("Live actors", live_actors::check(scope).boxed()),
        ("Kinds of live actors", missing_kinds::check(scope).boxed()),
        ("Failures", failures::check(scope).boxed()),
        ("Lost work", losses::check(scope).boxed()),
        ("Failovers", failovers::check(scope).boxed()),
        ("Schedules", records::schedules(scope).boxed()),
        ("Reminders", records::reminders(scope).boxed()),
        ("API keys", records::keys(scope).boxed()),
        ("The store's memory", capacity::check(scope).boxed()),
        ("Restarts", restarts::check(scope).boxed()),
        ("Progress", progress::check(scope).boxed()),
    ];
    let mut subjects = Vec::new();
    let mut running = Vec::new();
    for (subject, check) in checks {
        subjects.push(subject);
        running.push(with_timeout(engine, check));
    }
    let (outcomes, has_answered) = with_ping(engine, join_all(running)).await;

    // A timeout means a slow store if the ping succeeded, and a failing store otherwise.
    let mut page = of_nodes(scope);
    let mut fault = None;
    let mut is_slow = false;
    for (subject, outcome) in subjects.into_iter().zip(outcomes) {
        match outcome {
            Some(Ok(part)) => {
                page.items.extend(part.items);
                page.unchecked.extend(part.unchecked);
                continue;
            }
            Some(Err(error)) => fault = fault.or_else(|| Some(error.to_string())),
            None if has_answered => is_slow = true,
            None => fault = fault.or_else(|| Some(format!("no response within {} s", CHECK_TIMEOUT.as_secs()))),
        }
        page.unchecked.push(format!("{subject} could not be checked."));
    }

    if page.items.iter().any(|found| found.code == progress::STORE_SLOW) {
        // A slow store explains a check that has not ended.
        fault = None;
    } else if is_slow {
        page.items
            .push(progress::of_slow_store(scope, &format!("A check took more than {} s", CHECK_TIMEOUT.as_secs())));
    }

    // A full store needs its own check, because the router rejects creates before any call to the store can fail.
    let full = engine.env.backend.is_full().then(|| "the store is full and does not accept new work".to_owned());
    if let Some(cause) = engine.store_trouble().or(full).or(fault) {
        let summary = "Calls to the store are failing.".to_owned();
        let detail = scope.of_server(format!("The cause: {cause}."));
        page.items.insert(0, finding("store_failing", Severity::Failure, summary, detail, &["doctor"]));
    }
    Ok(page)
}

/// Awaits the checks, and pings the store if they take longer than `PING_AFTER`. The flag is true if that ping has
/// succeeded.
async fn with_ping<T>(engine: &EngineHandle, checks: impl Future<Output = T>) -> (T, bool) {
    let mut has_answered = false;
    let ping = async {
        engine.env.clock.sleep(PING_AFTER).await;
        // Mark the ping as urgent, so that it does not wait behind the reads of the checks.
        has_answered = urgency::marked(true, engine.env.backend.ping()).await.is_ok();
        std::future::pending::<Infallible>().await
    };
    let outcome = tokio::select! {
        biased;
        outcome = checks => outcome,
        never = ping => match never {},
    };
    (outcome, has_answered)
}

/// Returns `None` for a check that has not ended in time.
async fn with_timeout(
    engine: &EngineHandle,
    check: BoxFuture<'_, EngineResult<FindingPage>>,
) -> Option<EngineResult<FindingPage>> {
    tokio::select! {
        biased;
        // Exempt the reads from load shedding, whose rejections would be reported as a failing store.
        checked = urgency::needed(check) => Some(checked),
        () = engine.env.clock.sleep(CHECK_TIMEOUT) => None,
    }
}

/// Returns the findings that follow from the statistics alone: missing nodes, and stuck executions.
fn of_nodes(scope: Scope<'_>) -> FindingPage {
    let stats = scope.stats;
    let mut page = FindingPage::default();
    let mut report = |code, count, summary, detail, command: &[&str]| {
        let mut found = finding(code, Severity::Failure, summary, scope.of_server(detail), command);
        found.count = count;
        page.items.push(found);
    };

    if let count @ 1.. = stats.missing_nodes.len() as u64 {
        let summary = format!("{} missing.", counted(count, "node is", "nodes are"));
        let detail = format!("No response from {}, so the counts are too low.", stats.missing_nodes.join(", "));
        report("node_missing", count, summary, detail, &["cluster", "why"]);
    }

    // The watchdog knows no namespaces.
    if let (count @ 1.., None) = (stats.stuck.values().sum::<u64>(), scope.namespace) {
        let reasons: Vec<_> = stats.stuck.keys().map(|reason| reason.replace('_', " ")).collect();
        let summary = format!("{} stuck.", counted(count, "execution is", "executions are"));
        let detail = format!("The watchdog reports: {}.", reasons.join(", "));
        report("executions_stuck", count, summary, detail, &["doctor", "--deep"]);
    }

    if !stats.exact {
        let done = stats.counted_partitions;
        let all = stats.partitions;
        page.unchecked.push(format!(
            "Only {done} of {all} partitions have been counted so far, so a finding may be missing. Try again \
             in a moment."
        ));
    }
    page
}

/// Returns the labels of a finding's metric. Lanes and kinds are bounded, as in the other metrics.
fn labels(engine: &EngineHandle, found: &Finding) -> [String; 4] {
    let mut totals = engine.env.meters.totals();
    let namespace = found.namespace.as_ref().map_or("", Namespace::as_str);
    let lane = found.lane_id.clone().map(|lane| totals.label(lane).to_string());
    let kind = found.kind.as_deref().map(|kind| totals.kind_label(kind.into(), namespace).to_string());
    [found.code.clone(), found.severity.as_str().to_owned(), lane.unwrap_or_default(), kind.unwrap_or_default()]
}

/// Counts the findings for the metrics while somebody scrapes them. One node does so for the whole cluster.
pub(crate) fn duty(engine: EngineHandle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let meters = &engine.env.meters;
        let clock = &engine.env.clock;
        loop {
            meters.scraped.notified().await;
            clock.sleep(LEAD).await;
            let mut counts = BTreeMap::new();
            if engine.owns_system_partition() {
                let checked = check(&engine, None).await;
                let gaps = checked.as_ref().map_or(1, |page| page.unchecked.len() as u64);
                counts.insert(["unchecked", Severity::Notice.as_str(), "", ""].map(str::to_owned), gaps);
                for found in checked.into_iter().flat_map(|page| page.items) {
                    *counts.entry(labels(&engine, &found)).or_default() += found.count;
                }
            }
            *meters.findings.lock() = counts;
            failovers::update_metric(&engine).await;
            clock.sleep(REST).await;
        }
    })
}
