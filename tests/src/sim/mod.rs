//! The simulation: the whole engine over the memory store, under a seed.
//!
//! A seed decides everything: the commands of clients, workers and operators,
//! the faults of the store, crashes of the node, deaths of workers and steps
//! of the clock. Time is virtual; tokio's paused clock is used only to find
//! out when nothing moves any more. The same seed gives the same trace.
//!
//! Five judges look at each run: the [`audit`] is shown every decision, the
//! checker reads the store, the [`oracle`] compares it with everything that was
//! acknowledged, the last phase, without faults, must bring every execution to
//! its end, and the [`judge`] of flows works out anew how each of them must have
//! come out. A second act, [`clocks`], judges timers under a clock that jumps.

mod audit;
mod clocks;
mod ending;
mod judge;
pub(crate) mod kept;
pub mod limits;
mod oracle;
mod program;
mod retention;
mod subscriber;
mod world;

use crate::checker::{self, Assumptions};
pub use judge::Judged;
use oracle::Oracle;
use program::Program;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use world::World;

/// The fewest commands a seed runs.
pub const COMMANDS_MIN: usize = 400;

/// The fewest lives of the node in a seed.
pub const LIVES_MIN: usize = 2;

/// The result of running a seed.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The seed.
    pub seed: u64,
    /// Commands by operation.
    pub commands: BTreeMap<&'static str, u64>,
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// Errors by code.
    pub errors: BTreeMap<&'static str, u64>,
    /// Lives of the node.
    pub lives: usize,
    /// Executions in the store at the end.
    pub executions: usize,
    /// Flows and what was judged of them.
    pub judged: Judged,
    /// Everything that happened, line by line.
    pub trace: String,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Runs one seed.
///
/// # Panics
///
/// When the runtime cannot be built.
pub fn run(seed: u64) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime on the current thread");
    runtime.block_on(simulate(seed))
}

async fn simulate(seed: u64) -> Outcome {
    let mut world = World::new(seed).await;
    let mut oracle = Oracle::default();
    let mut program = Program::new(seed);
    let mut outcome = Outcome { seed, ..Outcome::default() };
    let mut subscriber = subscriber::Subscriber::new(seed);
    while !program.has_run(COMMANDS_MIN) || world.lives() < LIVES_MIN {
        program.step(&mut world, &mut oracle).await;
        subscriber.step(&world);
    }
    world.calm().await;
    if let Err(stuck) = program.finish(&mut world, &mut oracle).await {
        outcome.violations.push(stuck);
    }
    outcome.violations.extend(subscriber.judge(&mut world).await);
    outcome.violations.extend(world.audit().found());
    let backend = world.inspector();
    let assumptions = Assumptions { clock_stepped_back: world.audit().has_stepped_back(), ..Assumptions::default() };
    let report = checker::check_store_assuming(&backend, world::PARTITIONS, assumptions).await;
    outcome.violations.extend(report.violations.iter().map(ToString::to_string));
    outcome.violations.extend(oracle.judge(&backend, world.cascades_fit(), &mut outcome.judged).await);
    outcome.violations.extend(checker::limits::check(&backend, world::PARTITION_CONFIG).await);
    outcome.executions = report.executions;
    outcome.commands = program.by_operation().clone();
    outcome.errors = program.errors().clone();
    outcome.lives = world.lives();
    outcome.faults = world.faults();
    outcome.trace = program.take_trace();
    for (execution, state) in oracle::final_states(&backend).await {
        writeln!(outcome.trace, "end {execution} {state}").expect("writing to a string");
    }
    if outcome.violations.is_empty() {
        outcome.violations.extend(Box::pin(retention::play(&mut world, seed, assumptions)).await.err());
        outcome.violations.extend(world.audit().found());
    }
    world.end().await;
    clocks::play(&mut outcome).await;
    if seed % 4 == 1 {
        outcome.violations.extend(Box::pin(limits::play(seed, 40)).await);
    }
    outcome
}
