//! Implements `list_findings`, the one list behind the overview, `doctor` and the alerts.
//!
//! Each check stands alone. One that fails or hangs is named as unchecked, and the others still answer.
//! With a namespace the answer is fit for a confined caller: it names no node, store or foreign worker.

mod capacity;
mod failovers;
mod failures;
mod last_runs;
mod live_actors;
mod losses;
mod mailboxes;
pub(crate) mod overdue;
pub(crate) mod progress;
mod records;
mod restarts;
mod wait_messages;
pub(crate) mod waits;
mod wording;

use crate::engine::EngineHandle;
use crate::shared::meters::lock;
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

/// The time after which open checks get a ping beside them. It tells a slow store from a silent one.
const PING_AFTER: Duration = Duration::from_secs(1);

/// The time from a scrape to the checks. The first scrape starts the census, which gets this lead.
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

    /// Returns a sentence about the server, unless a tenant may be reading.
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
    let (mut page, mut listed) = (check(engine, args.namespace.as_ref()).await?, BTreeMap::<_, usize>::new());
    page.items.sort_by_key(|found| found.severity);
    let all = page.items.len();
    page.items
        .retain(|found| *listed.entry(found.code.clone()).and_modify(|count| *count += 1).or_insert(1) <= LISTED_MAX);
    page.omitted = (all - page.items.len()) as u64;
    Ok(page)
}

async fn check(engine: &EngineHandle, namespace: Option<&Namespace>) -> EngineResult<FindingPage> {
    let stats = super::read_stats(engine, ReadStats { limit: Some(1000), ..ReadStats::default() }).await?;
    let scope = Scope { engine, namespace, stats: &stats };
    let subjects = [
        "Waiting work",
        "Running work",
        "Mailboxes",
        "Live actors",
        "Failures",
        "Lost work",
        "Failovers",
        "Schedules",
        "Reminders",
        "API keys",
        "The store's memory",
        "Restarts",
        "Progress",
    ];
    let checks = [
        with_timeout(engine, waits::check(scope).boxed()),
        with_timeout(engine, overdue::check(scope).boxed()),
        with_timeout(engine, mailboxes::check(scope).boxed()),
        with_timeout(engine, live_actors::check(scope).boxed()),
        with_timeout(engine, failures::check(scope).boxed()),
        with_timeout(engine, losses::check(scope).boxed()),
        with_timeout(engine, failovers::check(scope).boxed()),
        with_timeout(engine, records::schedules(scope).boxed()),
        with_timeout(engine, records::reminders(scope).boxed()),
        with_timeout(engine, records::keys(scope).boxed()),
        with_timeout(engine, capacity::check(scope).boxed()),
        with_timeout(engine, restarts::check(scope).boxed()),
        with_timeout(engine, progress::check(scope).boxed()),
    ];
    let (outcomes, has_answered) = with_ping(engine, join_all(checks)).await;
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
    // The router refuses creates before any call to a full store could fail.
    let full = engine.env.backend.is_full().then(|| "the store is full and does not accept new work".to_owned());
    if let Some(cause) = engine.store_trouble().or(full).or(fault) {
        let (summary, detail) =
            ("Calls to the store are failing.".to_owned(), scope.of_server(format!("The cause: {cause}.")));
        page.items.insert(0, finding("store_failing", Severity::Failure, summary, detail, &["doctor"]));
    }
    Ok(page)
}

/// Returns the outcome of the checks, and true if the store has answered a ping while they were open.
async fn with_ping<T>(engine: &EngineHandle, checks: impl Future<Output = T>) -> (T, bool) {
    let mut has_answered = false;
    let ping = async {
        engine.env.clock.sleep(PING_AFTER).await;
        // It must not wait behind the reads of the checks.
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
        // A refusal as surplus would be shown as a failing store.
        checked = urgency::needed(check) => Some(checked),
        () = engine.env.clock.sleep(CHECK_TIMEOUT) => None,
    }
}

fn of_nodes(scope: Scope<'_>) -> FindingPage {
    let (stats, mut page) = (scope.stats, FindingPage::default());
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
        let (done, all) = (stats.counted_partitions, stats.partitions);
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
        let (meters, clock) = (&engine.env.meters, &engine.env.clock);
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
            *lock(&meters.findings) = counts;
            failovers::update_metric(&engine).await;
            clock.sleep(REST).await;
        }
    })
}
