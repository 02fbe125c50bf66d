//! The world of a seed: the store, its faults, the clock, and the lives of
//! the node. A world with a [`Cluster`] leaves its nodes to that.

use super::audit::Audit;
use super::cluster::{Cluster, Door};
use super::kept;
use leasehold_actors::write::partition::PartitionMsg;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Clock, Entropy, ManualClock, SeededEntropy};
use leasehold_core::command::flow::Limits;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::RecordKind;
use leasehold_core::time::TimestampMs;
use leasehold_memory::{FaultPlan, MemoryBackend, MemoryStore, Rates};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Partitions of a simulated store.
pub const PARTITIONS: u16 = 3;

/// The same for whoever computes a partition.
pub const PARTITION_CONFIG: PartitionConfig =
    PartitionConfig { num_flow_partitions: PARTITIONS, num_budget_partitions: 32, num_quota_partitions: 32 };

/// The partitions of a cluster. Each move costs time, so there are few.
pub const CLUSTER_CONFIG: PartitionConfig =
    PartitionConfig { num_flow_partitions: PARTITIONS, num_budget_partitions: 2, num_quota_partitions: 2 };

/// When a simulation begins.
pub const START: TimestampMs = TimestampMs(1_700_000_000_000);

/// Fault rates of the store while the program runs.
const RATES: Rates = Rates {
    commit_busy: 0.02,
    commit_lost: 0.02,
    commit_late: 0.02,
    commit_delay: 0.03,
    commit_crash: 0.004,
    heartbeat_lost: 0.02,
    heartbeat_busy: 0.05,
    read_busy: 0.02,
    read_delay: 0.03,
    ownership_busy: 0.05,
    ownership_lost: 0.02,
    delay_ms_max: 400,
    late_calls_max: 6,
};

/// The same in a cluster, whose nodes beat more often and have more ways to die.
const CLUSTER_RATES: Rates = Rates { commit_crash: 0.002, heartbeat_lost: 0.005, commit_delay: 0.06, ..RATES };

/// Returns the limits of one step of a flow. In two seeds of three, a cascade takes many commits, between which the
/// node may die.
fn step_limits(seed: u64) -> Limits {
    match seed % 3 {
        0 => Limits::DEFAULT,
        1 => Limits { rows: 8, bytes: 512 },
        _ => Limits { rows: 24, bytes: 4096 },
    }
}

/// Returns the fault rates. If cascades take many commits, some commits are slow and some crash the node, which exposes
/// half-finished cascades.
fn rates(step_limits: Limits) -> Rates {
    if step_limits == Limits::DEFAULT { RATES } else { Rates { commit_delay: 0.1, commit_crash: 0.012, ..RATES } }
}

/// The world of a seed.
pub struct World {
    /// The clock everybody reads.
    pub clock: Arc<ManualClock>,
    store: MemoryStore,
    plan: FaultPlan,
    entropy: Arc<dyn Entropy>,
    node: Option<(EngineHandle, Arc<MemoryBackend>)>,
    cluster: Option<Arc<Cluster>>,
    partitions: PartitionConfig,
    step_limits: Limits,
    lives: usize,
    own_faults: BTreeMap<&'static str, u64>,
    audit: Audit,
}

/// Waits until nothing moves any more without time passing.
pub async fn settle() {
    // Paused time advances only when every task waits.
    #[expect(clippy::disallowed_methods, reason = "paused tokio time is the barrier of the simulation")]
    tokio::time::sleep(Duration::from_millis(1)).await; // tidy: sleep because paused time is the barrier
}

/// Lets time pass up to the next timer, and `most_ms` at most. Returns the time that has passed.
pub async fn pass(clock: &ManualClock, most_ms: u64) -> u64 {
    let until_wake = clock.next_wake().map_or(most_ms, |wake| {
        u64::try_from(wake.saturating_sub(clock.monotonic()).as_millis()).unwrap_or(most_ms).max(1)
    });
    let step = most_ms.min(until_wake);
    clock.advance(step);
    settle().await;
    step
}

impl World {
    fn empty(seed: u64, partitions: PartitionConfig) -> Self {
        let store = MemoryStore::new().with_outside_writers().with_committers(if seed % 3 == 1 { 4 } else { 1 });
        Self {
            clock: Arc::new(ManualClock::new(START)),
            store: if seed & 8 == 0 { store } else { store.with_joint_reads() },
            plan: FaultPlan::new(),
            entropy: Arc::new(SeededEntropy::new(seed ^ 0x5eed)),
            node: None,
            cluster: None,
            partitions,
            step_limits: step_limits(seed),
            lives: 0,
            own_faults: BTreeMap::new(),
            audit: Audit::default(),
        }
    }

