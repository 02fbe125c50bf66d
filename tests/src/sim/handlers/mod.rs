//! An act with the SDK's workers and client, which judges [`orders`] with steps, [`schedules`], [`keys`] and
//! [`groups`].
//!
//! Every node runs a worker while the store and the nodes fail. A caller repeats each call until it is answered.
//! Then the faults end, and all work must come to rest. One seed in two keeps ended executions for only a second.

pub(super) mod actors;
mod groups;
mod keys;
mod ledger;
mod orders;
mod resubmits;
mod schedules;

use super::world::{PARTITIONS, World, settle};
use super::{Outcome, kept};
use crate::checker::{self, Assumptions};
use futures::future::BoxFuture;
use leasehold_actors::EngineHandle;
use leasehold_contract::{EngineError, EngineResult, Retention, SetRetention};
use leasehold_core::record::Execution;
use leasehold_generators::Dice;
use leasehold_sdk::{Worker, WorkerBuilder};
use ledger::Ledger;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// The cases that a long run must meet, or its judges had nothing to judge.
pub const HANDLER_CASES: &[&str] = &[
    "child_undone",
    "group_cancelled",
    "handler_runs_after_cancel",
    "hook_runs",
    "key_is_full",
    "order_completes",
    "order_undone",
    "payload_replaced",
    "time_skipped",
];

const STEP_MS: u64 = 200;
const STORM_STEPS: u64 = 120;

/// The steps in which all work must end.
const ENDING_STEPS: u64 = 600;

/// The time in which retention must have ended a removal that it has begun.
const REMOVAL_SECONDS: u64 = 150;

const CALM: &str = "nothing goes wrong here";

/// A call that is safe to repeat.
type Call = Arc<dyn Fn(EngineHandle) -> BoxFuture<'static, EngineResult<()>> + Send + Sync>;

