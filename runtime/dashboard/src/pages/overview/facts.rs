//! Reads all that the overview shows. Counts come from the memory of the nodes; viewers share every read of the store.

use crate::prelude::*;
use futures::future::join_all;
use leasehold_contract::{
    ApprovalPage, DescribeLane, EngineStats, ErrorPage, LaneStats, ListErrors, ListSchedules, ReadStats,
    ReadThroughput, SchedulePage, Throughput, ThroughputSeries, WorkerPage,
};
use leasehold_core::ids::LaneId;
use leasehold_core::search::is_end;
use leasehold_core::state::{LaneState, PublicState};
use std::cmp::Reverse;
use std::sync::Arc;

/// The most lanes that the overview shows, and whose state it reads.
pub(crate) const LANES_SHOWN: usize = 8;

/// The most lanes that it judges.
pub(crate) const LANES_READ: u32 = 1000;

const LONG_WAIT_MS: u64 = 60_000;
const RECENT_MS: u64 = 600_000;

/// Fewer failures are no surge, however quiet the lane is.
const SURGE_MIN: u64 = 3;

/// The troubles of a lane, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trouble {
    NoWorker,
    Failing,
    Behind,
}

pub(crate) struct Lane {
    pub id: LaneId,
    pub stats: LaneStats,
    /// Known only for the lanes that are shown.
    pub state: Option<LaneState>,
    /// The sums over its listed workers. `None` without any.
    pub slots: Option<Slots>,
    pub trouble: Option<Trouble>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Slots {
    pub all: u64,
    /// False if a worker has not told its slots.
    pub is_known: bool,
}

impl Lane {
    pub fn is_stopped(&self) -> bool {
        matches!(self.state, Some(LaneState::Paused | LaneState::Disabled))
    }

    /// Returns true if it has no open work, and has had none in the last hour.
    pub fn is_idle(&self) -> bool {
        let is_open = self.stats.states.iter().any(|(state, count)| *count > 0 && !is_end(*state));
        !is_open && self.stats.last_hour == Throughput::default()
    }

    pub fn waits_long(&self) -> bool {
        self.stats.oldest_runnable_ms.is_some_and(|ms| ms > LONG_WAIT_MS)
    }
}

pub(crate) fn in_states(stats: &LaneStats, states: &[PublicState]) -> u64 {
    states.iter().filter_map(|state| stats.states.get(state)).sum()
}

/// A group of errors above 5 % of a lane's recent attempts.
pub(crate) struct Surge {
    pub group: String,
    pub lane: LaneId,
}

pub(crate) struct Facts {
    /// The counts, whose lanes have moved into `lanes`.
    pub stats: EngineStats,
    /// Worst first.
    pub lanes: Vec<Lane>,
    pub surges: Vec<Surge>,
    pub series: EngineResult<ThroughputSeries>,
    /// The groups of the last hour.
    pub errors: EngineResult<ErrorPage>,
    pub workers: EngineResult<Arc<WorkerPage>>,
    pub approvals: EngineResult<Arc<ApprovalPage>>,
    pub schedules: EngineResult<Arc<SchedulePage>>,
    is_narrowed: bool,
}

impl Facts {
    pub async fn read(cx: &Cx) -> EngineResult<Self> {
        let (stats, series, errors, recent, workers, approvals, schedules) = futures::join!(
            Box::pin(stats(cx)),
            Box::pin(series(cx)),
            Box::pin(errors(cx, None)),
            Box::pin(errors(cx, Some(RECENT_MS))),
            Box::pin(cx.workers_of(None)),
            Box::pin(cx.approvals()),
            Box::pin(schedules(cx)),
        );
        let mut stats = stats?;
        let surges = match (&recent, &series) {
            (Ok(recent), Ok(series)) => surges(recent, series, &stats.items),
            _ => Vec::new(),
        };
        let judged = |stats| lane(stats, workers.as_deref().ok(), &surges);
        let mut lanes: Vec<_> = std::mem::take(&mut stats.items).into_iter().filter_map(judged).collect();
        sort(&mut lanes);
        // While partitions are counted, a lane's description waits for them.
        if stats.exact {
            join_all(lanes.iter_mut().take(LANES_SHOWN).map(|lane| Box::pin(read_state(cx, lane)))).await;
            let shown = lanes.len().min(LANES_SHOWN);
            sort(&mut lanes[..shown]);
        }
        let (errors, is_narrowed) = (recent.and(errors), cx.namespace.is_some());
        Ok(Self { stats, lanes, surges, series, errors, workers, approvals, schedules, is_narrowed })
    }

    /// Returns true for a store that holds no work, and has seen none.
    pub fn is_new(&self) -> bool {
        let has_schedules = self.schedules.as_ref().is_ok_and(|page| !page.items.is_empty());
        self.stats.exact && !self.is_narrowed && self.lanes.is_empty() && !has_schedules
    }