    /// A world with one node, which serves.
    pub async fn new(seed: u64) -> Self {
        let mut world = Self::empty(seed, PARTITION_CONFIG);
        world.start().await;
        world.plan.random(rates(world.step_limits), Arc::new(SeededEntropy::new(seed ^ 0xfa17)));
        world
    }

    /// A world with two to five nodes. It has no faults until [`Self::disturb`].
    ///
    /// Every second one begins with format 6, and is switched during the faults. A lone node would switch at once.
    pub async fn clustered(seed: u64, partitions: PartitionConfig) -> Self {
        let mut world = Self::empty(seed, partitions);
        let (clock, store) = (world.clock.clone(), world.store.clone());
        world.cluster = Some(Cluster::new(seed, clock, store, world.options(), world.audit.clone()));
        world.revive().await;
        world
    }

    /// Returns the cluster, if there is one.
    pub const fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.as_ref()
    }

    /// Returns the partitions of the store.
    pub const fn partitions(&self) -> PartitionConfig {
        self.partitions
    }

    /// Returns a time that outlasts the lease of a node.
    pub const fn outage_ms(&self) -> u64 {
        if self.cluster.is_some() { 3500 } else { 20_000 }
    }

    fn options(&self) -> EngineOptions {
        EngineOptions {
            partitions: self.partitions,
            ready_window: 8,
            due_window: 8,
            due_turn: 3,
            cache_bytes: 0,
            step_limits: self.step_limits,
            ..EngineOptions::default()
        }
    }

    /// Notes a fault that the program causes itself.
    pub fn count(&mut self, fault: &'static str) {
        *self.own_faults.entry(fault).or_default() += 1;
    }

    /// Faults by kind.
    pub fn faults(&self) -> BTreeMap<&'static str, u64> {
        let mut all = self.plan.injected();
        for (kind, count) in self.own_faults.clone().into_iter().chain(self.cluster.iter().flat_map(|all| all.faults()))
        {
            *all.entry(kind).or_default() += count;
        }
        all
    }

    /// Lives of the node so far.
    pub fn lives(&self) -> usize {
        self.cluster.as_ref().map_or(self.lives, |cluster| cluster.lives())
    }

    /// Returns the violations that the audit and the cluster have found so far.
    pub fn found(&self) -> Vec<String> {
        self.audit.found().into_iter().chain(self.cluster.iter().flat_map(|cluster| cluster.found())).collect()
    }

    /// Returns the audit that checks every decision, across restarts.
    pub const fn audit(&self) -> &Audit {
        &self.audit
    }

    /// The store, as outside writers see it.
    pub const fn store(&self) -> &MemoryStore {
        &self.store
    }

    /// Returns the way to the node, or to any node of the cluster that takes calls.
    pub fn door(&self) -> Option<Door> {
        match &self.cluster {
            Some(cluster) => cluster.door(),
            None => self.node.as_ref().map(|(engine, _)| Door::alone(engine.clone())),
        }
    }

    /// Returns the engine behind [`Self::door`].
    pub fn engine(&self) -> Option<EngineHandle> {
        self.door().map(|door| door.engine)
    }

    /// Gives the nodes a hint that something is in the inbox.
    pub fn announce(&self) {
        match &self.cluster {
            // The store's hint wakes several nodes in a random order.
            Some(cluster) => cluster.engines().iter().for_each(|engine| engine.env().announcements.hint()),
            None => leasehold_memory::inbox::announce(&self.store),
        }
    }

    /// Starts a node over the store. The old one, if any, is dead.
    async fn start(&mut self) {
        let backend = Arc::new(MemoryBackend::with_faults(self.store.clone(), self.clock.clone(), self.plan.clone()));
        let mut env = Env::new(backend.clone(), self.clock.clone(), self.entropy.clone(), self.options());
        env.auditor = Some(self.audit.auditor());
        env.stage_auditor = Some(self.audit.stage_auditor(self.store.clone()));
        let starting = tokio::spawn(EngineHandle::start(env));
        for _ in 0..200 {
            settle().await;
            if starting.is_finished() {
                break;
            }
            self.clock.advance(50);
        }
        if !starting.is_finished() {
            starting.abort();
            return;
        }
        // A start that the store refuses is tried again with the next revival.
        if let Ok(Ok(engine)) = starting.await {
            self.lives += 1;
            self.node = Some((engine, backend));
        }
    }

    /// Returns true if each cascade of a small flow fits into one commit.
    pub fn cascades_fit(&self) -> bool {
        self.step_limits == Limits::DEFAULT
    }

    /// Returns a crash label for each kind of half-finished work in the store: a flow build, a cascade or a
    /// cancellation.
    pub async fn halves(&self) -> Vec<&'static str> {
        let inspector = self.inspector();
        let kinds = [
            (RecordKind::Continuation, "death_in_cascade"),
            (RecordKind::PendingCancels, "death_in_flow_cancel"),
            (RecordKind::Build, "death_in_flow_build"),
        ];
        let mut found = Vec::new();
        for (kind, fault) in kinds {
            for partition in 0..PARTITIONS {
                if !kept::scan(&inspector, partition, kind).await.is_empty() {
                    found.push(fault);
                }
            }
        }
        found
    }

    /// Kills a node, if one lives.
    pub async fn kill(&mut self) {
        if let Some((engine, backend)) = self.node.take() {
            backend.crash();
            engine.crash().await;
        } else if !self.cluster.as_ref().is_some_and(|cluster| cluster.crash_any()) {
            return;
        }
        settle().await;
        for fault in self.halves().await {
            self.count(fault);
        }
    }

    /// Starts the nodes that are missing.
    pub async fn revive(&mut self) {
        if let Some(cluster) = &self.cluster {
            cluster.revive();
            settle().await;
        } else if self.node.is_none() {
            self.start().await;
        }
    }

    /// Takes in crashes that the plan decided.
    pub async fn notice_crashes(&mut self) {
        let mut crashed = false;
        while self.plan.take_crash().is_some() {
            crashed = true;
        }
        if crashed {
            self.kill().await;
        }
    }

    /// Makes a partition's actor panic.
    pub async fn panic_partition(&mut self, partition: u16) {
        let engines = self.cluster.as_ref().map_or_else(|| Vec::from_iter(self.engine()), |cluster| cluster.engines());
        if let Some(handle) = engines.iter().find_map(|engine| engine.router().routes().get(Partition::flow(partition)))
            && handle.send(PartitionMsg::Panic).is_ok()
        {
            self.count("actor_panic");
            settle().await;
        }
    }

    /// Lets time pass, in steps short enough for timers to fire in order.
    pub async fn advance(&mut self, ms: u64) {
        let mut left = ms;
        while left > 0 {
            left -= pass(&self.clock, left).await;
            self.notice_crashes().await;
        }
    }

    /// Lets time pass until a call has its answer.
    pub async fn answer<T: Send + 'static>(&mut self, call: impl Future<Output = T> + Send + 'static) -> T {
        let call = tokio::spawn(call);
        settle().await;
        while !call.is_finished() {
            self.advance(50).await;
        }
        call.await.expect("a call does not panic")
    }

    /// Lets the store fail again.
    pub fn disturb(&self, seed: u64) {
        self.disturb_slowly(seed, 0.0);
    }

    /// Lets the store fail again, and delays at least this share of its commits.
    pub fn disturb_slowly(&self, seed: u64, share: f64) {
        let slow = |rates: Rates| Rates { commit_delay: rates.commit_delay.max(share), ..rates };
        if let Some(cluster) = &self.cluster {
            return cluster.storm(slow(CLUSTER_RATES));
        }
        self.plan.random(slow(rates(self.step_limits)), Arc::new(SeededEntropy::new(seed ^ 0xa6a1)));
    }

    /// Steps the wall clock of the store and of all nodes.
    pub fn step_wall(&self, by_ms: i64) {
        self.clock.step_wall(by_ms);
        if let Some(cluster) = self.cluster().filter(|_| by_ms > 0) {
            cluster.note_jump(by_ms);
        }
    }

    /// Ends all faults and brings a node back that serves every partition.
    pub async fn calm(&mut self) {
        if let Some(cluster) = &self.cluster {
            return cluster.calm().await;
        }
        self.plan.calm();
        self.notice_crashes().await;
        for _ in 0..100 {
            self.revive().await;
            if let Some(engine) = self.engine() {
                // A dead life's partitions are free when its lease has lapsed.
                self.advance(1000).await;
                let served = match engine.status().await {
                    Some(status) => status.served == PARTITIONS && status.lease_holds,
                    None => false,
                };
                if served {
                    return;
                }
            }
        }
    }

    /// A connection for judges, on which nothing goes wrong.
    pub fn inspector(&self) -> MemoryBackend {
        MemoryBackend::new(self.store.clone(), self.clock.clone())
    }

    /// Ends all nodes.
    pub async fn end(&mut self) {
        self.cluster.iter().for_each(|cluster| cluster.end_all());
        self.kill().await;
    }
}
