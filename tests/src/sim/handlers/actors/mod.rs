//! An act in which durable [`wallets`] pay each other, while [`callers`] cancel, replay, edit and watch.
//!
//! The [`history`] judges every commit that the store has applied, so neither a crash nor retention hides one.
//! One seed in two keeps ended executions for only a second. One in three asks in a fixed order of keys.

mod callers;
mod history;
mod wallets;

use super::ledger::Ledger;
use super::{Act, CALM, Caller, ENDING_STEPS};
use crate::sim::Outcome;
use crate::sim::world::{PARTITIONS, World};
use history::History;
use leasehold_contract::{Retention, SetRetention};
use leasehold_generators::Dice;
use leasehold_memory::MemoryStore;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

/// The cases that a long run must meet, or its judges had nothing to judge.
pub const ACTOR_CASES: &[&str] = &[
    "ask_undone",
    "deadlock",
    "follower",
    "message_cancelled",
    "message_removed",
    "message_replayed",
    "message_yielded",
    "poison",
    "reminder_fired",
    "reminder_replaced",
    "state_edited",
    "tell_landed",
];

const STORM_STEPS: u64 = 35;

/// The ledger with the history of the store.
struct Bank {
    ledger: Arc<Ledger>,
    store: MemoryStore,
    history: Mutex<History>,
}

impl Bank {
    /// Judges the commits since the last call, and returns the history up to now.
    fn history(&self) -> MutexGuard<'_, History> {
        let mut history = self.history.lock();
        for part in self.store.take_commits() {
            history.apply(&part.changes);
        }
        history
    }
}

fn step_clock(world: &mut World, by_ms: i64) {
    world.step_wall(by_ms);
    if by_ms < 0 {
        world.audit().step_back();
    } else {
        world.audit().step_apart(by_ms);
    }
    world.count("clock_step");
}

/// Causes one of the faults that the store and the weather of a cluster do not.
async fn disturb(world: &mut World, dice: &Dice) {
    match dice.below(60) {
        0 | 1 => world.panic_partition(dice.below(PARTITIONS.into()) as u16).await,
        2 => {
            world.count("node_kill");
            world.kill().await;
            world.cluster().iter().for_each(|cluster| cluster.revive());
        }
        // A step back stretches the lease of a dead node, and with it the time until a cluster serves again.
        3 if world.cluster().is_some() => step_clock(world, 3000),
        3 => step_clock(world, dice.pick(&[-3000, 3000])),
        _ => {}
    }
}

/// Plays the act in a world that has no executions, and adds its violations and cases to the outcome.
pub(in crate::sim) async fn play(mut world: World, outcome: &mut Outcome) {
    world.calm().await;
    let (seed, engine, store) = (outcome.seed, world.engine().expect(CALM), world.store().clone());
    let (dice, ledger) = (Dice::new(seed ^ 0xac70), Arc::new(Ledger::new(seed, &world)));
    let removes = dice.one_in(2);
    if removes {
        let retention = SetRetention { max_age_ms: Some(1000), ..SetRetention::default() };
        world.answer(async move { engine.set_retention(retention).await.expect(CALM) }).await;
    }
    store.keep_commits();
    let asks_in_order = dice.one_in(3);
    let history = Mutex::new(History::new(ledger.clone(), asks_in_order));
    let bank = Arc::new(Bank { ledger: ledger.clone(), store, history });
    let clients = callers::clients(&dice, &bank, asks_in_order);
    let count = clients.len();
    let calls = clients.into_iter().chain(callers::standing(&bank).map(|call| vec![call]));
    let callers = calls.map(|calls| Caller { calls: calls.into(), sending: None }).collect();
    world.disturb_slowly(seed, 0.1);
    let mut act =
        Act { seed, world, ledger: ledger.clone(), callers, workers: Vec::new(), handlers: &[wallets::handle] };
    for _ in 0..STORM_STEPS {
        disturb(&mut act.world, &dice).await;
        act.step().await;
    }
    act.world.calm().await;
    let unrest = |act: &Act| {
        let open: usize = act.callers[..count].iter().map(|caller| caller.calls.len()).sum();
        bank.history().unrest().or((open > 0).then(|| format!("{open} calls are open")))
    };
    for _ in 0..ENDING_STEPS {
        if unrest(&act).is_none() {
            break;
        }
        act.step().await;
    }
    match unrest(&act) {
        Some(found) => ledger.violate(history::REST, &found),
        None => bank.history().judge_at_rest(),
    }
    outcome.trace += &bank.history().trace;
    outcome.executions = bank.history().created();
    if removes {
        // A sweep returns only after a while to an execution that it has found busy.
        step_clock(&mut act.world, 120_000);
    }
    super::close(act.world, &ledger, outcome).await;
}
