//! Sums the traffic of a node since its start, under bounded sets of labels.

use super::histogram::{CALL, Histogram, ROWS};
use super::sheet::Sheet;
use super::table::Metric;
use super::traffic::{Key, Note, RESULTS, Series, Traffic};
use leasehold_backend::{PartOutcome, StoreError, StoreResult};
use leasehold_contract::Throughput;
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::record::Execution;
use leasehold_core::state::TerminalOutcome;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The lanes, and the kinds, that get a label. Later ones share [`OTHER`].
const NAMES_MAX: usize = 200;

/// The combinations of labels after which a new one counts under its lane alone.
const SERIES_MAX: usize = 1000;

/// The lanes whose throughput is kept for one minute. Further ones count only in the total.
const MINUTE_LANES_MAX: usize = 2000;

const OTHER: &str = "other";

/// Throughput by lane; `None` stands for the lanes past the bound.
type ByLane = BTreeMap<Option<LaneId>, Throughput>;

/// The counters and histograms of a node.
#[derive(Clone, Default)]
pub(crate) struct Totals {
    pub takeovers: u64,
    pub heartbeats: Histogram,
    /// The monotonic time of the last scrape, and the busy time of the runtime until then.
    pub busy: (Duration, Duration),
    /// The rows of all commits.
    pub commit_rows: Histogram,
    /// True while the last round of the watchdog had a finding.
    pub alarmed: bool,
    /// The monotonic time before which no throughput is kept.
    pub window_start: Duration,
    commits: BTreeMap<&'static str, Histogram>,
    lanes: BTreeSet<LaneId>,
    kinds: BTreeSet<Arc<str>>,
    series: BTreeMap<Key, Series>,
    notes: BTreeMap<Note, u64>,
    commands: BTreeMap<&'static str, Histogram>,
    requests: BTreeMap<String, BTreeMap<u16, Histogram>>,
    timer_lag: Histogram,
    schedule_lag: Histogram,
    /// Shared, so that a reader copies the totals quickly and sums without their lock.
    minutes: BTreeMap<u64, Arc<ByLane>>,
}

fn admit<T: Ord + Clone>(names: &mut BTreeSet<T>, name: &T) -> bool {
    names.contains(name) || names.len() < NAMES_MAX && names.insert(name.clone())
}

impl Totals {
    /// Returns the label of a lane. It never changes while the node runs.
    pub fn label(&mut self, lane: LaneId) -> LaneId {
        if admit(&mut self.lanes, &lane) { lane } else { LaneId::new(OTHER) }
    }

    /// Gives stored executions their series, so that a scrape sees zeros before the first change.
    ///
    /// They get at most half of each bound. The rest is left to work that runs.
    pub fn expect(&mut self, stored: &[Arc<Execution>], labelled: &[Namespace]) {
        for execution in stored {
            let (lane, kind) = (&execution.lane_id, &execution.spec.kind);
            if self.series.len() < SERIES_MAX / 2
                && (self.lanes.len() < NAMES_MAX / 2 || self.lanes.contains(lane))
                && (self.kinds.len() < NAMES_MAX / 2 || self.kinds.contains(kind))
            {
                self.kinds.insert(kind.clone());
                let namespace = labelled.iter().find(|name| **name == execution.spec.namespace).cloned();
                let key = (self.label(lane.clone()), kind.clone(), namespace);
                self.series.entry(key).or_default();
            }
        }
    }

    pub(super) fn restart_window(&mut self, now: Duration) {
        self.minutes.clear();
        self.window_start = now;
    }

    pub(super) fn absorb(&mut self, traffic: Traffic) {
        for ((lane, kind, namespace), series) in traffic.series {
            let minute = Arc::make_mut(self.minutes.entry(traffic.minute).or_default());
            let own = Some(lane.clone());
            let has_room = minute.len() < MINUTE_LANES_MAX || minute.contains_key(&own);
            let sum = minute.entry(own.filter(|_| has_room)).or_default();
            let ended = |outcome: TerminalOutcome| series.ended[outcome as usize];
            sum.created += series.created;
            sum.ended += series.ended.iter().sum::<u64>();
            sum.completed += ended(TerminalOutcome::Success);
            sum.failed += ended(TerminalOutcome::Failed) + ended(TerminalOutcome::Expired);

            let kind = if admit(&mut self.kinds, &kind) { kind } else { OTHER.into() };
            let mut key = (self.label(lane), kind, namespace);
            if self.series.len() >= SERIES_MAX && !self.series.contains_key(&key) {
                key = (key.0, OTHER.into(), None);
            }
            self.series.entry(key).or_default().merge(&series);
        }
        if self.minutes.len() > 61 {
            self.minutes.pop_first();
        }
        for (note, count) in traffic.notes {
            *self.notes.entry(note).or_default() += count;
        }
        for (operation, histogram) in traffic.commands {
            self.commands.entry(operation).or_default().merge(&histogram);
        }
        self.timer_lag.merge(&traffic.timer_lag);
        self.schedule_lag.merge(&traffic.schedule_lag);
    }

