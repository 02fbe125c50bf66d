//! An act with live actors, under crashes, freezes, moves, and store outages that lose no commit.
//!
//! Every node sends numbered calls to a few keys, and subscribes to them. The actors and their callers write a
//! [`history`], which is judged at the end. Two of the keys keep a [`book`] in stored state, and show its last entry in
//! every way that an actor has: in replies, errors and items, and in messages to a [`witness`].

mod actor;
mod book;
mod callers;
mod history;
mod judge;
mod nodes;
mod witness;

use super::{Outcome, run_acts};
use actor::{KEYS, STORED_KEYS, WATCHED, Work};
use book::Style;
use callers::Caller;
use history::{Event, History};
use leasehold_actors::write::partition::PartitionMsg;
use leasehold_generators::Dice;
use leasehold_memory::MemoryStore;
use nodes::{FAILING_COMMITS, LEASE, Nodes, SLOW_COMMITS, pass};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The cases that a long run must meet, or its judge had nothing to judge.
pub const LIVE_CASES: &[&str] = &[
    "crash",
    "freeze",
    "gap",
    "join",
    "leave",
    "memory_survived",
    "moved",
    "outage",
    "reload",
    "store_restart",
    "commit_late",
    "commit_lost",
    "commit_shared",
    "edit_stored",
    "letter_received",
    "operator_stop",
    "rolled_back",
    "shown_by_call",
    "shown_by_error",
    "shown_by_flush",
    "shown_by_item",
    "shown_by_later",
    "shown_by_reply",
    "shown_by_tell",
    "steady_restart",
    "update_lost",
];

const FAULTS: u64 = 6;

/// The time in which a cluster recovers from any fault, and all calls end.
const RECOVERY: Duration = Duration::from_secs(45);

/// The time in which the first nodes divide the keys.
const BALANCING: Duration = Duration::from_secs(5);

/// The events that a seed has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Weather {
    /// Only graceful events, so that nothing may be lost.
    Gentle,
    /// Only restarts of the store, so that no actor may stop.
    Steady,
    Rough,
}

/// Runs the act of live actors.
///
/// # Panics
///
/// Panics if the runtime cannot be built.
pub fn run_live(seed: u64, is_clustered: bool) -> Outcome {
    run_acts(seed, async |outcome| Box::pin(play(outcome, is_clustered)).await)
}

struct Act {
    dice: Dice,
    nodes: Nodes,
    history: Arc<History>,
    /// Ends the calls. The subscribers keep reading.
    calm: CancellationToken,
}

async fn play(outcome: &mut Outcome, is_clustered: bool) {
    let dice = Dice::new(outcome.seed ^ 0x11fe);
    let weather = dice.pick(&[Weather::Gentle, Weather::Gentle, Weather::Steady, Weather::Rough, Weather::Rough]);
    let rates = if weather != Weather::Steady && dice.one_in(2) { FAILING_COMMITS } else { SLOW_COMMITS };
    let store = MemoryStore::new();
    let history = Arc::new(History::new(store.clone()));
    let nodes = Nodes::new(outcome.seed, is_clustered, store, rates);
    let mut act = Act { dice, nodes, history, calm: CancellationToken::new() };
    for _ in 0..if is_clustered { 3 } else { 1 } {
        act.join().await;
    }

    if weather == Weather::Steady {
        pass(BALANCING).await;
        act.history.note(Event::Steady);
    }

    for _ in 0..FAULTS {
        pass(Duration::from_millis(act.dice.below(5000))).await;
        let fault = if weather == Weather::Steady {
            act.restart_store().await;
            "steady_restart"
        } else {
            act.disturb(weather).await
        };
        *outcome.faults.entry(fault).or_default() += 1;
    }
    act.calm.cancel();
    for (fault, count) in act.nodes.calm_store() {
        *outcome.faults.entry(fault).or_default() += count;
    }
    pass(RECOVERY).await;

    // One last call to each key must reach every subscriber that is left.
    act.history.note(Event::Calm { nodes: act.nodes.alive() });
    for key in KEYS {
        let work = Work { sender: usize::MAX, number: 0, millis: 0 };
        act.caller(act.nodes.alive()[0], key).call(work, Style::Writes, true).await;
    }
    pass(Duration::from_secs(2)).await;

    act.history.judge(outcome, is_clustered);
    act.nodes.stop_all().await;
}

impl Act {
    /// Starts a node with the actor, a caller for each key, and a subscriber for each key.
    async fn join(&mut self) {
        let node = self.nodes.start().await;
        actor::register(self.nodes.engine(node), node, self.history.clone());
        witness::register(self.nodes.engine(node), self.history.clone());
        for (index, key) in KEYS.into_iter().enumerate() {
            let calls = self.caller(node, key).send(node * KEYS.len() + index, self.dice.number(), self.calm.clone());
            self.nodes.spawn(node, calls);
            if WATCHED.contains(&key) {
                self.nodes.spawn(node, self.caller(node, key).listen(node));
            }
        }
        self.nodes.spawn(node, self.caller(node, STORED_KEYS[0]).read_along());
    }

    fn caller(&self, node: usize, key: &'static str) -> Caller {
        Caller::new(&self.nodes.client(node), self.history.clone(), key)
    }

    async fn restart_store(&self) {
        self.history.note(Event::Trouble { until: LEASE * 6 });
        self.nodes.restart_store(&self.dice).await;
    }

    /// Causes one event, and returns its name.
    async fn disturb(&mut self, weather: Weather) -> &'static str {
        let alive = self.nodes.alive();
        let node = self.dice.pick(&alive);
        let can_lose_one = alive.len() > 1;
        match self.dice.below(if weather == Weather::Gentle { 5 } else { 11 }) {
            0 if self.nodes.is_clustered() && alive.len() < 4 => {
                self.join().await;
                "join"
            }
            1 | 2 if can_lose_one => {
                let report = self.nodes.leave(node).await;
                self.history.note(Event::Left { lost: report.dropped_messages + report.failed_stop_hooks });
                "leave"
            }
            4 => {
                let caller = self.caller(node, self.dice.pick(&STORED_KEYS));
                let engine = self.nodes.engine(node).clone();
                if self.dice.one_in(2) {
                    self.nodes.spawn(node, caller.edit(engine));
                    return "operator_edit";
                }
                self.nodes.spawn(node, caller.stop(engine));
                "operator_stop"
            }
            9 | 10 if can_lose_one => {
                self.history.note(Event::Trouble { until: LEASE * 3 });
                self.nodes.crash(node).await;
                "crash"
            }
            5 | 6 => {
                let length = Duration::from_millis(self.dice.below(3 * LEASE.as_millis() as u64));
                let is_outage = self.dice.one_in(2);
                let frozen = if is_outage { alive } else { vec![node] };
                self.history.note(Event::Trouble { until: length + LEASE * 3 });
                self.nodes.freeze(&frozen, !is_outage, length).await;
                if is_outage { "outage" } else { "freeze" }
            }
            7 => {
                self.restart_store().await;
                "store_restart"
            }
            8 if can_lose_one => {
                self.history.note(Event::Trouble { until: LEASE });
                self.nodes.sever(node, self.dice.pick(&alive));
                "sever"
            }
            _ => {
                let served = self.nodes.engine(node).router().routes().served();
                let message = if self.dice.one_in(2) { PartitionMsg::Reload } else { PartitionMsg::Panic };
                // A partition that has just stopped needs no reload.
                drop(self.dice.any(&served).map(|partition| partition.send(message)));
                "reload"
            }
        }
    }
}
