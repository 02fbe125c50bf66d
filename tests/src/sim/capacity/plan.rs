//! Draws the store, the load and the outage of a seed.

use leasehold_generators::Dice;
use leasehold_memory::{Costs, READERS};
use std::time::Duration;

/// The cases. Seeds take them in turn.
pub const CAPACITY_CASES: &[&str] =
    &["distance", "large_payloads", "many_slots", "due_delays", "surplus_readers", "stall", "outage"];

/// The default lease of a node.
pub const NODE_LEASE: Duration = Duration::from_secs(15);

/// The time over which goodput is measured.
pub const WINDOW: Duration = Duration::from_secs(8);

/// A backlog fills the slots so many times. With fewer, a trial would time its first call and no rate.
const ROUNDS: usize = 3;

/// The part of the system that is away. All nodes share that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absent {
    /// The store answers nothing.
    Store,
    /// The nodes are killed, and started again.
    Nodes,
}

#[derive(Clone, Copy, Debug)]
pub struct Outage {
    pub of: Absent,
    pub from: Duration,
    pub length: Duration,
}

impl Outage {
    pub fn end(&self) -> Duration {
        self.from + self.length
    }

    /// Returns the time by which goodput must be back.
    pub fn over_by(&self) -> Duration {
        self.from + 3 * self.length + NODE_LEASE
    }
}

/// Callers that arrive at a fixed rate, whatever becomes of the earlier ones.
#[derive(Clone, Copy, Debug)]
pub struct Callers {
    pub submit_every: Duration,
    /// The reads at the first node, as a share of what its connections can answer.
    pub read_load: f64,
    /// The time after which a reader leaves.
    pub patience: Duration,
}

/// The input of a trial. Its times count from the start of the load.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    pub seed: u64,
    pub case: &'static str,
    pub nodes: usize,
    pub partitions: u16,
    pub costs: Costs,
    /// True for a store with joint reads and four committers, as PostgreSQL is.
    pub is_joint: bool,
    /// True if all tasks are under a quota that never refuses.
    pub has_quota: bool,
    /// The tasks that are stored before the nodes start.
    pub backlog: usize,
    pub payload_bytes: usize,
    /// True if the backlog becomes due during the outage.
    pub is_delayed: bool,
    /// True if some tasks have a time limit, and some may run only once.
    pub is_strict: bool,
    pub slots: usize,
    /// The time of a handler.
    pub work: Duration,
    pub callers: Option<Callers>,
    pub outage: Option<Outage>,
}

impl Plan {
    pub fn draw(seed: u64, is_clustered: bool) -> Self {
        let dice = Dice::new(seed);
        // Each order of magnitude is equally likely.
        let ms = |least: f64, most: f64| {
            Duration::from_millis((least * (most / least).powf(dice.below(1001) as f64 / 1000.0)) as u64)
        };
        let mut plan = Self {
            seed,
            case: CAPACITY_CASES[seed as usize % CAPACITY_CASES.len()],
            nodes: if is_clustered { 3 } else { 1 },
            partitions: dice.pick(&[6, 24]),
            costs: Costs::of_trip(ms(1.0, 250.0)),
            is_joint: !dice.one_in(3),
            has_quota: dice.one_in(3),
            backlog: 1,
            payload_bytes: 0,
            is_delayed: false,
            is_strict: false,
            slots: 32,
            work: ms(50.0, 1000.0),
            callers: None,
            outage: None,
        };
        let submit_every = Duration::from_millis(500);
        match plan.case {
            "distance" => {
                plan.costs = Costs::of_trip(ms(dice.pick(&[1.0, 500.0]), 2500.0));
                plan.slots = dice.pick(&[4, 16, 32]);
                plan.backlog = 4 * plan.slots;
            }
            "large_payloads" => {
                plan.costs.mebibyte = ms(100.0, 1000.0);
                plan.payload_bytes = dice.pick(&[300 << 10, 900 << 10]);
                plan.backlog = ROUNDS * plan.slots;
            }
            "many_slots" => {
                plan.costs.row_written = ms(5.0, 40.0);
                plan.slots = 192;
                plan.backlog = ROUNDS * plan.slots;
            }
            "due_delays" => {
                plan.costs.row_written = ms(5.0, 40.0);
                plan.backlog = 288;
                plan.is_delayed = true;
                plan.outage = Some(Outage { of: Absent::Nodes, from: Duration::ZERO, length: NODE_LEASE });
            }
            "surplus_readers" => {
                plan.costs = Costs::of_trip(ms(150.0, 500.0));
                // So far away, four connections cannot read each head alone within a lease. Valkey pipelines its reads.
                plan.is_joint = true;
                plan.callers = Some(Callers { submit_every, read_load: 4.0, patience: Duration::from_secs(30) });
                plan.outage = Some(Outage { of: Absent::Store, from: WINDOW, length: ms(6000.0, 20_000.0) });
            }
            "stall" => {
                plan.costs = Costs::of_trip(ms(40.0, 250.0));
                plan.callers = Some(Callers { submit_every, read_load: 0.5, patience: Duration::from_secs(2) });
                plan.outage = Some(Outage { of: Absent::Store, from: WINDOW, length: ms(2500.0, 4000.0) });
            }
            _ => {
                plan.backlog = 24;
                plan.is_strict = true;
                plan.work = Duration::from_secs(8);
                let of = dice.pick(&[Absent::Store, Absent::Nodes]);
                plan.outage = Some(Outage { of, from: ms(7000.0, 8500.0), length: ms(5000.0, 180_000.0) });
            }
        }
        plan.costs.row_read = plan.costs.row_written / 10;
        plan.costs.rolls_back = dice.one_in(2);
        plan
    }

    /// Returns true if nothing but the store and the slots decide how soon the backlog has ended.
    pub const fn is_drain(&self) -> bool {
        self.callers.is_none() && !self.is_strict
    }

    pub fn on_fast_store(&self) -> Self {
        Self { costs: Costs::of_trip(Duration::from_millis(1)), ..*self }
    }

    /// Returns the time of a call with a task for each slot. The engine may fill a call for a second, or with one task.
    pub fn loaded_trip(&self) -> Duration {
        // A task is its record, its event and its payload.
        let task = 2 * self.costs.row_written + self.costs.mebibyte * self.payload_bytes as u32 / (1 << 20);
        // The store rounds each way up to a whole millisecond.
        let trip = Duration::from_millis((self.costs.trip.as_millis() as u64).next_multiple_of(2));
        let full = trip + task * self.slots as u32;
        full.min(Duration::from_secs(1)).max(trip + task)
    }

    pub fn read_every(&self, callers: &Callers) -> Duration {
        self.costs.trip.div_f64(READERS as f64 * callers.read_load)
    }

    /// Returns the time at which the callers stop.
    pub fn load_ends(&self) -> Duration {
        self.callers.and(self.outage).map_or(Duration::ZERO, |outage| outage.over_by() + WINDOW)
    }
}
