//! Reads the data that the overview shows.
//!
//! The counts come from the memory of the nodes. Reads of the store are cached, so that viewers share them.

use crate::prelude::*;
use futures::future::join_all;
use leasehold_contract::{
    ApprovalPage, DescribeLane, EngineStats, ErrorPage, Finding, FindingPage, LaneStats, ListErrors, ListFindings,
    ListSchedules, ReadStats, ReadThroughput, SchedulePage, Throughput, ThroughputSeries, WorkerPage,
};
use leasehold_core::ids::LaneId;
use leasehold_core::search::is_end;
use leasehold_core::state::{LaneState, PublicState};
use std::cmp::Reverse;
use std::sync::Arc;

/// The maximum number of lanes that the overview shows, and whose state it reads.
pub(crate) const LANES_SHOWN: usize = 8;

/// The maximum number of lanes that the overview counts.
pub(crate) const LANES_READ: u32 = 1000;

/// The cache lifetime for the findings.
const FINDINGS_MS: u64 = 5000;

/// The troubles of a lane, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trouble {
    NoWorker,
    Failing,
    Behind,
}

impl Trouble {
    pub fn of(found: &Finding) -> Option<Self> {
        match found.code.as_str() {
            "no_worker" => Some(Self::NoWorker),
            "kind_failing" => Some(Self::Failing),
            "lane_behind" => Some(Self::Behind),
            _ => None,
        }
    }

    pub const fn label(self) -> (Tone, &'static str) {
        match self {
            Self::NoWorker => (Tone::Late, "No worker"),
            Self::Failing => (Tone::Bad, "Failing"),
            Self::Behind => (Tone::Late, "Behind"),
        }
    }
}

/// A lane with its counts, its workers' slots and its worst finding.
pub(crate) struct Lane {
    pub id: LaneId,
    pub stats: LaneStats,
    /// Known only for the lanes that are shown, and for those that a finding calls paused or disabled.
    pub state: Option<LaneState>,
    /// True if the lane lets fair keys take turns. Like `state`, it is read only for the lanes that are shown.
    pub is_fair: bool,
    /// The total slots of the lane's workers, or `None` if it has no registered worker.
    pub slots: Option<Slots>,
    pub trouble: Option<Trouble>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Slots {
    pub all: u64,
    /// The busy slots of the workers that also serve other lanes, whichever lane's work they run.
    pub shared_busy: u64,
    /// False if a worker did not report its number of slots.
    pub is_known: bool,
}

impl Lane {
    pub fn is_stopped(&self) -> bool {
        matches!(self.state, Some(LaneState::Paused | LaneState::Disabled))
    }

    /// Returns true if the lane has no unfinished work, and had none in the last hour.
    pub fn is_idle(&self) -> bool {
        let is_open = self.stats.states.iter().any(|(state, count)| *count > 0 && !is_end(*state));
        !is_open && self.stats.last_hour == Throughput::default()
    }
}

pub(crate) fn in_states(stats: &LaneStats, states: &[PublicState]) -> u64 {
    states.iter().filter_map(|state| stats.states.get(state)).sum()
}

/// The data of the overview. A part that could not be read keeps its error, so that the other parts are still shown.
pub(crate) struct Facts {
    /// The totals. Its list of lanes is empty, because they have been moved into `lanes`.
    pub stats: EngineStats,
    /// Worst first.
    pub lanes: Vec<Lane>,
    pub findings: EngineResult<Arc<FindingPage>>,
    pub series: EngineResult<ThroughputSeries>,
    /// The errors of the last hour, in groups of similar ones.
    pub errors: EngineResult<ErrorPage>,
    pub workers: EngineResult<Arc<WorkerPage>>,
    pub approvals: EngineResult<Arc<ApprovalPage>>,
    pub schedules: EngineResult<Arc<SchedulePage>>,
    /// True if the page is limited to one namespace.
    is_narrowed: bool,
}

impl Facts {
    pub async fn read(cx: &Cx) -> EngineResult<Self> {
        let mut stats = Box::pin(stats(cx)).await?;
        let (findings, series, errors, workers, approvals, schedules) = futures::join!(
            Box::pin(findings(cx, &stats)),
            Box::pin(series(cx)),
            Box::pin(errors(cx)),
            Box::pin(cx.workers_of(None)),
            Box::pin(cx.approvals()),
            Box::pin(schedules(cx)),
        );

        let found = findings.as_ref().map_or(&[][..], |page| page.items.as_slice());
        let judged = |stats| lane(stats, workers.as_deref().ok(), found);
        let mut lanes: Vec<_> = std::mem::take(&mut stats.items).into_iter().filter_map(judged).collect();
        sort(&mut lanes);

        // Read the states of the shown lanes, and sort those again because the state affects the order. Skip this until
        // the partitions have been counted (`exact`), because `describe_lane` would block until then.
        if stats.exact {
            join_all(lanes.iter_mut().take(LANES_SHOWN).map(|lane| Box::pin(read_state(cx, lane)))).await;
            let shown = lanes.len().min(LANES_SHOWN);
            sort(&mut lanes[..shown]);
        }

        let is_narrowed = cx.namespace.is_some();
        Ok(Self { stats, lanes, findings, series, errors, workers, approvals, schedules, is_narrowed })
    }

