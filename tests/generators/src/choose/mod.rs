//! Chooses the next calls.
//!
//! Arguments lean towards boundaries and towards values that stores treat differently: other alphabets, empty and
//! absent values, bytes that are no text, equal ranks, small pages.

mod access;
mod actors;
mod claims;
mod creates;
mod derived;
mod flows;
mod holders;
mod limits;
mod looking;
mod operator;
mod outside;
mod schedules;
mod steps;
mod streams;
mod waits;
mod workers;

use crate::arguments::{self, LANES, WORKERS};
use crate::call::Call;
use crate::dice::Dice;
use crate::model::{Model, State};
use bytes::Bytes;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId, WorkerId, WorkerInstanceId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::time::TimestampMs;
use std::time::Duration;

/// Words as people write them; every one of them is legal.
const TEXTS: &[&str] =
    &["", "plain", "it's \"quoted\" \\ and; --", "Grüße, 世界 🦀", "line\nand\ttab", "{\"a\":[1,2]}", "%s $1 ?"];

/// Text that no store sees.
const NUL: &str = "nul\0inside";

/// The polls that may take several tasks at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Batches {
    /// None.
    Never,
    /// Those that name one queue. Tasks of two queues come in two commits, and the first ends the wait.
    OneQueue,
    /// All. Such a program also admits timers that race with each other.
    Any,
}

/// The mix of a program.
#[derive(Clone, Copy, Debug)]
pub struct Profile {
    /// The partitions of the store.
    pub partitions: PartitionConfig,
    /// The percentage of steps about suspension.
    pub waits: u64,
    /// The percentage of steps about flows.
    pub flows: u64,
    /// The percentage of declared flows that may have more than a handful of members.
    pub large_flows: u64,
    /// The percentage of steps that read executions.
    pub reads: u64,
    /// The number of unfinished executions at which creates stop.
    pub population: usize,
    /// The polls that may take several tasks.
    pub batches: Batches,
    /// True if a call may overrule another or the engine: shorten a lease, replace a retry policy, edit a declared flow,
    /// or name a flow's cascade as its source.
    pub overrules: bool,
}

/// The state from which calls are chosen.
pub struct Chooser<'a> {
    /// The random numbers.
    pub dice: &'a Dice,
    /// Facts from earlier results.
    pub model: &'a mut Model,
    /// The mix.
    pub profile: Profile,
    /// The current time.
    pub now: TimestampMs,
}

impl Chooser<'_> {
    /// Returns the calls of one step, which run one after another.
    pub fn choose(&mut self) -> Vec<Call> {
        if self.model.known.is_empty() {
            return vec![self.create()];
        }
        if self.dice.one_in(45) {
            return self.limiting();
        }
        if let Some(call) = self.derived() {
            return vec![call];
        }
        if self.dice.one_in(25)
            && let Some(calls) = self.streaming()
        {
            return calls;
        }
        let Profile { waits, flows, reads, .. } = self.profile;
        match self.dice.below(100) {
            0..=6 => return self.journaling(),
            7 if self.has_room() => return self.tree(),
            8 if self.has_room() => return self.scheduling(),
            9 if self.dice.one_in(2) => return self.keying(),
            9 if self.has_room() => return self.finding(),
            10 if self.has_room() => return if self.dice.one_in(2) { self.messaging() } else { self.tending() },
            11 if self.has_room() => return self.grouping(),
            _ => {}
        }
        match self.dice.below(100) {
            roll if roll < waits => return self.waiting(),
            roll if roll < waits + flows => return self.flowing(),
            roll if roll < waits + flows + reads => return vec![self.reading()],
            96.. => return vec![self.operating()],
            _ => {}
        }
        let holders = !self.model.held.is_empty() || self.dice.one_in(4);
        match self.dice.below(if holders { 100 } else { 64 }) {
            0..=11 if self.has_room() => vec![self.create()],
            12 | 13 if self.has_room() => vec![self.create_many()],
            0..=44 => self.claiming(),
            45..=63 => vec![self.outside()],
            _ => vec![self.holding()],
        }
    }

    fn has_room(&self) -> bool {
        self.model.states.values().filter(|state| **state != State::Ended).count() < self.profile.population
    }

    /// Chooses an execution, most likely one in this state.
    pub fn mostly(&self, state: State) -> ExecutionId {
        self.in_state(state).filter(|_| !self.dice.one_in(5)).unwrap_or_else(|| self.target())
    }

    /// Chooses an execution. At times it is unknown, or a member of a flow that may be under construction.
    pub fn target(&self) -> ExecutionId {
        match (self.dice.below(25), self.model.declared.last()) {
            (0, _) => ExecutionId::spread(self.dice.uuid(), &self.profile.partitions),
            (1..=3, Some(declared)) => self.dice.pick(&declared.0.nodes).execution.execution_id,
            _ => self.any(),
        }
    }

    fn any(&self) -> ExecutionId {
        self.dice.pick(&self.model.known)
    }

    fn in_state(&self, wanted: State) -> Option<ExecutionId> {
        let these: Vec<_> = self.model.states.iter().filter(|(_, state)| **state == wanted).collect();
        self.dice.any(&these).map(|(id, _)| *id)
    }

    fn partition(&self) -> Partition {
        Partition::flow(self.dice.below(u64::from(self.profile.partitions.num_flow_partitions)) as u16)
    }

    fn lane(&self) -> LaneId {
        LaneId::new(self.dice.pick(if self.dice.one_in(2) { LANES } else { &LANES[..2] }))
    }

    /// Chooses a lane, most likely that of this execution.
    fn lane_of(&self, id: ExecutionId) -> LaneId {
        self.model.lanes.get(&id).filter(|_| !self.dice.one_in(12)).cloned().unwrap_or_else(|| self.lane())
    }

    fn worker(&self) -> (WorkerId, WorkerInstanceId, CapabilitySet) {
        arguments::worker(self.dice.below(WORKERS))
    }

    /// Chooses a text, occasionally an invalid one.
    fn text(&self) -> String {
        if self.dice.one_in(25) { NUL.to_owned() } else { self.dice.pick(TEXTS).to_owned() }
    }

    fn maybe_text(&self) -> Option<String> {
        (!self.dice.one_in(3)).then(|| self.text())
    }

    /// Chooses the duration of a lease or grant, occasionally an invalid one.
    fn ttl_ms(&self) -> u64 {
        match self.dice.below(40) {
            0 => 0,
            1 => self.dice.pick(&[1, 20, 50]),
            2..=27 => 100 + self.dice.below(8000),
            _ => 30_000,
        }
    }

    /// Chooses opaque bytes, at times more than fit a store's page.
    fn bytes(&self) -> Bytes {
        let length = match self.dice.below(16) {
            0 => 0,
            1 => 20_000 + self.dice.below(60_000),
            _ => self.dice.below(600),
        };
        arguments::bytes(self.dice, length as usize)
    }

    fn wait(&self) -> Duration {
        Duration::from_millis(if self.dice.one_in(3) { 0 } else { 1 + self.dice.below(3000) })
    }
}
