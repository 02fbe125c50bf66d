//! Finds a slow store (`store_slow`), and ready work that idle workers poll for but do not receive (`work_stalled`).
//! It reads only the nodes' memory, never the store.
//!
//! `store_slow` uses the same one-minute medians as the metric `store_seconds`, so a single stall does not trigger it.
//!
//! `work_stalled` ignores paused lanes, work with a budget or a quota, and workers that are embedded in a node. In the
//! last two cases, a stall is reported as `lane_behind` instead.
//!
//! The findings `store_slow` and `work_stalled` appear even when the store is too slow for the other checks.

use super::wording::{counted, finding, rough};
use super::{Scope, waits};
use crate::engine::{EngineHandle, remote_calls};
use crate::shared::meters::waits::{Backlog, Class};
use crate::shared::unserved::EmptyPolls;
use leasehold_contract::{EngineResult, Finding, FindingPage, ListFindings, Severity};
use leasehold_core::explain::Cause;
use leasehold_core::ids::LaneId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The name of the call between nodes.
pub(crate) const CALL: &str = "read_progress";

pub(super) const STORE_SLOW: &str = "store_slow";

/// A store is slow if its median call takes this long. The alert rule uses the same threshold.
const SLOW_MS: u64 = 500;

/// The time for which work and empty polls must have existed side by side.
const STALLED_MS: u64 = 60_000;

/// The report of one node.
#[derive(Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The median milliseconds of its commits or its heartbeats, whichever are slower, and a name for those calls, such
    /// as "commit of node a".
    slowest: (u64, String),
    /// The work that has waited for at least `STALLED_MS` and needs nothing but a worker, grouped as in `waits.rs`.
    ready: Vec<(Class, Backlog)>,
    /// The series of polls that have received no task, by lane.
    polls: BTreeMap<LaneId, Vec<EmptyPolls>>,
}

/// Returns the usual milliseconds of each kind of call.
pub(crate) fn store_times(engine: &EngineHandle) -> [(&'static str, u64); 2] {
    let now = engine.env.clock.monotonic();
    let totals = engine.env.meters.totals();
    [("commit", totals.commit_times.median_ms(now)), ("heartbeat", totals.heartbeat_times.median_ms(now))]
}

/// Returns this node's report.
pub(crate) fn here(engine: &EngineHandle, args: &ListFindings) -> Progress {
    let unserved = &engine.env.workers.unserved;
    let (call, ms) = store_times(engine).into_iter().max_by_key(|(_, ms)| *ms).unwrap_or_default();
    let node = engine.env.cluster.as_ref().map_or_default(|cluster| format!(" of node {}", cluster.label()));
    let mut ready = waits::here(engine, args);
    // Work behind a full limit may still be queued, and only the store knows the limit's room.
    ready.retain(|(class, _)| class.cause == Cause::Queued && class.limits.is_empty());
    ready.retain(|(class, backlog)| backlog.oldest_ms >= STALLED_MS && !unserved.is_stopped(&class.lane_id));
    Progress { slowest: (ms, format!("{call}{node}")), ready, polls: unserved.polls(engine.env.clock.monotonic()) }
}

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let mut args = ListFindings::default();
    args.namespace = scope.namespace.cloned();
    // Other checks name a missing node.
    let mut nodes = remote_calls::call_all::<Progress>(scope.engine, CALL, &args).await;
    nodes.push(here(scope.engine, &args));
    let mut page = FindingPage::default();
    page.items.extend(slow_store(scope, &nodes));
    page.items.extend(stalled_lanes(&nodes).into_iter().map(|(lane, backlog)| of_stall(lane, backlog)));
    Ok(page)
}

fn slow_store(scope: Scope<'_>, nodes: &[Progress]) -> Option<Finding> {
    let (ms, call) = nodes.iter().map(|node| &node.slowest).max().filter(|(ms, _)| *ms >= SLOW_MS)?;
    Some(of_slow_store(scope, &format!("A {call} takes {ms} ms")))
}

pub(super) fn of_slow_store(scope: Scope<'_>, evidence: &str) -> Finding {
    let detail = format!("{evidence}. Check the store's disk, locks and load, and the network to it.");
    finding(STORE_SLOW, Severity::Warning, "The store is slow.".to_owned(), scope.of_server(detail), &["doctor"])
}

/// Returns the lanes in which capable workers have polled in vain for a minute while work was ready.
fn stalled_lanes(nodes: &[Progress]) -> BTreeMap<&LaneId, Backlog> {
    let mut lanes = BTreeMap::<_, Backlog>::new();
    for (class, backlog) in nodes.iter().flat_map(|node| &node.ready) {
        let missed = |polls: &EmptyPolls| {
            // All three values are ages, so this is the time from the later of the two starts until the last poll.
            let together_ms = polls.first_ms.min(backlog.oldest_ms).saturating_sub(polls.last_ms);
            together_ms >= STALLED_MS && class.requirements.is_subset_of(&polls.offered)
        };
        if nodes.iter().filter_map(|node| node.polls.get(&class.lane_id)).flatten().any(missed) {
            lanes.entry(&class.lane_id).or_default().merge(*backlog);
        }
    }
    lanes
}

fn of_stall(lane: &LaneId, backlog: Backlog) -> Finding {
    let summary = format!("Workers of the lane {lane} have free slots but are not receiving work.");
    let subject = counted(backlog.count, "execution has been waiting", "executions are waiting, the oldest");
    let detail = format!("{subject} for {}. Adding workers will not help.", rough(backlog.oldest_ms));
    let mut found = finding("work_stalled", Severity::Failure, summary, detail, &["doctor"]);
    found.count = backlog.count;
    found.lane_id = Some(lane.clone());
    found
}
