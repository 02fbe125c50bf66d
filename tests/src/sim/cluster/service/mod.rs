//! An act with exact accounts: fleets and callers work on a cluster whose store is slow and never fails.
//!
//! First come planned events, which nobody may notice. Then a node crashes and links break, which the long leases
//! must outlast. At the end every execution has ended, every caller has seen that, and every slot is free.

mod callers;
mod workers;

use super::calm::{AFTER_LAPSE, LOOK_MS};
use super::{Cluster, Invariant, NODE_LEASE};
use crate::checker;
use crate::harness::act::cancellation;
use crate::sim::subscriber::Subscriber;
use crate::sim::world::{World, settle};
use crate::sim::{Outcome, oracle};
use callers::Callers;
use leasehold_contract::Executions;
use leasehold_core::partition::PartitionConfig;
use leasehold_memory::Rates;
use std::sync::Arc;
use std::time::Duration;
use workers::{LONG, SHORT, Workers};

const FLOWS: u16 = 6;
const CONFIG: PartitionConfig =
    PartitionConfig { num_flow_partitions: FLOWS, num_budget_partitions: 1, num_quota_partitions: 1 };

/// Commits and reads take a few milliseconds, so that moves meet commands that are under way.
const SLOW: Rates = Rates { commit_delay: 0.8, read_delay: 0.3, delay_ms_max: 12, ..Rates::NONE };

/// The time in which all work must end. A lease of a dead worker lapses within two of its lengths.
const ENDS_WITHIN: Duration = Duration::from_secs(40);

struct Act {
    world: World,
    cluster: Arc<Cluster>,
    workers: Arc<Workers>,
    callers: Arc<Callers>,
    subscriber: Subscriber,
    /// True while new executions are submitted.
    submits: bool,
}

impl Act {
    async fn new(seed: u64) -> Self {
        let world = World::clustered(seed, CONFIG).await;
        let cluster = world.cluster().expect("the world has several nodes").clone();
        {
            let mut weather = cluster.weather.lock();
            (weather.rates, weather.latency_ms) = (SLOW, 1 + cluster.below(3));
        }
        cluster.apply_rates();
        cluster.heal();
        let (workers, callers) = (Workers::new(cluster.clone()), Callers::new(cluster.clone()));
        Self { world, cluster, workers, callers, subscriber: Subscriber::lasting(), submits: false }
    }

    /// Lets time pass, with work and the judges that look all the time.
    async fn run(&mut self, ms: u64) {
        for begun in (0..ms).step_by(LOOK_MS as usize) {
            self.workers.staff().await;
            self.subscriber.step(&self.world);
            if self.submits && self.cluster.below(5) == 0 {
                self.callers.submit_any();
            }
            settle().await;
            self.world.advance(LOOK_MS.min(ms - begun)).await;
            self.workers.judge_credits(false);
        }
    }

    async fn await_service(&mut self, due: Duration) {
        while let Some(ms) = self.cluster.awaits_service(due).await {
            self.run(ms).await;
        }
    }

    /// Nodes join, leave and are drained.
    async fn planned_events(&mut self) {
        self.cluster.ledger.lock().planned_since = Some(self.cluster.now());
        self.submits = true;
        self.callers.submit_into_moves();
        for lane in [SHORT, SHORT, LONG, LONG, LONG] {
            self.callers.submit_lasting(lane);
        }
        self.run(300).await;
        for _ in 0..3 {
            let length_ms = match self.cluster.below(4) {
                0 => {
                    self.cluster.drain();
                    2500
                }
                1 => {
                    self.cluster.join();
                    0
                }
                _ => {
                    self.cluster.leave_any();
                    100
                }
            };
            // The next event may come before, during or after the balancing.
            self.run(length_ms + 100 + self.cluster.below(2600)).await;
        }
        self.workers.release(SHORT);
        self.run(700).await;
        self.cluster.ledger.lock().planned_since = None;
        self.run(200).await;
    }

    /// A node crashes, mostly within a move. Returns the time of that.
    async fn crash(&mut self) -> Duration {
        if self.cluster.below(4) > 0 {
            self.cluster.crash_in_move();
            self.run(1200).await;
        }
        self.cluster.weather.lock().trap = None;
        if self.cluster.ledger.lock().crashed_at.is_none() {
            self.cluster.crash_any();
        }
        if self.cluster.below(2) == 0 {
            self.cluster.revive();
        }
        let crashed_at = self.cluster.ledger.lock().crashed_at.unwrap_or_default();
        self.await_service(crashed_at + NODE_LEASE + AFTER_LAPSE).await;
        self.cluster.revive();
        crashed_at
    }

    /// Links break while commands and claims are on their way.
    async fn break_links(&mut self) {
        for _ in 0..3 {
            self.run(300).await;
            (0..3).for_each(|_| self.callers.submit_any());
            self.run(2 + self.cluster.below(20)).await;
            for [one, other] in self.cluster.living().array_windows() {
                self.cluster.sever("pipe_severed", one, other);
            }
        }
        self.cluster.disturb_link(300 + self.cluster.below(1700));
        self.run(1000).await;
    }

    /// Writes the last entry of each log while no link stands, so that no later entry reveals it.
    async fn write_unheard(&mut self) {
        let living = self.cluster.living();
        for from in &living {
            for to in &living {
                self.cluster.pipes.cut(&from.address, &to.address);
            }
        }
        self.cluster.unsettle(NODE_LEASE);
        for engine in self.cluster.engines() {
            for partition in CONFIG.flows().filter(|at| engine.router().routes().get(*at).is_some()) {
                let (engine, create) = (engine.clone(), self.callers.creation(partition.index, "unstaffed", false));
                tokio::spawn(async move {
                    let id = engine.create_execution(create).await?.execution_id();
                    engine.cancel_execution(cancellation(id)).await
                });
            }
        }
        self.run(1700).await;
        self.cluster.heal();
    }

    async fn judge(mut self, outcome: &mut Outcome) {
        let (cluster, store) = (&self.cluster, self.world.inspector());
        if let Some(found) = self.subscriber.judge(&mut self.world).await {
            cluster.violate(Invariant::NothingMissed, &found);
        }
        self.workers.judge_credits(true);
        let log = oracle::read_log(&store, FLOWS).await;
        self.workers.judge_leases(&log);
        self.callers.judge(&self.workers).await;
        outcome.violations.extend(self.world.found());
        outcome.violations.extend(checker::check_store(&store, FLOWS).await.violations.iter().map(ToString::to_string));
        for logged in &log {
            cluster.trace(format_args!("{:?} {} {}", logged.id, logged.event.at, logged.event.execution_id));
        }
        outcome.absorb(&self.world);
        self.world.end().await;
    }
}

/// Plays the act, and adds its faults and violations to the outcome.
pub async fn play(outcome: &mut Outcome) {
    let mut act = Act::new(outcome.seed).await;
    act.await_service(Duration::from_secs(2)).await;
    act.planned_events().await;
    let crashed_at = act.crash().await;
    act.break_links().await;
    act.submits = false;
    // Only a lease that was renewed after the crash lasts so long.
    while act.cluster.now() < crashed_at + LONG.lease_ttl + Duration::from_millis(200) {
        act.run(LOOK_MS).await;
    }
    act.workers.release(LONG);
    act.cluster.ledger.lock().offers = None;
    let due = act.cluster.now() + ENDS_WITHIN;
    while !act.callers.are_done() && act.cluster.now() < due {
        act.run(LOOK_MS).await;
    }
    act.write_unheard().await;
    act.judge(outcome).await;
}
