//! Sums the traffic of a node since its start, under bounded sets of labels.
//!
//! From time to time, each partition hands over its `Traffic`, the counts of its changes and answers. The totals keep
//! one `Series` of counters for each combination of lane, kind and namespace.
//!
//! To limit cardinality, only the first 200 lanes and 200 kinds that a node sees get their own label, in at most 1,000
//! combinations. The rest are labelled `other`. So that one tenant cannot use up all the labels, each namespace can
//! still get labels for 20 lanes, 20 kinds and 100 combinations after that. The totals never exceed 1,000 lanes, 1,000
//! kinds and 5,000 combinations.

use super::histogram::{CALL, Histogram, ROWS};
use super::kinds::Kinds;
use super::labels::Labels;
use super::runs::RunTimes;
use super::samples::SampleSet;
use super::store_times::StoreTimes;
use super::table::Metric;
use super::traffic::{self, Note, RESULTS, Series, Traffic};
use leasehold_backend::{PartOutcome, StoreError, StoreResult};
use leasehold_contract::{KindStats, Throughput};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::state::TerminalOutcome;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The number of lanes, and of kinds, that get a label. Those that [`Labels`] refuses share [`OTHER`].
const NAMES_MAX: usize = 200;

/// The combinations of labels after which a new one counts under its lane alone.
const SERIES_MAX: usize = 1000;

/// The most lanes whose throughput is kept for each minute. Further ones count only in the total.
const MINUTE_LANES_MAX: usize = 2000;

/// The minutes of an hour, and the current one.
const MINUTES_MAX: usize = 61;

const OTHER: &str = "other";

/// A lane, a kind and a namespace that gets a label.
type Key = (LaneId, Arc<str>, Option<Namespace>);

/// Throughput by lane; `None` stands for the lanes past the bound.
type ByLane = BTreeMap<Option<LaneId>, Throughput>;

/// The counters and histograms of a node.
#[derive(Clone, Default)]
pub(crate) struct Totals {
    /// The partitions that were taken over from a previous owner.
    pub takeovers: u64,
    heartbeats: Histogram,
    /// The times of answered heartbeats.
    pub heartbeat_times: StoreTimes,
    /// The mean times of the commits between two heartbeats.
    pub commit_times: StoreTimes,
    /// The total time and the number of the commits since the last heartbeat.
    unsampled: (Duration, u32),
    /// Claimed tasks that did not reach their worker.
    pub undelivered: u64,
    /// The monotonic time of the last scrape, and the busy time of the runtime until then.
    pub busy: (Duration, Duration),
    /// The rows of all commits.
    pub commit_rows: Histogram,
    /// True while the last search for stuck executions has found any.
    pub alarmed: bool,
    /// The monotonic time before which no throughput is kept.
    pub window_start: Duration,
    /// The statistics of the last hour, by kind.
    pub by_kind: Kinds,
    /// The usual duration of each kind's runs.
    pub run_times: RunTimes,
    /// The latency of commits, by result.
    commits: BTreeMap<&'static str, Histogram>,
    lanes: Labels<LaneId, NAMES_MAX>,
    kinds: Labels<Arc<str>, NAMES_MAX>,
    keys: Labels<Key, SERIES_MAX>,
    series: BTreeMap<Key, Series>,
    /// The counters that have a single label.
    notes: BTreeMap<Note, u64>,
    /// The latency of commands, by operation.
    commands: BTreeMap<&'static str, Histogram>,
    /// The latency of HTTP requests, by route and status.
    requests: BTreeMap<String, BTreeMap<u16, Histogram>>,
    timer_lag: Histogram,
    schedule_lag: Histogram,
    /// The throughput of each minute. It is shared, so that a reader copies the totals quickly and sums without their
    /// lock.
    minutes: BTreeMap<u64, Arc<ByLane>>,
}

impl Totals {
    /// Returns the label of a lane. It never changes while the node runs.
    pub fn label(&mut self, lane: LaneId) -> LaneId {
        if self.lanes.admit(&lane, lane_owner(&lane).unwrap_or_default()) { lane } else { LaneId::new(OTHER) }
    }

    /// Returns the label of a kind. It never changes while the node runs.
    pub fn kind_label(&mut self, kind: Arc<str>, namespace: &str) -> Arc<str> {
        if self.kinds.admit(&kind, namespace) { kind } else { OTHER.into() }
    }

    /// Returns the series for these labels, with `other` in place of any that exceed their bound.
    fn series_of(&mut self, lane: LaneId, kind: Arc<str>, namespace: &Namespace, is_labelled: bool) -> &mut Series {
        let kind = self.kind_label(kind, namespace.as_str());
        let mut key = (self.label(lane), kind, is_labelled.then(|| namespace.clone()));
        if !self.keys.admit(&key, namespace.as_str()) {
            key = (key.0, OTHER.into(), None);
        }
        self.series.entry(key).or_default()
    }

    /// Creates the series for the lanes and kinds of stored executions, so that a scrape sees zeros before the first
    /// change.
    ///
    /// These series may use at most half of each limit on labels. The rest is left for work that actually runs.
    pub fn expect<'a>(
        &mut self,
        stored: impl Iterator<Item = (&'a LaneId, &'a Arc<str>, &'a Namespace)>,
        labelled: &[Namespace],
    ) {
        for (lane, kind, namespace) in stored {
            if self.series.len() < SERIES_MAX / 2 && self.lanes.can_spare(lane) && self.kinds.can_spare(kind) {
                self.series_of(lane.clone(), kind.clone(), namespace, labelled.contains(namespace));
            }
        }
    }