fn call<F>(send: impl Fn(EngineHandle) -> F + Send + Sync + 'static) -> Call
where
    F: Future<Output = EngineResult<()>> + Send + 'static,
{
    Arc::new(move |engine| Box::pin(send(engine)))
}

/// Takes the refusal by an execution that has ended, or is gone, for an answer. Returns true for a success.
fn unless_ended<T>(answer: EngineResult<T>) -> EngineResult<bool> {
    match answer {
        Ok(_) => Ok(true),
        Err(error) if ["execution_not_active", "execution_not_found"].contains(&error.code()) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Sends its calls one after another.
struct Caller {
    calls: VecDeque<Call>,
    /// The present try. It gives `None` if its node ends.
    sending: Option<JoinHandle<Option<Result<(), EngineError>>>>,
}

struct Act {
    seed: u64,
    world: World,
    ledger: Arc<Ledger>,
    callers: Vec<Caller>,
    workers: Vec<(EngineHandle, JoinHandle<EngineResult<Worker>>)>,
    /// Each adds handlers to a worker.
    handlers: &'static [fn(WorkerBuilder) -> WorkerBuilder],
}

impl Act {
    /// Starts a worker on each node that has none. Every second one has a fixed prefetch, and the others earn theirs.
    fn staff(&mut self) {
        let engines = self.world.cluster().map_or_else(|| Vec::from_iter(self.world.engine()), |all| all.engines());
        for engine in engines {
            if self.workers.iter().all(|(staffed, _)| !Arc::ptr_eq(staffed.env(), engine.env())) {
                self.drop_calls();
                let worker = WorkerBuilder::embedded(engine.clone());
                let is_even = (self.seed as usize / 2 + self.workers.len()).is_multiple_of(2);
                let worker = if is_even { worker.slots(4) } else { worker.slots(2).prefetch(4) };
                let worker = worker.lease_ttl(Duration::from_secs(4));
                let worker =
                    self.handlers.iter().fold(worker.data(self.ledger.clone()), |worker, handle| handle(worker));
                self.workers.push((engine, tokio::spawn(worker.start())));
            }
        }
    }

    /// Ends the calls to a lone node that has died.
    fn drop_calls(&mut self) {
        if self.world.cluster().is_none() {
            self.callers.iter_mut().filter_map(|caller| caller.sending.take()).for_each(|task| task.abort());
        }
    }

    async fn step(&mut self) {
        if self.world.engine().is_none() {
            self.drop_calls();
            self.world.advance(self.world.outage_ms().min(15_000)).await;
            self.world.revive().await;
        }
        self.staff();
        for Caller { calls, sending } in &mut self.callers {
            if let Some(ended) = sending.take_if(|task| task.is_finished())
                && let Some(Ok(())) = ended.await.expect("a caller does not panic")
            {
                calls.pop_front();
            }
            if let (None, Some(call), Some(door)) = (&sending, calls.front().cloned(), self.world.door()) {
                *sending = Some(tokio::spawn(async move { door.stand(call(door.engine.clone())).await }));
            }
        }
        settle().await;
        self.world.advance(STEP_MS).await;
    }

    /// Waits until all calls are answered, and nothing is open or unwinds.
    async fn rest(&mut self) -> bool {
        let is_busy = |found: &Arc<Execution>| !found.is_settled().expect(CALM);
        let mut busy = Vec::new();
        for step in 1..=ENDING_STEPS {
            self.step().await;
            if step % 10 == 0 && self.callers.iter().all(|caller| caller.calls.is_empty()) {
                busy = kept::executions(&self.ledger.store, PARTITIONS).await.into_values().filter(is_busy).collect();
                if busy.is_empty() {
                    return true;
                }
            }
        }
        let calls: Vec<_> = self.callers.iter().map(|caller| caller.calls.len()).collect();
        let busy: Vec<_> = busy.iter().map(|one| (one.id, &one.spec.kind, one.vector(), one.journal())).collect();
        self.ledger.violate("All work comes to rest", &format!("{calls:?} calls are open, and {busy:?}"));
        false
    }
}

/// Plays the act in a world that has no executions, and adds its violations and cases to the outcome.
pub(super) async fn play(mut world: World, outcome: &mut Outcome) {
    world.calm().await;
    let (seed, engine) = (outcome.seed, world.engine().expect(CALM));
    let (dice, ledger) = (Dice::new(seed ^ 0x57e9), Arc::new(Ledger::new(seed, &world)));
    let retention = dice.one_in(2).then(|| SetRetention { max_age_ms: Some(1000), ..SetRetention::default() });
    let first = world
        .answer(async move {
            if let Some(retention) = retention {
                engine.set_retention(retention).await.expect(CALM);
            }
            keys::prepare(&engine).await;
            schedules::prepare(&engine).await
        })
        .await;
    let calls = orders::calls(&dice, &ledger).into_iter().chain(keys::calls(&dice, &ledger));
    let calls = calls.chain([schedules::calls(&ledger, first), groups::calls(&dice, &ledger)]);
    let callers = calls.map(|calls| Caller { calls: calls.into(), sending: None }).collect();
    world.disturb_slowly(seed, 0.1);
    let mut act = Act {
        seed,
        world,
        ledger,
        callers,
        workers: Vec::new(),
        handlers: &[orders::handle, schedules::handle, keys::handle, groups::handle, resubmits::handle],
    };
    for _ in 0..STORM_STEPS {
        act.step().await;
    }
    act.world.calm().await;
    let mut is_at_rest = act.rest().await;
    act.callers.push(Caller { calls: resubmits::calls().into(), sending: None });
    // The timer of a hook may also still be due at the first rest.
    is_at_rest = is_at_rest && act.rest().await;
    let Act { mut world, ledger, .. } = act;
    if is_at_rest {
        orders::judge(&ledger);
        groups::judge(&ledger);
        schedules::judge(&mut world, &ledger, first).await;
        keys::judge(&mut world, &ledger).await;
    }
    close(world, &ledger, outcome).await;
}

/// Checks the store at rest, and adds all findings to the outcome.
async fn close(mut world: World, ledger: &Ledger, outcome: &mut Outcome) {
    ledger.report(outcome);
    let assumptions = Assumptions { clock_stepped_back: world.audit().has_stepped_back(), ..Assumptions::default() };
    let mut report = checker::check_store_assuming(&ledger.store, PARTITIONS, assumptions).await;
    // Only a removal that is half done may still end. Retention must not erase any other violation meanwhile.
    for _ in 0..REMOVAL_SECONDS {
        if report.violations.is_empty() || report.violations.len() > report.half_removed {
            break;
        }
        world.advance(1000).await;
        report = checker::check_store_assuming(&ledger.store, PARTITIONS, assumptions).await;
    }
    outcome.violations.extend(report.violations.iter().map(ToString::to_string));
    outcome.violations.extend(checker::limits::check(&ledger.store, world.partitions()).await);
    outcome.violations.extend(world.found());
    outcome.absorb(&world);
    world.end().await;
}
