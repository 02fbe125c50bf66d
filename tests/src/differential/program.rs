//! Derives a program from a seed: the engine's configuration and the steps.
//!
//! A step that gives commands carries a seed of its own. Its commands are
//! chosen when their turn has come, from what the answers so far have told;
//! since every target must have answered alike, every target chooses alike,
//! and a step keeps its meaning when others before it are left out.

use crate::harness::Options;
use leasehold_actors::EngineOptions;
use leasehold_core::command::flow::Limits;
use leasehold_core::partition::PartitionConfig;
use leasehold_generators::{Batches, Dice, EXEMPT, Profile};
use std::time::Duration;

/// The fewest and the most steps of a program.
const STEPS: (u64, u64) = (60, 110);

/// The longest the clock runs in one step.
const PASS_MS_MAX: u64 = 20_000;

/// So many programs in a row seek every operation once.
pub const PROGRAMS_FOR_ALL: u64 = 12;

/// One step of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A command, or a few that belong together, one after another.
    Commands(u64),
    /// Commands that include this operation, unless it has succeeded already.
    Seek(&'static str, u64),
    /// Several creates at once. They leave no events and touch different
    /// executions, so that their order shows nowhere.
    Together(u64),
    /// Time passes; whoever sleeps wakes on time.
    Pass(u64),
    /// Time passes in one leap; whoever slept wakes late.
    Leap(u64),
    /// Wall time alone is moved, forwards or backwards.
    StepWall(i64),
    /// The engine ends in order and starts again.
    Restart,
    /// The engine takes nothing new, is asked all the same, and starts again.
    Drain(u64),
    /// The engine dies, and starts again so many milliseconds later.
    Kill(u64),
}

/// The engine's configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    /// Partitions of executions.
    pub partitions: u16,
    /// True if due timers fire automatically.
    pub automatic: bool,
    /// True if windows and caches are small enough to force frequent reads of the store.
    pub small: bool,
    /// The seed of the engine's randomness.
    pub seed: u64,
}

/// A setup and what happens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// The seed that generated the program.
    pub seed: u64,
    /// The engine's configuration.
    pub setup: Setup,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

impl Program {
    /// The program of a seed.
    pub fn new(seed: u64) -> Self {
        let dice = Dice::new(seed ^ 0xd1ff);
        let setup = Setup {
            partitions: dice.pick(&[1, 2, 3]),
            automatic: !dice.one_in(4),
            small: dice.one_in(2),
            seed: dice.number(),
        };
        let length = STEPS.0 + dice.below(STEPS.1 - STEPS.0 + 1);
        // There is little to be done while nothing exists.
        let beginning = (0..3).map(|_| Step::Together(dice.number()));
        // Chance alone needs a hundred programs for the rarest operations.
        let sought = drawn().skip((seed % PROGRAMS_FOR_ALL) as usize).step_by(PROGRAMS_FOR_ALL as usize);
        // A seed is refused once a partition has a key.
        let (early, late): (Vec<_>, Vec<_>) = sought.partition(|name| *name == "seed_waitpoint_hmac_secret");
        let [early, late] = [early, late].map(|names| names.into_iter().map(|name| Step::Seek(name, dice.number())));
        let steps = beginning.chain(early).chain((0..length).map(|_| step(&dice))).chain(late).collect();
        Self { seed, setup, steps }
    }
}

/// Returns the names of the operations that programs have.
fn drawn() -> impl Iterator<Item = &'static str> {
    leasehold_operations::all().map(|row| row.name).filter(|name| EXEMPT.iter().all(|(exempt, _)| exempt != name))
}

fn step(dice: &Dice) -> Step {
    match dice.below(100) {
        0..=73 => Step::Commands(dice.number()),
        74..=76 => Step::Together(dice.number()),
        77..=87 => Step::Pass(1 + dice.below(if dice.one_in(5) { PASS_MS_MAX } else { 1500 })),
        88..=93 => Step::Leap(1 + dice.below(if dice.one_in(3) { PASS_MS_MAX } else { 4000 })),
        94 => Step::StepWall(dice.below(6000) as i64 - 3000),
        95 | 96 => Step::Restart,
        97 => Step::Drain(dice.number()),
        _ => Step::Kill(if dice.one_in(2) { 0 } else { dice.below(6000) }),
    }
}

impl Setup {
    /// Partitions of all families.
    pub fn config(self) -> PartitionConfig {
        PartitionConfig { num_flow_partitions: self.partitions, num_budget_partitions: 1, num_quota_partitions: 1 }
    }

    /// Returns the mix of calls. A batch is repeatable only from one partition whose window holds the whole queue.
    pub fn profile(self) -> Profile {
        let batches = if self.partitions == 1 && !self.small { Batches::OneQueue } else { Batches::Never };
        Profile {
            partitions: self.config(),
            waits: 24,
            flows: 20,
            large_flows: 16,
            reads: 7,
            population: usize::MAX,
            batches,
            overrules: true,
        }
    }

    /// Returns the options of the harness.
    pub fn options(self) -> Options {
        let options = if self.automatic { Options::automatic() } else { Options::default() };
        let engine = EngineOptions {
            partitions: self.config(),
            // Real time decides nothing here, so no caller may be turned away
            // because of it.
            permit_wait: Duration::from_secs(3600),
            command_deadline: Duration::from_secs(3600),
            ..options.engine
        };
        let engine = if self.small {
            // Cascades take many commits.
            let step_limits = Limits { rows: 16, bytes: 2048 };
            EngineOptions { ready_window: 3, due_window: 3, due_turn: 2, cache_bytes: 0, step_limits, ..engine }
        } else {
            engine
        };
        Options { engine, seed: self.seed, ..options }
    }
}
