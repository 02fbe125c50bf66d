//! Counts executions and their changes in memory, for `read_stats` and the metrics.
//!
//! # Model
//!
//! Each partition has a [`Tally`], which its actor updates once per durable commit. A tally has three parts:
//!
//! * The `Inventory` counts stored executions. A reader sums the inventories of all partitions.
//! * The `Traffic` counts changes. It moves to the node's [`Totals`] for a reader, each minute and when it is large.
//! * The partition's newest flows, for listing them.
//!
//! Failures go straight to the node's error groups ([`failures`]). To avoid deadlocks, lock a tally before the totals
//! and the error groups, never after.
//!
//! # Failures
//!
//! A failed commit was never counted, so it needs no repair. A new actor starts with an unknown inventory. Once a
//! reader wants the counts, the [census](crate::services::stats::census) rebuilds it. Only the counts of executions
//! that finished some time ago are stored, so that the census can skip those.

pub(crate) mod failures;
mod histogram;
mod inventory;
pub(crate) mod kinds;
mod labels;
#[cfg(test)]
mod monitoring;
pub(crate) mod newest;
pub(crate) mod runs;
mod samples;
mod spans;
mod store_times;
pub(crate) mod table;
mod totals;
mod traffic;
pub(crate) mod waits;

pub(crate) use histogram::{CALL, Histogram};
pub(crate) use inventory::{CensusCursor, Depth, Inventory, is_leased, is_queued};
pub(crate) use samples::SampleSet;
pub(crate) use totals::Totals;
pub(crate) use traffic::{Note, Traffic};

use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::partition::Partition;
use leasehold_core::retention::EndedCounts;
use leasehold_core::time::TimestampMs;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;

pub(crate) const MINUTE_MS: u64 = 60_000;

/// The counts of one partition.
pub(crate) struct Tally {
    pub inventory: Inventory,
    /// The stored counts of ended executions. They are known once the partition `is_loaded`.
    pub history: Option<Arc<EndedCounts>>,
    pub is_loaded: bool,
    /// True once a census of the partition has succeeded, or has failed permanently.
    pub is_tried: bool,
    pub traffic: Traffic,
    pub flows: newest::NewestFlows,
    /// The time at which its oldest undelivered post was stored.
    pub oldest_post: Option<TimestampMs>,
}

/// A tally that its actor writes and readers sum.
pub(crate) type SharedTally = Arc<Mutex<Tally>>;

/// The counts of a node.
pub(crate) struct Meters {
    tallies: Mutex<BTreeMap<Partition, SharedTally>>,
    totals: Mutex<Totals>,
    pub failures: failures::Failures,
    /// The number of partitions that exact counts must cover. `None`, in a cluster, means those that have an actor
    /// here.
    flow_partitions: Option<u16>,
    /// The start of the node, as monotonic time and as a date.
    pub started: (Duration, TimestampMs),
    /// The namespaces that get a label.
    pub namespaces: OnceLock<Vec<Namespace>>,
    /// True once a reader has asked for the inventories. The census does not run before that.
    wanted: AtomicBool,
    /// The number of finished executions that the inventories have seen. It determines how often their counts are
    /// stored.
    pub ends: AtomicU64,
    /// Wakes the census.
    pub census: Notify,
    /// Wakes the readers that wait for the census.
    pub progress: Notify,
    /// Wakes the duty that counts the problems for operators, when the metrics are scraped.
    pub scraped: Notify,
    /// The latest counts of the problems reported to operators, by code, severity, lane and kind.
    pub findings: Mutex<BTreeMap<[String; 4], u64>>,
    /// The time at which each listed loss of commits was noticed. Each has a series, and so an alert, of its own.
    pub commit_losses: Mutex<Vec<String>>,
}

impl Meters {
    pub fn new(flow_partitions: u16, started: (Duration, TimestampMs)) -> Self {
        Self {
            tallies: Mutex::default(),
            totals: Mutex::default(),
            failures: failures::Failures::default(),
            flow_partitions: Some(flow_partitions),
            started,
            namespaces: OnceLock::new(),
            wanted: AtomicBool::new(false),
            ends: AtomicU64::new(0),
            census: Notify::new(),
            progress: Notify::new(),
            scraped: Notify::new(),
            findings: Mutex::default(),
            commit_losses: Mutex::default(),
        }
    }

    /// Returns the date of a monotonic time, as if the wall clock had not jumped since the start.
    pub const fn steady(&self, monotonic: Duration) -> TimestampMs {
        self.started.1.plus(monotonic.saturating_sub(self.started.0).as_millis() as u64)
    }

