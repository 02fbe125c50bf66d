//! Holds what a node remembers for retention. Partitions report their commits here, so the sweep need not poll.
//!
//! The sweep (`services/retention`) scans for finished work to delete, in bounded turns between which it keeps a
//! `Plan`. Partitions report when executions end, and each new `CleanupMarker`, a stored time at which a partition has
//! something to delete. The code calls those markers `reminders`, but they are unrelated to durable actors.

mod plan;

pub(crate) use plan::{COUNT_LAG_MS, Plan};

use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use tokio::sync::Notify;

/// The reports that the sweep has not taken yet.
#[derive(Default)]
pub(crate) struct Reports {
    /// The earliest new cleanup marker of each partition.
    pub reminders: BTreeMap<Partition, TimestampMs>,
    /// True if this node has taken a partition that had an owner before, whose reports may be lost.
    pub inherited: bool,
    pub rules_changed: bool,
    /// True if another node has swept since the plan was made.
    pub plan_is_stale: bool,
    /// The error that stops the sweep.
    pub trouble: Option<String>,
}

/// The state that the partitions and the retention duty share.
pub(crate) struct Retention {
    /// The format in which the store was made.
    pub born_format: OnceLock<u32>,
    /// The id under which the store owns, and may delete, the objects of a codec.
    pub object_owner: OnceLock<uuid::Uuid>,
    /// The time between the store's last use and the start of this node, by the store's clock.
    pub unused_ms: OnceLock<u64>,
    /// Locked during a turn of the sweep and a change of the rules, so that nothing is deleted under a replaced rule.
    pub plan: tokio::sync::Mutex<Plan>,
    /// Wakes the retention duty.
    pub wake: Notify,
    /// True if anything was committed since the log was last trimmed.
    pub committed: AtomicBool,
    pub reports: Mutex<Reports>,
    /// The earliest time at which an execution has ended since the duty last took this value, or `i64::MAX` if none.
    ended: AtomicI64,
}

impl Default for Retention {
    fn default() -> Self {
        let (born_format, object_owner, unused_ms, plan, wake, committed, reports) = Default::default();
        Self { born_format, object_owner, unused_ms, plan, wake, committed, reports, ended: AtomicI64::new(i64::MAX) }
    }
}

impl Retention {
    /// Returns the format in which the store was made. An unknown store counts as old.
    pub fn born_format(&self) -> u32 {
        self.born_format.get().copied().unwrap_or(0)
    }

    /// Reports a commit, which may have grown the log.
    pub fn report_commit(&self) {
        if !self.committed.load(Ordering::Acquire) {
            self.committed.store(true, Ordering::Release);
            self.wake.notify_one();
        }
    }

    /// Reports that an execution ended at `at`, once that is committed.
    pub fn report_end(&self, at: TimestampMs) {
        if self.ended.fetch_min(at.0, Ordering::AcqRel) > at.0 {
            self.wake.notify_one();
        }
    }

    /// Reports a change of the rules.
    pub fn report_rules(&self) {
        self.reports.lock().rules_changed = true;
        self.wake.notify_one();
    }

    /// Reports a durable cleanup marker.
    pub fn report_reminder(&self, partition: Partition, at: TimestampMs) {
        lower(&mut self.reports.lock().reminders, partition, at);
        self.wake.notify_one();
    }

    /// Returns the earliest end that was reported, and forgets it if `take` is true.
    ///
    /// While that time is remembered, reports of later ends do not wake the duty.
    pub fn first_end(&self, take: bool) -> Option<TimestampMs> {
        let at = if take { self.ended.swap(i64::MAX, Ordering::AcqRel) } else { self.ended.load(Ordering::Acquire) };
        (at < i64::MAX).then_some(TimestampMs(at))
    }

    /// Moves the reports into the plan.
    pub fn inform(&self, plan: &mut Plan, now: TimestampMs) {
        let mut reports = self.reports.lock();
        if std::mem::take(&mut reports.plan_is_stale) {
            *plan = Plan::default();
            reports.inherited = true;
        }
        for (partition, at) in std::mem::take(&mut reports.reminders) {
            lower(&mut plan.reminders, partition, at);
        }
        // `|` instead of `||`, so that both flags are cleared.
        if std::mem::take(&mut reports.inherited) | std::mem::take(&mut reports.rules_changed) {
            // Read the rules again, and examine the recent ends once more.
            plan.distrust(now);
        }
    }
}

/// Lowers a partition's time to `at`, or inserts it.
fn lower(times: &mut BTreeMap<Partition, TimestampMs>, partition: Partition, at: TimestampMs) {
    times.entry(partition).and_modify(|known| *known = at.min(*known)).or_insert(at);
}