    /// Returns true for a store that holds no work, and has seen none.
    pub fn is_new(&self) -> bool {
        let has_schedules = self.schedules.as_ref().is_ok_and(|page| !page.items.is_empty());
        self.stats.exact
            && !self.is_narrowed
            && self.lanes.is_empty()
            && !has_schedules
            && self.is_whole()
            && self.found().iter().all(|found| found.code == "key_expiring")
    }

    pub fn found(&self) -> &[Finding] {
        self.findings.as_ref().map_or(&[][..], |page| page.items.as_slice())
    }

    /// Returns true if the engine ran all its checks for findings, and the workers and approvals could be read.
    pub fn is_whole(&self) -> bool {
        self.findings.as_ref().is_ok_and(|page| page.unchecked.is_empty())
            && self.workers.is_ok()
            && self.approvals.is_ok()
    }
}

/// Reads the counts, for the selected namespace if there is one.
///
/// The engine counts by lane, not by namespace. So for a namespace this sums its private lanes, whose names begin with
/// `NAMESPACE:`. For a caller who is confined to one namespace, the access guard has already done that.
pub(crate) async fn stats(cx: &Cx) -> EngineResult<EngineStats> {
    let prefix = cx.namespace.as_ref().filter(|_| !cx.is_confined()).map(|name| format!("{name}:"));
    // Start just before the first lane with the prefix `NAME:`. `9` is the character before `:`, and `~` sorts last.
    let cursor = prefix.as_ref().and_then(|prefix| format!("{}9~", prefix.trim_end_matches(':')).parse().ok());
    let mut stats = cx.engine.read_stats(ReadStats { cursor, limit: Some(LANES_READ), ..ReadStats::default() }).await?;

    let Some(prefix) = prefix else { return Ok(stats) };
    let is_private = |lane: &LaneId| lane.as_str().starts_with(&prefix);
    stats.items.retain(|lane| lane.lane_id.as_ref().is_some_and(is_private));
    stats.next = stats.next.filter(is_private);

    let mut total = LaneStats::default();
    for lane in &stats.items {
        for (state, count) in &lane.states {
            *total.states.entry(*state).or_default() += count;
        }
        total.runnable += lane.runnable;
        total.held += lane.held;
        total.oldest_runnable_ms = total.oldest_runnable_ms.max(lane.oldest_runnable_ms);
        total.unreversed += lane.unreversed;
        total.oldest_undo_ms = total.oldest_undo_ms.max(lane.oldest_undo_ms);
        total.last_hour += lane.last_hour;
    }
    stats.total = total;
    Ok(stats)
}

async fn series(cx: &Cx) -> EngineResult<ThroughputSeries> {
    let mut args = ReadThroughput::default();
    args.namespace = cx.namespace.clone();
    args.limit = Some(200);
    cx.engine.read_throughput(args).await
}

async fn errors(cx: &Cx) -> EngineResult<ErrorPage> {
    let mut args = ListErrors::default();
    args.namespace = cx.namespace.clone();
    args.limit = Some(1000);
    cx.engine.list_errors(args).await
}

async fn schedules(cx: &Cx) -> EngineResult<Arc<SchedulePage>> {
    let mut args = ListSchedules::default();
    args.namespace = cx.namespace.clone();
    args.limit = Some(200);
    cx.cached("overview", SHARED_MS, async { cx.engine.list_schedules(args).await }).await
}

/// Reads the findings through the cache.
///
/// The cache key includes some counts that change slowly. When one of them changes, the findings are read again, so
/// that they do not contradict the counts on the page.
pub(crate) async fn findings(cx: &Cx, stats: &EngineStats) -> EngineResult<Arc<FindingPage>> {
    let mut args = ListFindings::default();
    args.namespace.clone_from(&cx.namespace);
    let undos = (stats.total.unreversed, stats.total.oldest_undo_ms.map_or(0, |ms| ms / 60_000));
    let key = format!("{:?}", (stats.exact, stats.missing_nodes.len(), stats.items.len(), undos));
    cx.cached(&key, FINDINGS_MS, async { cx.engine.list_findings(args).await }).await
}

/// Combines a lane's counts with its workers and findings. Returns `None` if the counts name no lane.
pub(crate) fn lane(stats: LaneStats, workers: Option<&WorkerPage>, found: &[Finding]) -> Option<Lane> {
    let id = stats.lane_id.clone()?;
    let serving = workers.iter().flat_map(|page| &page.items).filter(|worker| worker.lanes.contains(&id));
    let slots = serving.fold(None, |sum: Option<Slots>, worker| {
        let sum = sum.unwrap_or(Slots { all: 0, shared_busy: 0, is_known: true });
        let all = sum.all + u64::from(worker.slots.unwrap_or(0));
        let shared_busy = sum.shared_busy + if worker.lanes.len() > 1 { worker.busy.into() } else { 0 };
        Some(Slots { all, shared_busy, is_known: sum.is_known && worker.slots.is_some() })
    });
    let own = || found.iter().filter(|found| found.lane_id.as_ref() == Some(&id));
    let trouble = own().filter_map(Trouble::of).min();
    let state = own().find_map(|found| match found.code.as_str() {
        "lane_paused" => Some(LaneState::Paused),
        "lane_disabled" => Some(LaneState::Disabled),
        _ => None,
    });
    Some(Lane { id, stats, state, is_fair: false, slots, trouble })
}

/// Fills in `state` and `is_fair`. Leaves the state unknown if it cannot be read.
pub(crate) async fn read_state(cx: &Cx, lane: &mut Lane) {
    let args = DescribeLane { lane_id: lane.id.clone(), limit: Some(1), wait_ms: None };
    let read = async { cx.engine.describe_lane(args).await.map(|about| (about.state, about.fair)) };
    let about = cx.cached(lane.id.as_str(), SHARED_MS, read).await.ok().map(|about| *about);
    lane.state = about.map(|(state, _)| state);
    lane.is_fair = matches!(about, Some((_, true)));
}

/// Sorts the lanes, worst first. Traffic is compared by its logarithm, so that small changes do not reorder the rows.
fn sort(lanes: &mut [Lane]) {
    lanes.sort_by_key(|lane| {
        let waits = lane.stats.oldest_runnable_ms.is_some_and(|ms| ms >= SHARED_MS);
        let traffic = lane.stats.last_hour.created.checked_ilog2();
        let is_stranded = lane.is_stopped() && lane.stats.runnable > 0;
        (
            lane.trouble.is_none(),
            lane.trouble,
            !is_stranded,
            lane.is_idle(),
            !waits,
            lane.is_stopped(),
            Reverse(traffic),
        )
    });
}