    /// Returns the minute of the [steady](Self::steady) date. The minutes of all nodes begin together.
    pub const fn minute(&self, monotonic: Duration) -> u64 {
        self.steady(monotonic).since(TimestampMs(0)) / MINUTE_MS
    }

    /// Leaves the partitions of other nodes out of the counts.
    pub const fn count_only_own(&mut self) {
        self.flow_partitions = None;
    }

    /// Returns the number of partitions that exact counts must cover.
    fn expected(&self) -> u16 {
        self.flow_partitions
            .unwrap_or_else(|| self.tallies.lock().keys().filter(|at| at.holds_executions()).count() as u16)
    }

    /// Gives a new actor its tally. A `fresh` partition has never had an owner.
    pub fn open(&self, partition: Partition, fresh: bool) -> SharedTally {
        let inventory = Inventory::new(fresh || !partition.holds_executions());
        let tally = Arc::new(Mutex::new(Tally {
            inventory,
            history: None,
            is_loaded: false,
            is_tried: false,
            traffic: Traffic::default(),
            flows: newest::NewestFlows::new(fresh),
            oldest_post: None,
        }));
        self.tallies.lock().insert(partition, tally.clone());
        self.totals().takeovers += u64::from(!fresh);
        tally
    }

    /// Marks a partition as loaded, so that the census may count it.
    ///
    /// `history` is its stored counts of finished executions. No earlier owner has written after `written_until`.
    pub fn loaded(&self, tally: &SharedTally, history: Option<Arc<EndedCounts>>, written_until: TimestampMs) {
        let mut tally = tally.lock();
        if !tally.is_loaded && !tally.inventory.is_exact() {
            tally.inventory = Inventory::resume(&history.clone().unwrap_or_default(), Some(written_until));
        }
        tally.history = history;
        tally.is_loaded = true;
        if self.is_wanted() {
            self.census.notify_one();
        }
    }

    /// Keeps the traffic of an actor that has ended, and drops its inventory.
    pub fn close(&self, partition: Partition, tally: &SharedTally) {
        self.drain(&mut tally.lock().traffic);
        let mut tallies = self.tallies.lock();
        // The partition's next actor may already have its own tally here.
        if tallies.get(&partition).is_some_and(|current| Arc::ptr_eq(current, tally)) {
            tallies.remove(&partition);
            self.progress.notify_waiters();
        }
    }

    pub fn totals(&self) -> MutexGuard<'_, Totals> {
        self.totals.lock()
    }

    /// Moves the traffic of a partition to the totals.
    pub fn drain(&self, traffic: &mut Traffic) {
        self.totals().absorb(std::mem::take(traffic));
    }

    /// Returns the totals with all traffic so far.
    pub fn drained(&self) -> MutexGuard<'_, Totals> {
        for (_, tally) in self.tallies() {
            self.drain(&mut tally.lock().traffic);
        }
        self.totals()
    }

    /// Drops the throughput so far, so that it covers only the time from `now` on. Counters keep their values.
    pub fn restart_window(&self, now: Duration) {
        self.drained().restart_window(now);
    }

    pub fn tallies(&self) -> BTreeMap<Partition, SharedTally> {
        self.tallies.lock().clone()
    }

    pub fn is_wanted(&self) -> bool {
        self.wanted.load(Ordering::Acquire)
    }

    /// Starts the census, or lets it retry.
    pub fn want(&self) {
        self.wanted.store(true, Ordering::Release);
        self.census.notify_one();
    }

    /// Returns the number of execution partitions with an exact inventory. Starts the census if one is missing.
    pub fn counted_partitions(&self) -> u16 {
        let tallies = self.tallies();
        let counted = tallies.iter().filter(|(at, tally)| at.holds_executions() && tally.lock().inventory.is_exact());
        let counted = counted.count() as u16;
        if counted < self.expected() {
            self.want();
        }
        counted
    }

    /// Waits until all inventories are exact.
    pub async fn counted(&self) {
        loop {
            let progress = self.progress.notified();
            if self.counted_partitions() == self.expected() {
                return;
            }
            progress.await;
        }
    }

    /// Sums the inventories by lane, and also returns whether the sums are exact. If not, it starts the census.
    pub fn depths(&self, lane: Option<&LaneId>) -> (BTreeMap<LaneId, Depth>, bool) {
        let mut depths = BTreeMap::new();
        let mut counted = 0;
        for (_, tally) in self.tallies().into_iter().filter(|(partition, _)| partition.holds_executions()) {
            let tally = tally.lock();
            tally.inventory.add_to(&mut depths, lane);
            counted += u16::from(tally.inventory.is_exact());
        }
        if counted < self.expected() {
            self.want();
        }
        (depths, counted == self.expected())
    }
}
