//! Workers that poll for several tasks, hang up and repeat, and spend from the budget.

use super::account::Account;
use super::operator::{BRAKE, LANE, units};
use crate::harness::act::{completion, failure};
use crate::sim::cluster::Door;
use crate::sim::world::World;
use futures::future::join_all;
use leasehold_backend::Clock;
use leasehold_contract::{Budgets, ClaimedExecution, Leases, PollTasks, ReportUsage, Task, UsageOutcome, Work};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, WorkerId, WorkerInstanceId};
use leasehold_generators::Dice;
use std::sync::Arc;
use std::time::Duration;

/// Returns the poll of a worker.
pub fn poll(worker: usize, lane: &'static str, credits: u64) -> PollTasks {
    PollTasks {
        lanes: vec![LaneId::new(lane)],
        worker_id: WorkerId::new("user"),
        worker_instance_id: WorkerInstanceId::try_new(format!("user-{worker}")).expect("a name"),
        capabilities: CapabilitySet::EMPTY,
        credits: credits as u32,
        prefetch: 0,
        lease_ttl_ms: 4000,
        max_wait: Duration::from_secs(1),
        request_id: None,
    }
}

/// One poll with its repeats, and the run of its tasks.
pub struct Round {
    worker: usize,
    poll: PollTasks,
    /// Each try's node, and the time after which the worker hangs up.
    tries: Vec<(Door, Duration)>,
    /// For each credit the time of the work, and whether it fails.
    runs: Vec<(Duration, bool)>,
}

impl Round {
    /// Returns `None` while no node takes calls.
    pub fn draw(dice: &Dice, world: &World, worker: usize, may_fail: bool) -> Option<Self> {
        let credits = 1 + dice.below(4);
        let hang_ups = (0..dice.below(4)).map(|_| dice.below(dice.pick(&[2, 150, 600])));
        let tries = hang_ups.chain([60_000]).map(|ms| Some((world.door()?, Duration::from_millis(ms))));
        let run = |_| (Duration::from_millis(300 + dice.below(900)), may_fail && dice.one_in(3));
        Some(Self {
            worker,
            tries: tries.collect::<Option<_>>()?,
            poll: PollTasks { request_id: Some(dice.uuid().into()), ..poll(worker, LANE, credits) },
            runs: (0..credits).map(run).collect(),
        })
    }

    pub async fn run(self, account: Arc<Account>) -> Option<()> {
        let polled = account.book().now();
        let (door, tasks) = self.tasks(&account).await?;
        if tasks.len() > 1 {
            account.book().meet("poll_has_several_tasks");
        }
        for task in &tasks {
            account.receive(self.worker, polled, &task.claimed);
        }
        let runs = tasks.iter().zip(&self.runs).map(|(task, run)| self.work(&account, door, &task.claimed, *run));
        door.stand(join_all(runs)).await.map(drop)
    }

    /// Repeats the poll under its id until it is answered.
    async fn tasks(&self, account: &Account) -> Option<(&Door, Vec<Task>)> {
        for (number, (door, patience)) in self.tries.iter().enumerate() {
            let hang_up = account.clock.sleep(*patience); // tidy: sleep because time is virtual
            let answer = tokio::select! {
                biased;
                answer = door.stand(door.engine.poll_tasks(self.poll.clone())) => answer,
                () = hang_up => {
                    account.book().meet("poll_hung_up");
                    continue;
                }
            };
            if let Some(Ok(tasks)) = answer {
                if number > 0 && !tasks.is_empty() {
                    account.book().meet("repeat_finds_tasks");
                }
                return Some((door, tasks));
            }
            // Workers that fail together wake in a random order. Pauses of their own keep the seed repeatable.
            let pause = Duration::from_millis(1 + self.worker as u64);
            account.clock.sleep(pause).await; // tidy: sleep because time is virtual
        }
        None
    }

    /// Runs a task. After any error the worker drops it, and its lease lapses.
    async fn work(&self, account: &Account, door: &Door, held: &ClaimedExecution, (time, fails): (Duration, bool)) {
        let (id, engine) = (held.execution_id, &door.engine);
        account.clock.sleep(time).await; // tidy: sleep because time is virtual
        // A breach may end the lease.
        account.book().of(id).holders.remove(&self.worker);
        if account.book().of(id).metered_since.is_some() {
            let sent = account.book().now();
            let spent = engine.report_usage(ReportUsage::new(BRAKE, id, held.lease_epoch, units(3))).await;
            account.trace(format_args!("{id} spends: {spent:?}"));
            match spent.map(|answer| answer.outcome) {
                Ok(UsageOutcome::HardBreach { .. }) => account.book().breach(sent),
                Ok(_) => {}
                Err(_) => return,
            }
        }
        let ended = if fails {
            engine.fail_execution(failure(held)).await.map(drop)
        } else {
            engine.complete_execution(completion(held)).await.map(drop)
        };
        account.trace(format_args!("{id} {}: {ended:?}", if fails { "fails" } else { "completes" }));
    }
}
