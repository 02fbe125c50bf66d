//! Playing a program on one store.

use super::answer::describe;
use super::contents;
use super::kept;
use super::program::{Program, Setup, Step};
use super::room;
use super::transcript::Transcript;
use crate::checker::Assumptions;
use crate::harness::{self, Harness, Options, Target};
use futures::FutureExt as _;
use leasehold_contract::{CancelBulk, DescribeBulk, EngineResult, Maintenance, SetRetention, TrimRetention};
use leasehold_core::handle::BackendTag;
use leasehold_generators::{Call, Chooser, Dice, Model, Reply};
use std::panic::AssertUnwindSafe;
use std::time::Duration;
use tokio::task::JoinHandle;

/// Grace period for an engine's shutdown, on the engine's clock.
const GRACE: Duration = Duration::from_secs(1);

/// Commands that are given while the engine takes nothing new.
const WHILE_DRAINING: usize = 3;

/// The time within which the timers of a step's journals and schedules have fired.
const TIMERS_MS: u64 = 20;

/// The most times that a sought operation is sent, and the most draws for each.
const SEEK_TRIES: usize = 8;
const SEEK_DRAWS: usize = 20_000;

/// Plays a program; `change` may alter the options it is played with.
pub async fn play(program: &Program, target: Target, change: impl FnOnce(&mut Options)) -> Transcript {
    let mut options = program.setup.options();
    change(&mut options);
    let mut transcript = Transcript::default();
    // A store that breaks a rule makes the harness panic. That is the result
    // of this program and must not be the end of all others.
    let played = AssertUnwindSafe(play_into(program, target, options, &mut transcript)).catch_unwind().await;
    if let Err(panic) = played {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        transcript.broken = Some(text.unwrap_or_else(|| "a panic without words".to_owned()));
    }
    transcript
}

async fn play_into(program: &Program, target: Target, options: Options, transcript: &mut Transcript) {
    let mut harness = harness::start(target, options).await;
    let clock_stepped_back = program.steps.iter().any(|step| matches!(step, Step::StepWall(..0)));
    // Failures may be reported with a retry policy of their own.
    harness.assumptions = Assumptions { stored_retry_policy_binds: false, clock_stepped_back };
    room::register(&harness);
    harness.settle().await;
    transcript.offered = harness.handle.capabilities().supports.into_keys().collect();
    let tag = harness.backend.tag();
    let mut player = Player {
        harness,
        tag,
        setup: program.setup,
        model: Model::default(),
        waiting: Vec::new(),
        transcript,
        step: 0,
    };
    for (number, step) in program.steps.iter().enumerate() {
        player.step = number;
        player.take(*step).await;
        player.collect().await;
    }
    player.hang_up().await;
    player.harness.settle().await;
    if let Err(difference) = crate::checker::counts::check(&player.harness.handle, &*player.harness.backend, 1000).await
    {
        panic!("{difference}");
    }
    // What an engine keeps to itself is stored when it ends.
    player.harness.restart().await;
    player.harness.settle().await;
    for line in contents::describe(player.harness.backend.as_ref(), program.setup.partitions).await {
        player.transcript.note(None, &line);
    }
    for line in kept::describe(player.harness.backend.as_ref(), program.setup.partitions).await {
        player.transcript.note(None, &line);
    }
    // Every store must give up the same executions, and the checker must find no remains.
    player.harness.advance(1000);
    player.harness.settle().await;
    let rule = SetRetention { max_count: Some(1 + program.seed % 4), ..SetRetention::default() };
    player.run(rule.into()).await;
    player.run(TrimRetention::default().into()).await;
    let left = crate::sim::kept::executions(player.harness.backend.as_ref(), program.setup.partitions).await;
    player.transcript.note(None, &format!("retention leaves {:?}", left.keys()));
    player.harness.finish().await;
}

struct Waiting {
    number: usize,
    call: Call,
    answer: JoinHandle<EngineResult<Reply>>,
}

struct Player<'a> {
    harness: Harness,
    tag: BackendTag,
    setup: Setup,
    model: Model,
    /// Calls without an answer yet, oldest first.
    waiting: Vec<Waiting>,
    transcript: &'a mut Transcript,
    step: usize,
}

