//! An act with live actors, under crashes, freezes, moves, and store outages that lose no commit.
//!
//! Every node sends numbered calls to a few keys, and subscribes to them. The actors and their callers write a
//! [`history`], which is judged at the end. Half of the seeds have only graceful events, so that nothing may be lost.

mod actor;
mod history;
mod nodes;

use super::{Outcome, run_acts};
use actor::{ADD, COUNTED, Counter, KEYS, PANIC, SINGLETON, STOP, UNWATCHED, Work};
use history::{Answer, Event, History};
use leasehold_actors::write::partition::PartitionMsg;
use leasehold_generators::Dice;
use leasehold_sdk::Client;
use leasehold_sdk::live::{LiveActor, LiveError};
use nodes::{LEASE, Nodes, pass};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The cases that a long run must meet, or its judge had nothing to judge.
pub const LIVE_CASES: &[&str] =
    &["crash", "freeze", "gap", "join", "leave", "memory_survived", "moved", "outage", "reload", "store_restart"];

const FAULTS: u64 = 6;

/// The time in which a cluster recovers from any fault, and all calls end.
const RECOVERY: Duration = Duration::from_secs(45);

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
    let is_gentle = dice.one_in(2);
    let nodes = Nodes::new(outcome.seed, is_clustered);
    let mut act = Act { dice, nodes, history: Arc::new(History::new()), calm: CancellationToken::new() };
    for _ in 0..if is_clustered { 3 } else { 1 } {
        act.join().await;
    }

    for _ in 0..FAULTS {
        pass(Duration::from_millis(act.dice.below(5000))).await;
        let fault = act.disturb(is_gentle).await;
        *outcome.faults.entry(fault).or_default() += 1;
    }
    act.calm.cancel();
    pass(RECOVERY).await;

    // One last call to each key must reach every subscriber that is left.
    act.history.note(Event::Calm { nodes: act.nodes.alive() });
    let client = act.nodes.client(act.nodes.alive()[0]);
    for key in KEYS {
        call(&client, &act.history, key, Work { sender: usize::MAX, number: 0, millis: 0 }, true).await;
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
        for (index, key) in KEYS.into_iter().enumerate() {
            let (client, history) = (self.nodes.client(node), self.history.clone());
            let calls = send(
                client.clone(),
                history.clone(),
                key,
                node * KEYS.len() + index,
                self.dice.number(),
                self.calm.clone(),
            );
            self.nodes.spawn(node, calls);
            // The last key has no subscriber, so that it can become idle.
            if key != SINGLETON && key != UNWATCHED {
                self.nodes.spawn(node, listen(client, history, key, node));
            }
        }
    }

    /// Causes one event, and returns its name.
    async fn disturb(&mut self, is_gentle: bool) -> &'static str {
        let alive = self.nodes.alive();
        let node = self.dice.pick(&alive);
        let can_lose_one = alive.len() > 1;
        match self.dice.below(if is_gentle { 4 } else { 9 }) {
            0 if self.nodes.is_clustered() && alive.len() < 4 => {
                self.join().await;
                "join"
            }
            1 | 2 if can_lose_one => {
                let report = self.nodes.leave(node).await;
                self.history.note(Event::Left { lost: report.dropped_messages + report.failed_stop_hooks });
                "leave"
            }
            4 if can_lose_one => {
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
                self.history.note(Event::Trouble { until: LEASE * 4 });
                self.nodes.restart_store(&alive).await;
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

/// Sends calls one after another, and sometimes makes the actor stop or panic.
async fn send(
    client: Client,
    history: Arc<History>,
    key: &'static str,
    sender: usize,
    seed: u64,
    calm: CancellationToken,
) {
    let dice = std::sync::Mutex::new(Dice::new(seed));
    let below = |count| dice.lock().expect("dice do not panic").below(count);
    for number in 0.. {
        // Some pauses are longer than the idle time.
        let pause = if below(10) == 0 { 6000 } else { 900 };
        if calm.run_until_cancelled(pass(Duration::from_millis(below(pause)))).await.is_none() {
            return;
        }

        let counter = client.live(Counter::at(key));
        match below(40) {
            // These may be lost. The history shows what they have caused.
            0 => drop(counter.tell(STOP, ()).await),
            1 => drop(counter.tell(PANIC, ()).await),
            _ => {
                call(&client, &history, key, Work { sender, number, millis: below(3) * below(200) }, below(3) == 0)
                    .await;
            }
        }
    }
}

async fn call(client: &Client, history: &History, key: &'static str, work: Work, is_ask: bool) {
    let counter = client.live(Counter::at(key));
    let result = if is_ask { counter.ask(ADD, work).await.map(drop) } else { counter.tell(ADD, work).await };
    let answer = match result {
        Ok(()) if is_ask => Answer::Replied,
        Ok(()) => Answer::Accepted,
        Err(LiveError::NotRun(_)) => Answer::NotRun,
        Err(_) => Answer::Unknown,
    };
    history.note(Event::Answered { key, call: (work.sender, work.number), answer });
}

async fn listen(client: Client, history: Arc<History>, key: &'static str, node: usize) {
    let mut subscriber = loop {
        match client.live(Counter::at(key)).subscribe(COUNTED).await {
            Ok(subscriber) => break subscriber,
            Err(_) => pass(Duration::from_secs(1)).await,
        }
    };
    while let Some(item) = subscriber.next().await {
        history.note(Event::Heard { key, node, item: item.ok() });
    }
}
