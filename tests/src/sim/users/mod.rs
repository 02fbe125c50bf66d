//! An act that is judged as users would judge it: only by the calls that they sent and the answers that they got.
//!
//! First [`workers`] and an [`operator`] work on small flows while the store and the nodes fail. The members have
//! limits, holds and dates, and are replayed or changed in bulk. The [`account`] judges each task that arrives.
//! Then the faults end, all orders are lifted, and all work must end. Last, [`order`] judges the priorities.

mod account;
mod operator;
mod order;
mod workers;

use super::world::{PARTITIONS, World, settle};
use super::{Outcome, kept};
use crate::checker;
use account::Account;
use leasehold_generators::Dice;
use operator::Operator;
use std::sync::Arc;
use tokio::task::JoinHandle;
use workers::Round;

/// The cases that a long run must meet, or its judges had nothing to judge.
pub const USER_CASES: &[&str] = &[
    "budget_closed",
    "bulk_job",
    "date_survives_replay",
    "hold_survives_replay",
    "poll_has_several_tasks",
    "poll_hung_up",
    "repeat_finds_tasks",
    "work_behind_closed_budget",
];

const WORKERS: usize = 4;
const STEP_MS: u64 = 200;
const STORM_STEPS: u64 = 120;

/// The steps in which all work must end. They outlast every date and lease.
const ENDING_STEPS: u64 = 400;

struct Act {
    world: World,
    dice: Dice,
    account: Arc<Account>,
    /// The present round of each worker, and last the present call of the operator.
    running: [Option<JoinHandle<Option<()>>>; WORKERS + 1],
}

impl Act {
    /// Gives work to the callers that have none, and lets time pass.
    async fn step(&mut self, operator: Option<&mut Operator>) {
        if self.world.engine().is_none() {
            // The callers of a lone node die with it.
            if self.world.cluster().is_none() {
                self.hang_up();
            }
            self.world.advance(self.world.outage_ms().min(15_000)).await;
            self.world.revive().await;
        }
        for running in &mut self.running {
            if let Some(ended) = running.take_if(|task| task.is_finished()) {
                ended.await.expect("a caller does not panic");
            }
        }
        let [workers @ .., call] = &mut self.running;
        for (number, running) in workers.iter_mut().enumerate().filter(|(_, running)| running.is_none()) {
            let round = Round::draw(&self.dice, &self.world, number, operator.is_some());
            *running = round.map(|round| tokio::spawn(round.run(self.account.clone())));
        }
        if let (None, Some(operator), Some(door)) = (&call, operator, self.world.door()) {
            *call = Some(tokio::spawn(operator.draw(&self.dice, &door).run(door, self.account.clone())));
        }
        settle().await;
        self.world.advance(STEP_MS).await;
    }

    fn hang_up(&mut self) {
        self.running.iter_mut().filter_map(Option::take).for_each(|task| task.abort());
    }

    /// Lifts all orders, and waits for the end of all work. An order of the storm may still arrive meanwhile.
    async fn finish(&mut self) {
        let store = self.world.inspector();
        let mut open = Vec::new();
        for step in 0..ENDING_STEPS {
            if step % 10 == 0 && self.running[WORKERS].is_none() {
                let executions = kept::executions(&store, PARTITIONS).await;
                open = executions.into_values().filter(|found| !found.vector().is_terminal()).collect();
                if open.is_empty() {
                    return;
                }
                let lift = operator::Order::Lift(open.iter().map(|execution| execution.id).collect());
                let door = self.world.door();
                self.running[WORKERS] = door.map(|door| tokio::spawn(lift.run(door, self.account.clone())));
            }
            self.step(None).await;
        }
        let open: Vec<_> = open.iter().map(|execution| (execution.id, execution.vector())).collect();
        self.account.violate("Work ends once its orders are lifted", &format!("{open:?}"));
    }
}

/// Plays the act in a world that has no executions, and adds its violations and cases to the outcome.
pub(super) async fn play(mut world: World, outcome: &mut Outcome) {
    world.calm().await;
    let (dice, account) = (Dice::new(outcome.seed ^ 0x05e2), Arc::new(Account::new(world.clock.clone())));
    let mut operator = Operator::new(&world, &dice).await;
    // A worker that hangs up must often do so while its claim is being stored.
    world.disturb_slowly(outcome.seed, 0.25);
    let mut act = Act { world, dice, account, running: Default::default() };
    for _ in 0..STORM_STEPS {
        act.step(Some(&mut operator)).await;
    }
    act.world.calm().await;
    act.finish().await;
    act.hang_up();
    let Act { mut world, dice, account, .. } = act;
    for has_quota in [false, true] {
        order::play(&mut world, &dice, &account, has_quota).await;
    }
    account.report(outcome);
    let store = world.inspector();
    outcome.violations.extend(checker::limits::check(&store, world.partitions()).await);
    outcome
        .violations
        .extend(checker::check_store(&store, PARTITIONS).await.violations.iter().map(ToString::to_string));
    outcome.violations.extend(world.found());
    outcome.absorb(&world);
    world.end().await;
}