    /// Counts a commit under the first failure among its parts.
    pub fn committed(&mut self, answer: &StoreResult<Vec<PartOutcome>>, rows: usize, took: Duration) {
        let failed = answer.as_ref().map(|parts| parts.iter().find(|part| !matches!(part, PartOutcome::Applied)));
        let result = match failed {
            Ok(None) => "ok",
            Ok(Some(PartOutcome::Failed(error))) | Err(error) => match error {
                StoreError::Busy { .. } => "busy",
                StoreError::Full { .. } => "full",
                StoreError::Unknown { .. } => "unknown",
                _ => "failed",
            },
            Ok(Some(_)) => "fenced",
        };
        self.commits.entry(result).or_default().observe(&CALL, took.as_micros() as u64);
        self.commit_rows.observe(&ROWS, rows as u64);
    }

    /// Returns the bound of the bucket that holds the 99th percentile of successful commits.
    pub fn commit_p99_us(&self) -> Option<u64> {
        let (commits, mut below) = (self.commits.get("ok")?, 0);
        let holds = |count: &u64| {
            below += count;
            below * 100 >= commits.count() * 99
        };
        CALL.bounds.get(commits.buckets.iter().position(holds)?).copied()
    }

    pub fn requested(&mut self, route: &str, status: u16, took: Duration) {
        let name = if self.requests.len() < SERIES_MAX { route } else { OTHER };
        let statuses = match self.requests.get_mut(route) {
            Some(statuses) => statuses,
            None => self.requests.entry(name.to_owned()).or_default(),
        };
        statuses.entry(status).or_default().observe(&CALL, took.as_micros() as u64);
    }

    /// Returns the throughput of each minute that had any.
    pub fn minutes(&self) -> BTreeMap<u64, Arc<ByLane>> {
        self.minutes.clone()
    }

    /// Sums the throughput from a [minute](super::Meters::minute) on.
    pub fn since(&self, minute: u64) -> ByLane {
        let mut sums = ByLane::new();
        for (lane, throughput) in self.minutes.range(minute..).flat_map(|(_, lanes)| lanes.iter()) {
            *sums.entry(lane.clone()).or_default() += *throughput;
        }
        sums
    }

    /// Writes all counters and histograms. Zeros are written too, because `increase` misses a first sample.
    pub fn write(&self, sheet: &mut Sheet) {
        for ((lane, kind, namespace), series) in &self.series {
            let (lane, kind, namespace) = (lane.as_str(), &**kind, namespace.as_ref().map_or("", |name| name.as_str()));
            sheet.count(Metric::Created, &[lane, kind, namespace], series.created);
            for outcome in TerminalOutcome::ALL.iter().filter(|outcome| **outcome != TerminalOutcome::None) {
                sheet.count(Metric::Ended, &[lane, kind, namespace, outcome.as_str()], series.ended[*outcome as usize]);
            }
            for (result, count) in RESULTS.into_iter().zip(series.attempts) {
                sheet.count(Metric::Attempts, &[lane, kind, namespace, result], count);
            }
            sheet.count(Metric::LeasesExpired, &[lane], series.leases_expired);
            sheet.histogram(Metric::Wait, &[lane], &series.wait);
            sheet.histogram(Metric::Run, &[lane, kind], &series.run);
        }
        for outcome in ["failed", "expired", "cancelled"] {
            sheet.count(Metric::UndosFailed, &[outcome], 0);
        }
        sheet.count(Metric::RepeatedSkips, &["overlap"], 0);
        for (&(metric, label), count) in &self.notes {
            sheet.count(metric, &[label], *count);
        }
        for result in ["ok", "busy", "full", "unknown", "fenced", "failed"] {
            sheet.count(Metric::Commits, &[result], self.commits.get(result).map_or(0, Histogram::count));
        }
        for (metric, histograms) in [(Metric::CommitTime, &self.commits), (Metric::CommandTime, &self.commands)] {
            for (label, histogram) in histograms {
                sheet.histogram(metric, &[label], histogram);
            }
        }
        for (route, statuses) in &self.requests {
            for (status, histogram) in statuses {
                sheet.histogram(Metric::HttpTime, &[route, &status.to_string()], histogram);
            }
        }
        sheet.histogram(Metric::CommitRows, &[], &self.commit_rows);
        sheet.histogram(Metric::HeartbeatTime, &[], &self.heartbeats);
        sheet.histogram(Metric::TimerLag, &[], &self.timer_lag);
        sheet.histogram(Metric::ScheduleLag, &[], &self.schedule_lag);
        sheet.count(Metric::Takeovers, &[], self.takeovers);
    }
}