impl Player<'_> {
    async fn take(&mut self, step: Step) {
        if !matches!(step, Step::Commands(_) | Step::Together(_)) {
            self.note(&format!("{step:?}"));
        }
        match step {
            // Each call comes to rest.
            Step::Commands(seed) => return self.commands(seed).await,
            Step::Seek(name, seed) => return self.seek(name, &Dice::new(seed)).await,
            Step::Together(seed) => {
                let calls = self.chooser(&Dice::new(seed)).creates_together();
                for call in calls {
                    self.begin(call);
                }
            }
            Step::Pass(ms) => return self.harness.pass(ms).await,
            Step::Leap(ms) => self.harness.advance(ms),
            Step::StepWall(ms) => self.harness.clock.step_wall(ms),
            Step::Restart => {
                self.hang_up().await;
                self.harness.restart().await;
            }
            Step::Drain(seed) => {
                self.hang_up().await;
                self.run(Call::ShutdownPrepare(GRACE)).await;
                for number in 0..WHILE_DRAINING as u64 {
                    self.commands(seed.wrapping_add(number)).await;
                }
                self.hang_up().await;
                self.harness.restart().await;
            }
            Step::Kill(ms) => {
                self.hang_up().await;
                self.harness.kill_for(ms).await;
            }
        }
        if matches!(step, Step::Restart | Step::Drain(_) | Step::Kill(_)) {
            room::register(&self.harness);
        }
        self.harness.settle().await;
    }

    async fn commands(&mut self, seed: u64) {
        let calls = self.chooser(&Dice::new(seed)).choose();
        let sets_timer = calls.iter().any(|call| matches!(call, Call::WriteSteps(_) | Call::PutSchedule(_)));
        for mut call in calls {
            if self.setup.small && self.setup.automatic {
                drop_deadlines(&mut call);
            }
            let job = if let Call::StartBulk(args) = &call { args.bulk_id } else { None };
            self.run(call).await;
            // A drawn id rarely names a job.
            if let Some(job) = job {
                self.run(DescribeBulk::new(job).into()).await;
                self.run(CancelBulk::new(job).into()).await;
            }
        }
        if sets_timer {
            self.harness.pass(TIMERS_MS).await;
        }
    }

    /// Runs drawn commands that include an operation, until it has succeeded.
    async fn seek(&mut self, name: &str, dice: &Dice) {
        for _ in 0..SEEK_TRIES {
            if self.transcript.granted.contains_key(name) {
                return;
            }
            // A draw changes the model, also if its calls are not sent.
            let (mut model, profile, now) = (self.model.clone(), self.setup.profile(), self.harness.now());
            let has_it = |seed: &u64| {
                let calls = Chooser { dice: &Dice::new(*seed), model: &mut model, profile, now }.choose();
                calls.iter().any(|call| call.name() == name)
            };
            let Some(seed) = std::iter::repeat_with(|| dice.number()).take(SEEK_DRAWS).find(has_it) else { return };
            self.commands(seed).await;
        }
    }

    fn chooser<'a>(&'a mut self, dice: &'a Dice) -> Chooser<'a> {
        Chooser { dice, model: &mut self.model, profile: self.setup.profile(), now: self.harness.now() }
    }

    fn note(&mut self, text: &str) {
        self.transcript.note(Some(self.step), text);
    }

    /// Runs a call until nothing moves any more without time passing.
    async fn run(&mut self, call: Call) {
        let races = takes_what_comes(&call) && self.setup.partitions > 1;
        self.begin(call);
        self.harness.settle().await;
        self.collect().await;
        if races {
            self.hang_up_races().await;
        }
    }

    fn begin(&mut self, call: Call) {
        let (number, name) = (self.transcript.lines.len(), call.name());
        // How often an engine draws is no promise: one over a store with an
        // inbox decides twice on what does not exist.
        self.harness.reseed(self.setup.seed.wrapping_add(number as u64));
        self.note(&format!("{call:?}"));
        *self.transcript.calls.entry(name).or_default() += 1;
        let (engine, sent) = (self.harness.handle.clone(), call.clone());
        let answer = tokio::spawn(async move { sent.run(&engine).await });
        self.waiting.push(Waiting { number, call, answer });
    }

    /// Takes in the answers that have come.
    async fn collect(&mut self) {
        for waiting in std::mem::take(&mut self.waiting) {
            if !waiting.answer.is_finished() {
                self.waiting.push(waiting);
                continue;
            }
            let Waiting { number, call, answer } = waiting;
            let (name, result) = (call.name(), answer.await.expect("a call does not panic"));
            self.note(&format!("{number} {name} -> {}", describe(&result, self.tag)));
            match &result {
                Err(error) => *self.transcript.errors.entry(error.code()).or_default() += 1,
                Ok(_) => *self.transcript.granted.entry(name).or_default() += 1,
            }
            self.model.learn(&call, &result, self.tag);
        }
    }

    /// Callers give up.
    async fn hang_up(&mut self) {
        if self.waiting.is_empty() {
            return;
        }
        for Waiting { number, call, answer } in std::mem::take(&mut self.waiting) {
            answer.abort();
            self.note(&format!("{number} {} hangs up", call.name()));
        }
        self.harness.settle().await;
    }

    /// Those that wait for whatever work comes give up.
    async fn hang_up_races(&mut self) {
        let races = |waiting: &Waiting| takes_what_comes(&waiting.call);
        let (racing, others): (Vec<_>, Vec<_>) = std::mem::take(&mut self.waiting).into_iter().partition(races);
        self.waiting = racing;
        self.hang_up().await;
        self.waiting = others;
    }
}

/// Removes the deadlines of a flow's members. One that is due races with a skip that takes several commits to reach it.
fn drop_deadlines(call: &mut Call) {
    let Call::SubmitFlow(flow) = call else { return };
    for node in &mut flow.0.nodes {
        node.execution.policy_json.take_if(|policy| String::from_utf8_lossy(policy).contains("execution_deadline_ms"));
    }
}

/// Returns true if the call takes the first available work. Work in several partitions races for such a call.
const fn takes_what_comes(call: &Call) -> bool {
    matches!(call, Call::Claim(..) | Call::PollTasks(_))
}