    /// Drops the throughput and the statistics by kind, so that they cover only the time from `now` on.
    pub(super) fn restart_window(&mut self, now: Duration) {
        self.minutes.clear();
        self.by_kind.0.clear();
        self.window_start = now;
    }

    /// Adds a partition's traffic to the throughput by minute, the statistics by kind and the metrics.
    pub(super) fn absorb(&mut self, traffic: Traffic) {
        for (traffic::Key { lane, kind, namespace, is_labelled }, series) in traffic.series {
            let minute = Arc::make_mut(self.minutes.entry(traffic.minute).or_default());
            let own = Some(lane.clone());
            let has_room = minute.len() < MINUTE_LANES_MAX || minute.contains_key(&own);

            let mut row = KindStats::new(namespace.clone(), kind.to_string(), lane.clone());
            let sum = &mut row.counts;
            let ended = |outcome: TerminalOutcome| series.ended[outcome as usize];
            sum.created += series.created;
            sum.ended += series.ended.iter().sum::<u64>();
            sum.completed += ended(TerminalOutcome::Success);
            sum.failed += ended(TerminalOutcome::Failed) + ended(TerminalOutcome::Expired);
            *minute.entry(own.filter(|_| has_room)).or_default() += *sum;

            row.retried = series.retried;
            row.runs = series.run.count();
            row.run_total_ms = series.run.sum;
            row.run_max_ms = series.run_max_ms;
            self.run_times.add((namespace.clone(), kind.to_string()), &series.healthy_run);
            self.by_kind.add(traffic.minute, row);
            self.series_of(lane, kind, &namespace, is_labelled).merge(&series);
        }
        if self.minutes.len() > MINUTES_MAX {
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

    /// Counts a commit. It has one part for each partition, and its result is that of the first part that failed.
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
        self.unsampled = (self.unsampled.0 + took, self.unsampled.1.saturating_add(1));
    }

    /// Counts a heartbeat, and samples the times of the store.
    pub fn beat(&mut self, now: Duration, took: Duration, is_answered: bool) {
        self.heartbeats.observe(&CALL, took.as_micros() as u64);
        if is_answered {
            self.heartbeat_times.note(now, took);
        }
        let (total, count) = std::mem::take(&mut self.unsampled);
        if let Some(mean) = total.checked_div(count) {
            self.commit_times.note(now, mean);
        }
    }

    /// Returns the bound of the bucket that holds the 99th percentile of successful commits.
    pub fn commit_p99_us(&self) -> Option<u64> {
        self.commits.get("ok")?.p99(&CALL)
    }

    /// Records the latency of an HTTP request.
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
    pub fn write(&self, samples: &mut SampleSet) {
        for ((lane, kind, namespace), series) in &self.series {
            let lane = lane.as_str();
            let kind = &**kind;
            let namespace = namespace.as_ref().map_or("", |name| name.as_str());
            samples.count(Metric::Created, &[lane, kind, namespace], series.created);
            for outcome in TerminalOutcome::ALL.iter().filter(|outcome| **outcome != TerminalOutcome::None) {
                samples.count(
                    Metric::Ended,
                    &[lane, kind, namespace, outcome.as_str()],
                    series.ended[*outcome as usize],
                );
            }
            for (result, count) in RESULTS.into_iter().zip(series.attempts) {
                samples.count(Metric::Attempts, &[lane, kind, namespace, result], count);
            }
            samples.count(Metric::LeasesExpired, &[lane], series.leases_expired);
            samples.count(Metric::Deadlocks, &[lane], series.deadlocks);
            samples.histogram(Metric::Wait, &[lane], &series.wait);
            samples.histogram(Metric::Run, &[lane, kind], &series.run);
        }

        for outcome in ["failed", "expired", "cancelled"] {
            samples.count(Metric::UndosFailed, &[outcome], 0);
        }
        samples.count(Metric::RepeatedSkips, &["overlap"], 0);
        for (&(metric, label), count) in &self.notes {
            samples.count(metric, &[label], *count);
        }

        for result in ["ok", "busy", "full", "unknown", "fenced", "failed"] {
            samples.count(Metric::Commits, &[result], self.commits.get(result).map_or(0, Histogram::count));
        }
        for (metric, histograms) in [(Metric::CommitTime, &self.commits), (Metric::CommandTime, &self.commands)] {
            for (label, histogram) in histograms {
                samples.histogram(metric, &[label], histogram);
            }
        }
        for (route, statuses) in &self.requests {
            for (status, histogram) in statuses {
                samples.histogram(Metric::HttpTime, &[route, &status.to_string()], histogram);
            }
        }

        samples.histogram(Metric::CommitRows, &[], &self.commit_rows);
        samples.count(Metric::Undelivered, &[], self.undelivered);
        samples.histogram(Metric::HeartbeatTime, &[], &self.heartbeats);
        samples.histogram(Metric::TimerLag, &[], &self.timer_lag);
        samples.histogram(Metric::ScheduleLag, &[], &self.schedule_lag);
        samples.count(Metric::Takeovers, &[], self.takeovers);
    }
}
