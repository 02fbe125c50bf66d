//! The program of a seed: what clients, workers and operators do, and when
//! things break.

use super::cluster::Door;
use super::ending;
use super::oracle::Oracle;
use super::world::{PARTITION_CONFIG, PARTITIONS, World, settle};
use leasehold_actors::EngineHandle;
use leasehold_backend::Clock;
use leasehold_contract::EngineResult;
use leasehold_core::handle::BackendTag;
use leasehold_generators::arguments::create;
use leasehold_generators::ending::{complete, take_all};
use leasehold_generators::{Batches, Call, Chooser, Dice, Model, Profile, Reply, State};
use leasehold_memory::inbox;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::mpsc::{Receiver, channel};
use tokio::task::JoinHandle;

/// The clock steps back in one of so many seeds. Their judges cannot order events by date.
const STEPS_BACK_EVERY: u64 = 7;

/// Commands under way at once.
const UNDER_WAY_MAX: usize = 8;

/// Rounds the last phase may take; each lets five seconds pass.
const FINISH_ROUNDS: usize = 600;

/// The percentages of steps about suspension and about flows, which seeds use in rotation.
const FOCI: [(u64, u64); 4] = [(10, 10), (45, 5), (5, 35), (25, 20)];

/// Bytes of a line that the trace keeps.
const LINE_BYTES: usize = 2000;

/// A caller that makes its calls one after another, up to the first error.
struct Caller {
    number: usize,
    task: JoinHandle<()>,
    /// Each call, whether it is a repeat that must be answered, and its result.
    results: Receiver<(Call, bool, EngineResult<Reply>)>,
}

/// A line of the trace. It ends the formatting of a large payload by an error.
struct Line(String);

impl std::fmt::Write for Line {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        self.0.push_str(text);
        if self.0.len() > LINE_BYTES { Err(std::fmt::Error) } else { Ok(()) }
    }
}

/// The program of a seed.
pub struct Program {
    dice: Dice,
    under_way: Vec<Caller>,
    model: Model,
    profile: Profile,
    /// True when the clock may step back, not only forward.
    steps_back: bool,
    commands: usize,
    by_operation: BTreeMap<&'static str, u64>,
    errors: BTreeMap<&'static str, u64>,
    trace: String,
    violations: Vec<String>,
}

impl Program {
    /// The program of a seed.
    pub fn new(seed: u64, world: &World) -> Self {
        let (waits, flows) = FOCI[(seed % FOCI.len() as u64) as usize];
        Self {
            dice: Dice::new(seed),
            under_way: Vec::new(),
            model: Model::default(),
            // The judges could not follow a call that overrules another and loses its result.
            profile: Profile {
                partitions: world.partitions(),
                waits,
                flows,
                large_flows: 100,
                reads: 2,
                population: usize::MAX,
                batches: Batches::Any,
                overrules: false,
            },
            // A step back stretches the lease of a dead node, and with it the time until a cluster serves again.
            steps_back: seed.is_multiple_of(STEPS_BACK_EVERY) && world.cluster().is_none(),
            commands: 0,
            by_operation: BTreeMap::new(),
            errors: BTreeMap::new(),
            trace: String::new(),
            violations: Vec::new(),
        }
    }

    /// Returns true once enough callers have begun and enough calls are answered.
    pub fn has_run(&self, commands: usize) -> bool {
        self.commands >= commands && self.by_operation.values().sum::<u64>() >= commands as u64
    }

