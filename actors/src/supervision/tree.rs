//! Counts the running actors and tasks of a node, and keeps the failures of each kind.
//!
//! `leasehold supervision` shows these statistics, so that operators can see a component that keeps restarting. A
//! `Role` is a kind of actor or task.

use super::roles::Role;
use leasehold_backend::Clock;
use leasehold_contract::Supervised;
use leasehold_core::partition::Partition;
use leasehold_core::time::Rfc3339;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The time for which a restart counts as recent.
pub(crate) const RECENT: Duration = Duration::from_mins(10);

/// The maximum number of recent restarts that are counted for one role.
const RECENT_MAX: usize = 1000;

/// The most characters of a failure's cause that are kept.
const CAUSE_CHARS: usize = 300;

#[derive(Default)]
struct Failures {
    count: u64,
    /// The monotonic times of the latest failures.
    times: VecDeque<Duration>,
    /// The time and the cause of the last failure.
    last: Option<(Rfc3339, String)>,
}

#[derive(Default)]
struct Row {
    running: AtomicU64,
    failures: Mutex<Failures>,
    /// Fault injection: this many of the next tasks panic when they start.
    #[cfg(any(test, feature = "chaos"))]
    planted: AtomicU64,
}

/// The statistics of a node's supervision tree, with one row for each role.
pub(crate) struct Tree {
    pub(super) clock: Arc<dyn Clock>,
    rows: [Row; Role::ALL.len()],
}

impl Tree {
    pub fn new(clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Self { clock, rows: std::array::from_fn(|_| Row::default()) })
    }

    /// Adds `count` to the role's running total until the returned guard is dropped.
    pub fn enter(self: &Arc<Self>, role: Role, count: u64) -> RunningGuard {
        let mut running_guard = RunningGuard { tree: self.clone(), role, count: 0 };
        running_guard.set(count);
        running_guard
    }

    /// Records a failure.
    pub fn fail(&self, role: Role, partition: Option<Partition>, cause: &str) {
        let mut text = partition.map_or_default(|partition| format!("{partition}: "));
        text.extend(cause.chars().take(CAUSE_CHARS));

        let mut failures = self.rows[role as usize].failures.lock();
        failures.count += 1;
        failures.last = Some((Rfc3339(self.clock.now()), text));
        if failures.times.len() == RECENT_MAX {
            failures.times.pop_front();
        }
        failures.times.push_back(self.clock.monotonic());
    }

    /// Returns the statistics of one role, as the API shows them.
    pub fn describe(&self, role: Role) -> Supervised {
        let row = &self.rows[role as usize];
        let failures = row.failures.lock();
        let monotonic = self.clock.monotonic();
        let ages = failures.times.iter().map(|at| monotonic.saturating_sub(*at));

        let mut view = Supervised::default();
        role.path().clone_into(&mut view.kind);
        view.running = row.running.load(Ordering::Relaxed);
        view.restarts = failures.count;
        view.recent = ages.filter(|age| *age <= RECENT).count() as u64;
        (view.failed_at, view.last_failure) = failures.last.clone().unzip();
        view
    }
}

#[cfg(any(test, feature = "chaos"))]
impl Tree {
    /// Makes the next `count` tasks of a role panic when they start, to test recovery.
    pub fn plant_panics(&self, role: Role, count: u64) {
        self.rows[role as usize].planted.store(count, Ordering::Relaxed);
    }

    pub(super) fn panic_if_planted(&self, role: Role) {
        let planted = &self.rows[role as usize].planted;
        let taken = planted.try_update(Ordering::Relaxed, Ordering::Relaxed, |count| count.checked_sub(1));
        assert!(taken.is_err(), "a planted panic");
    }
}

/// A guard that counts actors or tasks as running until it is dropped.
pub(crate) struct RunningGuard {
    tree: Arc<Tree>,
    role: Role,
    count: u64,
}

impl RunningGuard {
    /// Changes the number that this guard counts.
    pub fn set(&mut self, count: u64) {
        if count != self.count {
            // With wrapping arithmetic, one addition handles both an increase and a decrease.
            self.tree.rows[self.role as usize].running.fetch_add(count.wrapping_sub(self.count), Ordering::Relaxed);
            self.count = count;
        }
    }
}

impl Drop for RunningGuard {
    fn drop(&mut self) {
        self.set(0);
    }
}
