//! Several nodes over one memory store, joined by pipes.

mod access;
mod bounds;
mod events;
mod failovers;
mod far;
mod figures;
mod format;
mod identity;
mod memory;
mod moves;
mod order;
mod outages;
mod placement;
mod progress;
mod readiness;
mod schedules;
mod scripted;
mod slow;
mod supervision;
mod tags;
mod work;

use crate::fixture::{Fixture, START, completion, settle};
use leasehold_actors::cluster::{ClusterOptions, ClusterReport};
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Entropy, ManualClock, SeededEntropy};
use leasehold_contract::{EngineResult, Executions, Leases, Task};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_link::Pipes;
use leasehold_memory::{FaultPlan, MemoryBackend, MemoryStore};
use std::sync::Arc;
use std::time::Duration;

const CONFIG: PartitionConfig =
    PartitionConfig { num_flow_partitions: 6, num_budget_partitions: 1, num_quota_partitions: 1 };
/// The partitions of all families.
const ALL: usize = 9;
const LEASE_MS: u64 = 6000;
const SETTLE_MS: u64 = 3000;
const STEP_MS: u64 = 50;

struct Cluster {
    clock: Arc<ManualClock>,
    store: MemoryStore,
    entropy: Arc<dyn Entropy>,
    pipes: Pipes,
    partitions: PartitionConfig,
    /// Node `n` has the address `n`.
    nodes: Vec<Fixture>,
}

impl Cluster {
    fn new() -> Self {
        let clock = Arc::new(ManualClock::new(START));
        let (pipes, entropy) = (Pipes::new(clock.clone()), Arc::new(SeededEntropy::new(1)));
        let store = MemoryStore::new().with_outside_writers();
        Self { clock, store, entropy, pipes, partitions: CONFIG, nodes: Vec::new() }
    }

    /// Returns nodes that all have their shares.
    async fn of(count: usize) -> Self {
        let mut cluster = Self::new();
        for _ in 0..count {
            cluster.join(|_| {}).await;
        }
        cluster.pass(SETTLE_MS + 500).await;
        assert!(cluster.report(0).is_balanced, "{:?}", cluster.report(0));
        cluster
    }

    async fn join(&mut self, change: impl FnOnce(&mut ClusterOptions)) {
        let node = self.start(FaultPlan::new(), change).await;
        self.nodes.push(node);
        settle().await;
    }

    /// Starts the next node, whose calls to the store follow `plan`.
    async fn start(&self, plan: FaultPlan, change: impl FnOnce(&mut ClusterOptions)) -> Fixture {
        let address = self.nodes.len().to_string();
        let mut member = ClusterOptions::new(self.pipes.at(&address), address);
        member.settle = Duration::from_millis(SETTLE_MS);
        change(&mut member);
        let options = EngineOptions {
            partitions: self.partitions,
            node_lease: Duration::from_millis(LEASE_MS),
            heartbeat_every: Duration::from_millis(LEASE_MS / 3),
            ..EngineOptions::default()
        };
        let (clock, store, entropy) = (self.clock.clone(), self.store.clone(), self.entropy.clone());
        let backend = Arc::new(MemoryBackend::with_faults(store.clone(), clock.clone(), plan.clone()));
        let env = Env::new(backend.clone(), clock.clone(), entropy.clone(), options.clone());
        let engine = EngineHandle::start(env.clustered(member)).await.unwrap();
        Fixture { engine, backend, clock, plan, store, entropy, options }
    }

    fn engine(&self, node: usize) -> EngineHandle {
        self.nodes[node].engine.clone()
    }

    fn report(&self, node: usize) -> ClusterReport {
        self.nodes[node].engine.cluster_report().unwrap()
    }

    fn served(&self) -> Vec<usize> {
        self.nodes.iter().map(|node| node.engine.router().routes().served().len()).collect()
    }

    fn serves(&self, node: usize, partition: Partition) -> bool {
        self.nodes[node].engine.router().routes().get(partition).is_some()
    }

    /// Returns a new id in a partition of a node.
    fn id_at(&self, node: usize) -> ExecutionId {
        let partition = CONFIG.flows().find(|at| self.serves(node, *at)).expect("the node has a partition");
        ExecutionId::from_parts(partition.index, self.entropy.uuid())
    }

    /// Creates an execution in a partition of `owner`, by a call to `door`.
    async fn create(&self, door: usize, owner: usize) -> ExecutionId {
        let id = self.id_at(owner);
        self.engine(door).create_execution(self.nodes[door].create_args(id)).await.unwrap();
        id
    }

    async fn complete(&self, door: usize, task: &Task) -> EngineResult<()> {
        self.engine(door).complete_execution(completion(task)).await.map(drop)
    }

    async fn pass(&self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.clock.advance(STEP_MS);
            settle().await;
        }
    }

    /// Lets time pass until the work ends. Returns its outcome and the time that it took.
    async fn time<T>(&self, work: impl Future<Output = T>) -> (T, u64) {
        let mut work = std::pin::pin!(work);
        for ms in (0..60_000).step_by(STEP_MS as usize) {
            tokio::select! {
                biased;
                done = &mut work => return (done, ms),
                () = settle() => self.clock.advance(STEP_MS),
            }
        }
        panic!("it has not ended within a minute");
    }

    async fn leave(&self, node: usize) {
        self.time(self.engine(node).leave_cluster(Duration::from_secs(10))).await.0.unwrap();
        assert_eq!(self.served()[node], 0);
    }

    /// Returns the metric of the partitions that a leaving node has offered, as `result count`.
    async fn offered_to_leave(&self, node: usize) -> Vec<String> {
        let (text, name) = (self.engine(node).metrics().await, r#"leasehold_moves_total{reason="leave",result=""#);
        text.lines().filter_map(|line| Some(line.strip_prefix(name)?.replace("\"}", ""))).collect()
    }

    async fn kill(&self, node: usize) {
        self.nodes[node].backend.crash();
        self.pipes.remove(&node.to_string());
        self.nodes[node].engine.crash().await;
        settle().await;
    }
}