    /// Returns the answered calls by operation.
    pub const fn by_operation(&self) -> &BTreeMap<&'static str, u64> {
        &self.by_operation
    }

    /// Errors by code.
    pub const fn errors(&self) -> &BTreeMap<&'static str, u64> {
        &self.errors
    }

    /// Everything that happened so far.
    pub fn take_trace(&mut self) -> String {
        std::mem::take(&mut self.trace)
    }

    fn below(&self, count: u64) -> u64 {
        self.dice.below(count)
    }

    fn chooser(&mut self, engine: &EngineHandle) -> Chooser<'_> {
        let now = engine.router().partition_time();
        Chooser { dice: &self.dice, model: &mut self.model, profile: self.profile, now }
    }

    fn note(&mut self, line: std::fmt::Arguments<'_>) {
        let mut kept = Line(String::new());
        let end = if kept.write_fmt(line).is_ok() { "\n" } else { " (cut)\n" };
        self.trace.extend([&kept.0, end]);
    }

    /// One step: commands begin, time passes, something breaks, answers come.
    pub async fn step(&mut self, world: &mut World, oracle: &mut Oracle) {
        match self.below(100) {
            0..=69 => {
                for _ in 0..=self.below(4) {
                    self.begin(world, oracle);
                }
            }
            70..=89 => {
                let ms = if self.below(10) == 0 { self.below(world.outage_ms()) } else { self.below(800) };
                world.advance(ms + 1).await;
            }
            90 => {
                let by = i64::try_from(self.below(20_000)).unwrap_or(0) - 10_000;
                let by = if self.steps_back { by } else { by.abs() };
                world.step_wall(by);
                if by < 0 {
                    world.audit().step_back();
                    oracle.step_back();
                } else if world.cluster().is_some() {
                    world.audit().step_apart(by);
                }
                world.count("clock_step");
                self.note(format_args!("clock steps by {by}"));
            }
            91 | 92 => {
                world.panic_partition(self.below(u64::from(PARTITIONS)) as u16).await;
            }
            93 | 94 if !self.model.held.is_empty() => {
                // A worker dies with everything it holds.
                let keep = self.below(self.model.held.len() as u64) as usize;
                self.model.held.truncate(keep);
                world.count("worker_death");
            }
            96..=97 => self.leave(world, oracle),
            98..=99 => self.storm(world, oracle),
            95 if self.commands > 100 => self.kill(world, oracle).await,
            _ => {}
        }
        settle().await;
        // In a cluster a cascade also stands still for many steps while its owner is away.
        let kills_one_in = if world.cluster().is_some() { 40 } else { 4 };
        if world.halves().await.contains(&"death_in_cascade") && self.below(kills_one_in) == 0 {
            self.kill(world, oracle).await;
        }
        world.notice_crashes().await;
        if world.engine().is_none() {
            self.note(format_args!("node crashed"));
            self.abandon(world, oracle).await;
            world.advance(self.below(world.outage_ms())).await;
            world.revive().await;
        }
        self.collect(oracle).await;
    }

    /// The node dies, and another one takes over after a while.
    async fn kill(&mut self, world: &mut World, oracle: &mut Oracle) {
        world.kill().await;
        world.count("node_kill");
        self.note(format_args!("node killed"));
        self.abandon(world, oracle).await;
        world.advance(self.below(world.outage_ms())).await;
        world.revive().await;
    }

    /// Outside writers commit creates to the inbox, whether a node lives or
    /// not, and may or may not say so.
    fn leave(&mut self, world: &mut World, oracle: &mut Oracle) {
        for _ in 0..=self.below(4) {
            let args = create(&self.dice, world.clock.now(), &PARTITION_CONFIG);
            let key = args.idempotency_key.clone();
            let id = inbox::create(world.store(), &args).expect("it is well-formed");
            oracle.left(id, &args);
            if key.is_none() {
                self.model.set(id, State::Waiting);
            }
            self.note(format_args!("outside create of {id} under {key:?}"));
            world.count("outside_create");
        }
        if self.below(2) == 0 {
            world.announce();
        }
    }

    /// Many senders signal one waitpoint at once.
    fn storm(&mut self, world: &mut World, oracle: &mut Oracle) {
        let Some(door) = world.door() else { return };
        let signals = self.chooser(&door.engine).storm();
        if !signals.is_empty() {
            world.count("signal_storm");
        }
        for signal in signals {
            self.spawn(door.clone(), vec![signal], oracle);
        }
    }

    fn begin(&mut self, world: &World, oracle: &mut Oracle) {
        if self.under_way.len() >= UNDER_WAY_MAX {
            return;
        }
        let Some(door) = world.door() else { return };
        let calls = self.chooser(&door.engine).choose();
        self.spawn(door, calls, oracle);
    }

    fn spawn(&mut self, door: Door, calls: Vec<Call>, oracle: &mut Oracle) {
        let number = self.commands;
        self.commands += 1;
        let mut repeats = Vec::new();
        for call in &calls {
            repeats.push(oracle.sent(call, door.engine.router().partition_time()));
            self.note(format_args!("{number} {call:?}"));
        }
        let (send, results) = channel();
        let task = tokio::spawn(async move {
            for (call, repeat) in calls.into_iter().zip(repeats) {
                let Some(result) = door.call(call.clone()).await else { return };
                let failed = result.is_err();
                if send.send((call, repeat, result)).is_err() || failed {
                    return;
                }
            }
        });
        self.under_way.push(Caller { number, task, results });
    }

    /// The node has died, and whoever called it in its process with it. In a cluster their doors end them.
    async fn abandon(&mut self, world: &World, oracle: &mut Oracle) {
        self.collect(oracle).await;
        if world.cluster().is_some() {
            return;
        }
        for Caller { number, task, .. } in std::mem::take(&mut self.under_way) {
            task.abort();
            writeln!(self.trace, "{number} -> abandoned").expect("writing to a string");
        }
    }

    /// Takes in the answers that have come.
    async fn collect(&mut self, oracle: &mut Oracle) {
        for caller in std::mem::take(&mut self.under_way) {
            let number = caller.number;
            for (call, repeat, result) in caller.results.try_iter() {
                self.note(format_args!("{number} -> {result:?}"));
                *self.by_operation.entry(call.name()).or_default() += 1;
                if let Err(error) = &result {
                    *self.errors.entry(error.code()).or_default() += 1;
                }
                if let Err(wrong) = oracle.answered(&call, repeat, &result) {
                    self.violations.push(format!("{number} {}: {wrong}", call.name()));
                }
                self.model.learn(&call, &result, BackendTag::Memory);
            }
            if !caller.task.is_finished() {
                self.under_way.push(caller);
            } else if let Err(error) = caller.task.await {
                self.violations.push(format!("{number}: the caller panicked: {error}"));
            }
        }
    }

    /// Without faults, everything that can end must end.
    ///
    /// # Errors
    ///
    /// Returns a description of the work that did not end.
    pub async fn finish(&mut self, world: &mut World, oracle: &mut Oracle) -> Result<(), String> {
        self.model.held.clear();
        for _ in 0..FINISH_ROUNDS {
            world.advance(5000).await;
            world.notice_crashes().await;
            world.revive().await;
            self.collect(oracle).await;
            let Some(door) = world.door() else { continue };
            for call in ending::help(&world.inspector(), &self.model).await {
                self.spawn(door.clone(), vec![call], oracle);
            }
            self.spawn(door.clone(), vec![take_all(&self.dice)], oracle);
            settle().await;
            world.advance(1000).await;
            self.collect(oracle).await;
            for held in std::mem::take(&mut self.model.held) {
                self.spawn(door.clone(), vec![complete(&self.dice, held)], oracle);
            }
            settle().await;
            self.collect(oracle).await;
            let counted = crate::checker::counts::check(&door.engine, &world.inspector(), 0).await.is_ok();
            if counted && self.under_way.is_empty() && ending::is_over(&world.inspector()).await {
                return self.violations.first().map_or(Ok(()), |violation| Err(violation.clone()));
            }
        }
        let waiting: Vec<_> = self.under_way.iter().map(|caller| caller.number).collect();
        let mut left = ending::left(&world.inspector()).await;
        if let Some(engine) = world.engine() {
            left.extend(crate::checker::counts::check(&engine, &world.inspector(), 0).await.err());
        }
        Err(format!("stuck: {left:?}, commands without an answer {waiting:?}"))
    }
}
