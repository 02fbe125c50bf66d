//! The nodes of the act, on one memory store in tokio's paused time.

use futures::future::join_all;
use leasehold_actors::cluster::ClusterOptions;
use leasehold_actors::{EngineHandle, EngineOptions, Env, ShutdownReport};
use leasehold_backend::{Clock, SeededEntropy, Sleep};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_generators::Dice;
use leasehold_link::Pipes;
use leasehold_memory::{HeartbeatFault, MemoryBackend, MemoryStore, Rates};
use leasehold_sdk::Client;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

pub const LEASE: Duration = Duration::from_secs(6);
/// A node must have registered again within one lease of the store's return.
const RECONNECT_MAX: Duration = Duration::from_millis(5500);
const GRACE: Duration = Duration::from_secs(30);

/// Commits take time, so that there is a period in which an update is not durable.
pub const SLOW_COMMITS: Rates = Rates { commit_delay: 0.8, delay_ms_max: 80, ..Rates::NONE };
/// Some commits also fail, or leave their outcome open.
pub const FAILING_COMMITS: Rates = Rates { commit_busy: 0.03, commit_lost: 0.03, commit_late: 0.03, ..SLOW_COMMITS };

pub async fn pass(time: Duration) {
    sleep_until(Instant::now() + time).await;
}

struct PausedClock(Instant);

impl Clock for PausedClock {
    fn now(&self) -> TimestampMs {
        TimestampMs(1_700_000_000_000).plus(self.monotonic().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep_until(&self, until: Duration) -> Sleep {
        Box::pin(sleep_until(self.0 + until))
    }
}

struct Node {
    engine: EngineHandle,
    backend: Arc<MemoryBackend>,
    /// The node's callers and subscribers. `None` once it has ended.
    tasks: Option<JoinSet<()>>,
}

pub struct Nodes {
    seed: u64,
    is_clustered: bool,
    rates: Rates,
    store: MemoryStore,
    clock: Arc<PausedClock>,
    pipes: Pipes,
    all: Vec<Node>,
}

fn address(node: usize) -> String {
    format!("node-{node}")
}

impl Nodes {
    pub fn new(seed: u64, is_clustered: bool, store: MemoryStore, rates: Rates) -> Self {
        let clock = Arc::new(PausedClock(Instant::now()));
        Self { seed, is_clustered, rates, store, pipes: Pipes::new(clock.clone()), clock, all: Vec::new() }
    }

    pub const fn is_clustered(&self) -> bool {
        self.is_clustered
    }

    pub async fn start(&mut self) -> usize {
        let node = self.all.len();
        let backend = Arc::new(MemoryBackend::new(self.store.clone(), self.clock.clone()));
        let partitions = PartitionConfig { num_flow_partitions: 6, num_budget_partitions: 1, num_quota_partitions: 1 };
        let options =
            EngineOptions { partitions, node_lease: LEASE, heartbeat_every: LEASE / 3, ..EngineOptions::default() };
        let entropy = Arc::new(SeededEntropy::new(self.seed.wrapping_mul(100) + node as u64));
        backend.faults().random(self.rates, entropy.clone());
        let mut env = Env::new(backend.clone(), self.clock.clone(), entropy, options);
        if self.is_clustered {
            let mut cluster = ClusterOptions::new(self.pipes.at(&address(node)), address(node));
            cluster.settle = Duration::from_secs(1);
            env = env.clustered(cluster);
        }

        // Messages take different times between different nodes, so that they can overtake each other.
        for other in 0..node {
            self.pipes.delay(&address(node), &address(other), (self.seed + other as u64) % 4 * 7);
            self.pipes.delay(&address(other), &address(node), (self.seed + node as u64) % 3 * 11);
        }
        let engine = EngineHandle::start(env).await.expect("the store works");
        self.all.push(Node { engine, backend, tasks: Some(JoinSet::new()) });
        node
    }

    pub fn alive(&self) -> Vec<usize> {
        (0..self.all.len()).filter(|node| self.all[*node].tasks.is_some()).collect()
    }

    pub fn engine(&self, node: usize) -> &EngineHandle {
        &self.all[node].engine
    }

    pub fn client(&self, node: usize) -> Client {
        Client::embedded(self.engine(node).clone())
    }

    pub fn spawn(&mut self, node: usize, task: impl Future<Output = ()> + Send + 'static) {
        self.all[node].tasks.as_mut().expect("the node is alive").spawn(task);
    }

    pub async fn leave(&mut self, node: usize) -> ShutdownReport {
        let report = self.engine(node).shutdown_gracefully(GRACE).await;
        self.all[node].tasks = None;
        self.pipes.remove(&address(node));
        report
    }

    pub async fn crash(&mut self, node: usize) {
        self.all[node].tasks = None;
        self.all[node].backend.crash();
        self.pipes.remove(&address(node));
        self.engine(node).crash().await;
    }

    /// Holds back the nodes' store calls, and their links too if asked. Their actors continue, which is the harder case.
    pub async fn freeze(&self, nodes: &[usize], with_links: bool, length: Duration) {
        for node in nodes {
            self.all[*node].backend.freeze();
            if with_links {
                self.pipes.freeze(&address(*node));
            }
        }
        pass(length).await;
        for node in nodes {
            self.all[*node].backend.thaw();
            self.pipes.thaw(&address(*node));
        }
    }

    /// Restarts the store, which is away for a moment or for longer than a lease.
    ///
    /// The nodes reconnect at once, or at different times within a lease. Each finds out at its next heartbeat, and then
    /// registers again, as on PostgreSQL and Valkey.
    pub async fn restart_store(&self, dice: &Dice) {
        let away = dice.pick(&[Duration::from_millis(300), LEASE / 2, LEASE * 2]);
        let spread_ms = dice.pick(&[1, RECONNECT_MAX.as_millis() as u64]);
        let restarts = self.alive().into_iter().map(|node| {
            let (backend, late) = (&self.all[node].backend, Duration::from_millis(dice.below(spread_ms)));
            async move {
                backend.freeze();
                backend.faults().next_heartbeat(HeartbeatFault::Lost);
                pass(away + late).await;
                backend.thaw();
            }
        });
        join_all(restarts).await;
    }

    /// Ends the failures of commits, and returns how many of each kind there were.
    pub fn calm_store(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.all.iter().flat_map(|node| {
            node.backend.faults().calm();
            node.backend.faults().injected()
        })
    }

    pub fn sever(&self, one: usize, other: usize) {
        self.pipes.sever(&address(one), &address(other));
    }

    pub async fn stop_all(&mut self) {
        for node in self.alive() {
            self.crash(node).await;
        }
    }
}
