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
//!
//! In one seed of four, the act of [`users`] judges holders, holds, budgets and priorities by their answers.
//! In one seed of five, the act of [`totals`] judges a limit over all keys of a quota.
//! The act of [`handlers`] runs apart, and judges steps, schedules and keys. So does that of durable actors.
//! The act of [`capacity`] runs apart too, on a store whose calls take time. So does that of [`live`] actors.
//!
//! One seed in two plays the program on a [`cluster`], after an act with fleets that has exact accounts.

mod audit;
mod capacity;
mod clocks;
mod cluster;
mod ending;
mod handlers;
mod judge;
pub(crate) mod kept;
pub mod limits;
mod live;
mod oracle;
mod program;
mod retention;
mod runtime;
mod subscriber;
pub mod totals;
mod users;
mod world;

use crate::checker::{self, Assumptions};
pub use capacity::{CAPACITY_CASES, run_capacity};
pub use cluster::CLUSTER_FAULTS;
use cluster::Invariant;
pub use handlers::HANDLER_CASES;
pub use handlers::actors::ACTOR_CASES;
pub use judge::Judged;
pub use live::{LIVE_CASES, run_live};
use oracle::Oracle;
use program::Program;
use std::collections::BTreeMap;
use std::fmt::Write as _;
pub use users::USER_CASES;
use world::{CLUSTER_CONFIG, World};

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

impl Outcome {
    /// Takes in the faults and the cluster's trace of a world whose act is over.
    fn absorb(&mut self, world: &World) {
        for (kind, count) in world.faults() {
            *self.faults.entry(kind).or_default() += count;
        }
        self.trace.extend(world.cluster().map(|cluster| cluster.take_trace()));
    }
}

/// Returns true for the seeds that have several nodes: one of each pair, unrelated to their other traits.
pub const fn is_clustered(seed: u64) -> bool {
    seed.count_ones() % 2 == 1
}

/// Runs one seed, on one node or on a cluster.
///
/// # Panics
///
/// Panics if the runtime cannot be built.
pub fn run(seed: u64, is_clustered: bool) -> Outcome {
    run_acts(seed, async |outcome| {
        Box::pin(simulate(outcome, is_clustered)).await;
        if seed % 4 == 2 {
            Box::pin(play_users(outcome, is_clustered)).await;
        }
    })
}

/// Runs only the act of users.
///
/// # Panics
///
/// Panics if the runtime cannot be built.
pub fn run_users(seed: u64, is_clustered: bool) -> Outcome {
    run_acts(seed, async |outcome| Box::pin(play_users(outcome, is_clustered)).await)
}

/// Runs only the act of handlers.
///
/// # Panics
///
/// Panics if the runtime cannot be built.
pub fn run_handlers(seed: u64, is_clustered: bool) -> Outcome {
    run_acts(seed, async |outcome| Box::pin(handlers::play(world(seed, is_clustered).await, outcome)).await)
}

/// Runs only the act of durable actors.
///
/// # Panics
///
/// Panics if the runtime cannot be built.
pub fn run_actors(seed: u64, is_clustered: bool) -> Outcome {
    run_acts(seed, async |outcome| Box::pin(handlers::actors::play(world(seed, is_clustered).await, outcome)).await)
}

async fn world(seed: u64, is_clustered: bool) -> World {
    if is_clustered { World::clustered(seed, CLUSTER_CONFIG).await } else { World::new(seed).await }
}

fn run_acts(seed: u64, acts: impl AsyncFnOnce(&mut Outcome)) -> Outcome {
    let mut outcome = Outcome { seed, ..Outcome::default() };
    let played = runtime::run(runtime::PATIENCE, acts(&mut outcome));
    outcome.violations.extend(played.err().map(str::to_owned));
    outcome
}

async fn play_users(outcome: &mut Outcome, is_clustered: bool) {
    users::play(world(outcome.seed, is_clustered).await, outcome).await;
}

async fn simulate(outcome: &mut Outcome, is_clustered: bool) {
    let seed = outcome.seed;
    if seed % 5 == 3 {
        outcome.violations.extend(Box::pin(totals::play(seed, is_clustered, 40)).await);
    }
    if !is_clustered {
        Box::pin(play(World::new(seed).await, outcome)).await;
        clocks::play(outcome).await;
        if seed % 4 == 1 {
            outcome.violations.extend(Box::pin(limits::play(World::new(seed).await, seed, 40)).await);
        }
        return;
    }
    Box::pin(cluster::service::play(outcome)).await;
    if outcome.violations.is_empty() {
        let world = World::clustered(seed, CLUSTER_CONFIG).await;
        world.disturb(seed);
        Box::pin(play(world, outcome)).await;
    }
    if seed % 8 == 1 && outcome.violations.is_empty() {
        let world = World::clustered(seed, CLUSTER_CONFIG).await;
        outcome.violations.extend(Box::pin(limits::play(world, seed, 40)).await);
    }
}

/// Plays the program, and then the act of retention.
async fn play(mut world: World, outcome: &mut Outcome) {
    let (seed, is_clustered) = (outcome.seed, world.cluster().is_some());
    let named = |invariant: Invariant, found: String| if is_clustered { invariant.broken(&found) } else { found };
    let mut oracle = Oracle::default();
    let mut program = Program::new(seed, &world);
    let mut subscriber = subscriber::Subscriber::new(seed);
    while !program.has_run(COMMANDS_MIN) || world.lives() < LIVES_MIN {
        program.step(&mut world, &mut oracle).await;
        subscriber.step(&world);
    }
    world.calm().await;
    if let Some(cluster) = world.cluster() {
        // The last phase is long, and pings grow with the square of the nodes.
        cluster.shrink().await;
    }
    if let Err(stuck) = program.finish(&mut world, &mut oracle).await {
        outcome.violations.push(stuck);
    }
    outcome.violations.extend(subscriber.judge(&mut world).await.map(|found| named(Invariant::NothingMissed, found)));
    outcome.violations.extend(world.found());
    let backend = world.inspector();
    let assumptions = Assumptions { clock_stepped_back: world.audit().has_stepped_back(), ..Assumptions::default() };
    let report = checker::check_store_assuming(&backend, world::PARTITIONS, assumptions).await;
    outcome.violations.extend(report.violations.iter().map(ToString::to_string));
    let lost = oracle.judge(&backend, world.cascades_fit(), &mut outcome.judged).await;
    outcome.violations.extend(lost.into_iter().map(|found| named(Invariant::NothingLost, found)));
    outcome.violations.extend(checker::limits::check(&backend, world::PARTITION_CONFIG).await);
    outcome.executions = report.executions;
    outcome.commands = program.by_operation().clone();
    outcome.errors = program.errors().clone();
    outcome.lives = world.lives();
    outcome.trace += &program.take_trace();
    for (execution, state) in oracle::final_states(&backend).await {
        writeln!(outcome.trace, "end {execution} {state}").expect("writing to a string");
    }
    if outcome.violations.is_empty() && !(is_clustered && seed % 4 < 3) {
        outcome.violations.extend(Box::pin(retention::play(&mut world, seed, assumptions)).await.err());
        outcome.violations.extend(world.found());
    }
    outcome.absorb(&world);
    world.end().await;
}
