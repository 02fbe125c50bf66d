//! Keeps what the handlers and the callers of the act have seen.

use super::{groups, keys, orders, schedules};
use crate::sim::Outcome;
use crate::sim::world::World;
use leasehold_backend::{Clock, ManualClock};
use leasehold_core::partition::PartitionConfig;
use leasehold_generators::Dice;
use leasehold_memory::MemoryBackend;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The most violations that are kept of a seed.
const KEPT_MAX: usize = 8;

/// The observations of all parties.
#[derive(Default)]
pub struct Seen {
    pub orders: BTreeMap<u64, orders::Seen>,
    pub groups: groups::Seen,
    pub schedules: schedules::Seen,
    pub keys: keys::Seen,
    /// The orders of wallets that have had their one failure.
    pub failed: BTreeSet<u64>,
    /// True while a handler of [`super::resubmits`] runs.
    pub is_syncing: bool,
    numbers: u64,
    cases: BTreeMap<&'static str, u64>,
    violations: BTreeSet<String>,
}

/// The ledger of an act.
pub struct Ledger {
    /// A connection on which nothing goes wrong.
    pub store: MemoryBackend,
    pub partitions: PartitionConfig,
    clock: Arc<ManualClock>,
    dice: Mutex<Dice>,
    seen: Mutex<Seen>,
}

impl Ledger {
    pub fn new(seed: u64, world: &World) -> Self {
        let (store, partitions, clock) = (world.inspector(), world.partitions(), world.clock.clone());
        Self { store, partitions, clock, dice: Mutex::new(Dice::new(seed ^ 0x1ed9)), seen: Mutex::default() }
    }

    pub fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock()
    }

    /// Returns a random number below `count`.
    pub fn below(&self, count: u64) -> u64 {
        self.dice.lock().below(count)
    }

    /// Returns a number above all earlier ones.
    pub fn next_number(&self) -> u64 {
        let mut seen = self.seen();
        seen.numbers += 1;
        seen.numbers
    }

    /// Takes a random time below `ms`.
    pub async fn work(&self, ms: u64) {
        self.clock.sleep(Duration::from_millis(self.below(ms))).await; // tidy: sleep because time is virtual
    }

    /// Counts one of the cases that its act must meet.
    pub fn meet(&self, case: &'static str) {
        *self.seen().cases.entry(case).or_default() += 1;
    }

    pub fn violate(&self, promise: &str, found: &str) {
        let violations = &mut self.seen().violations;
        if violations.len() < KEPT_MAX {
            violations.insert(format!("{promise}. Found: {found}"));
        }
    }

    /// Adds the violations, the cases and the trace to the outcome.
    pub fn report(&self, outcome: &mut Outcome) {
        let seen = self.seen();
        outcome.violations.extend(seen.violations.iter().cloned());
        outcome.trace.extend(seen.orders.iter().map(|(number, order)| format!("order {number}: {order:?}\n")));
        outcome.trace.extend([format!("{:?}\n{:?}\n", seen.schedules, seen.keys)]);
        for (case, count) in &seen.cases {
            *outcome.faults.entry(case).or_default() += count;
        }
    }
}
