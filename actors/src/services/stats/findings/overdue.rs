//! Finds the runs that last far longer than their kind usually does. It reads only the nodes' memory.
//!
//! The usual time is the 99th percentile of the kind's successful runs, rounded up to a bucket of the metric
//! `run_seconds`. Each node keeps these times in memory, for the first 500 kinds. After that, each namespace can still
//! add kinds until it has 50, up to 2,500 in total.
//!
//! A kind is checked only after it has succeeded five times since the nodes started. A task with a timeout is never
//! reported. The running time counts from the claim, or from the last step or progress report, so it excludes sleeps
//! and waits.

use super::Scope;
use super::wording::{counted, finding, rough};
use crate::engine::{EngineHandle, remote_calls};
use crate::shared::meters::Histogram;
use crate::shared::meters::runs::{KindKey, OpenRun, usual_ms};
use leasehold_contract::{EngineResult, Finding, FindingPage, ListFindings, Severity};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The call that asks another node for its long runs.
pub(crate) const READ_RUNS: &str = "read_long_runs";

/// The call that asks another node for the run times of some kinds.
pub(crate) const READ_TIMES: &str = "read_run_times";

/// No shorter run is overdue, however quick its kind is.
const OVERDUE_MIN_MS: u64 = 300_000;

/// A run is overdue after this many times the usual duration.
const OVERDUE_FACTOR: u64 = 10;

/// The most runs that one node reports.
const RUNS_MAX: usize = 10_000;

pub(crate) fn runs_here(engine: &EngineHandle, args: &ListFindings) -> Vec<OpenRun> {
    let now = engine.env.time.now();
    let is_wanted = |run: &OpenRun| args.namespace.as_ref().is_none_or(|only| *only == run.kind.0);
    let mut runs = Vec::new();
    for tally in engine.env.meters.tallies().values() {
        let room = RUNS_MAX - runs.len();
        runs.extend(tally.lock().inventory.runs.silent_for(OVERDUE_MIN_MS, now).filter(is_wanted).take(room));
    }
    runs
}

pub(crate) fn times_here(engine: &EngineHandle, kinds: &BTreeSet<KindKey>) -> Vec<(KindKey, Histogram)> {
    let totals = engine.env.meters.drained();
    kinds.iter().map(|kind| (kind.clone(), totals.run_times.of(kind))).collect()
}

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let mut page = FindingPage::default();
    let mut args = ListFindings::default();
    args.namespace = scope.namespace.cloned();

    // Other checks report a missing node.
    let mut nodes = remote_calls::call_all::<Vec<OpenRun>>(scope.engine, READ_RUNS, &args).await;
    nodes.push(runs_here(scope.engine, &args));
    if nodes.iter().any(|runs| runs.len() == RUNS_MAX) {
        page.unchecked.push("There are too many long runs to check them all.".to_owned());
    }
    let mut runs: Vec<_> = nodes.into_iter().flatten().collect();
    if runs.is_empty() {
        return Ok(page);
    }

    let times = times_of_cluster(scope.engine, runs.iter().map(|run| run.kind.clone()).collect()).await;
    runs.sort_by_key(|run| (Reverse(run.silent_ms), run.execution_id));
    let mut groups = BTreeMap::<_, Vec<&OpenRun>>::new();
    for run in &runs {
        let usual = times.get(&run.kind).and_then(usual_ms);
        if let Some(usual) = usual.filter(|usual| run.silent_ms >= usual * OVERDUE_FACTOR) {
            groups.entry((&run.kind, &run.lane_id, usual)).or_default().push(run);
        }
    }

    page.items.extend(groups.into_iter().map(|((.., usual), runs)| describe(runs[0], runs.len() as u64, usual)));
    Ok(page)
}

async fn times_of_cluster(engine: &EngineHandle, kinds: BTreeSet<KindKey>) -> BTreeMap<KindKey, Histogram> {
    let others = remote_calls::call_all::<Vec<(KindKey, Histogram)>>(engine, READ_TIMES, &kinds).await;
    let mut sums = BTreeMap::from_iter(times_here(engine, &kinds));
    for (kind, times) in others.into_iter().flatten() {
        sums.entry(kind).or_default().merge(&times);
    }
    sums
}

fn describe(oldest: &OpenRun, count: u64, usual_ms: u64) -> Finding {
    let (namespace, kind) = &oldest.kind;
    let summary = format!("{} of {kind} may be hung.", counted(count, "run", "runs"));
    let detail = format!(
        "{} has shown no progress for {}, and this kind usually finishes within {}.",
        if count == 1 { "It" } else { "The oldest" },
        rough(oldest.silent_ms),
        rough(usual_ms.next_multiple_of(1000)),
    );

    let command = ["restart", &oldest.execution_id.plain()];
    let mut found = finding("run_overdue", Severity::Warning, summary, detail, &command);
    found.count = count;
    found.namespace = Some(namespace.clone());
    found.lane_id = Some(oldest.lane_id.clone());
    found.kind = Some(kind.clone());
    found.execution_id = Some(oldest.execution_id);
    found
}