    /// Returns true if every read behind the findings has answered.
    pub fn is_whole(&self) -> bool {
        self.series.is_ok() && self.errors.is_ok() && self.workers.is_ok() && self.approvals.is_ok()
    }
}

/// Counts know no namespaces. With a chosen one, this keeps its private lanes and sums them anew.
async fn stats(cx: &Cx) -> EngineResult<EngineStats> {
    let prefix = cx.namespace.as_ref().filter(|_| !cx.is_confined()).map(|name| format!("{name}:"));
    // A cursor excludes its own lane, and the sign 9 sorts just before the colon.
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
    (args.namespace, args.limit) = (cx.namespace.clone(), Some(200));
    cx.engine.read_throughput(args).await
}

async fn errors(cx: &Cx, window_ms: Option<u64>) -> EngineResult<ErrorPage> {
    let mut args = ListErrors::default();
    (args.namespace, args.window_ms, args.limit) = (cx.namespace.clone(), window_ms, Some(1000));
    cx.engine.list_errors(args).await
}

async fn schedules(cx: &Cx) -> EngineResult<Arc<SchedulePage>> {
    let mut args = ListSchedules::default();
    (args.namespace, args.limit) = (cx.namespace.clone(), Some(200));
    cx.cached("overview", SHARED_MS, async { cx.engine.list_schedules(args).await }).await
}

fn surges(recent: &ErrorPage, series: &ThroughputSeries, lanes: &[LaneStats]) -> Vec<Surge> {
    let skipped = (recent.start_at.0.since(series.start_at.0) / 60_000) as usize;
    let ended = |lane: &LaneId| match series.items.iter().find(|item| item.lane_id == *lane) {
        Some(item) => Some(item.minutes.iter().skip(skipped).map(|minute: &Throughput| minute.ended).sum()),
        // Beyond the first page of the series the whole hour stands in. A lane that the caller cannot count is left out.
        None => lanes.iter().find(|stats| stats.lane_id.as_ref() == Some(lane)).map(|stats| stats.last_hour.ended),
    };
    let mut surges = Vec::new();
    for group in &recent.items {
        for part in group.lanes.iter().filter(|part| part.failed + part.retried >= SURGE_MIN) {
            if ended(&part.lane_id).is_some_and(|ended: u64| (part.failed + part.retried) * 20 > ended + part.retried) {
                surges.push(Surge { group: group.id.clone(), lane: part.lane_id.clone() });
            }
        }
    }
    surges
}

pub(crate) fn lane(stats: LaneStats, workers: Option<&WorkerPage>, surges: &[Surge]) -> Option<Lane> {
    let id = stats.lane_id.clone()?;
    let serving = workers.iter().flat_map(|page| &page.items).filter(|worker| worker.lanes.contains(&id));
    let slots = serving.fold(None, |sum: Option<Slots>, worker| {
        let sum = sum.unwrap_or(Slots { all: 0, is_known: true });
        let all = sum.all + u64::from(worker.slots.unwrap_or(0));
        Some(Slots { all, is_known: sum.is_known && worker.slots.is_some() })
    });
    // A worker need not register, and the list is some seconds old. So the lane must also stand still.
    let stands = in_states(&stats, &[PublicState::Active]) == 0
        && (stats.last_hour.ended == 0 || stats.oldest_runnable_ms.is_some_and(|ms| ms >= SHARED_MS));
    let is_unserved =
        workers.is_some_and(|page| page.next.is_none()) && slots.is_none() && stats.runnable > 0 && stands;
    let mut lane = Lane { id, stats, state: None, slots, trouble: None };
    lane.trouble = if is_unserved {
        Some(Trouble::NoWorker)
    } else if surges.iter().any(|surge| surge.lane == lane.id) {
        Some(Trouble::Failing)
    } else {
        lane.waits_long().then_some(Trouble::Behind)
    };
    Some(lane)
}

/// Work that waits in a stopped lane is no trouble: somebody wants it so. An unread state leaves the trouble standing.
pub(crate) async fn read_state(cx: &Cx, lane: &mut Lane) {
    let args = DescribeLane { lane_id: lane.id.clone(), limit: Some(1) };
    let read = async { Ok(cx.engine.describe_lane(args).await?.state) };
    lane.state = cx.cached::<LaneState>(lane.id.as_str(), SHARED_MS, read).await.ok().map(|state| *state);
    if lane.is_stopped() && lane.trouble != Some(Trouble::Failing) {
        lane.trouble = None;
    }
}

/// Orders by trouble, then by the size of the backlog and of the traffic. Small changes leave the order alone.
fn sort(lanes: &mut [Lane]) {
    lanes.sort_by_key(|lane| {
        let waits = lane.stats.oldest_runnable_ms.is_some_and(|ms| ms >= SHARED_MS);
        let traffic = lane.stats.last_hour.created.checked_ilog2();
        (lane.trouble.is_none(), lane.trouble, lane.is_idle(), lane.is_stopped(), !waits, Reverse(traffic))
    });
}
