//! Nodes in tokio's paused time, which advances whenever all tasks wait.

use leasehold_actors::apps::live;
use leasehold_actors::cluster::ClusterOptions;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::prelude::*;
use leasehold_backend::{Clock, SeededEntropy};
use leasehold_core::partition::{Partition, PartitionConfig, PartitionFamily};
use leasehold_core::time::TimestampMs;
use leasehold_link::Pipes;
use leasehold_memory::{MemoryBackend, MemoryStore, Rates};
use leasehold_sdk::Client;
use leasehold_sdk::live::LiveError;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The longest that a test waits for a signal.
pub const PATIENCE: Duration = Duration::from_secs(60);
pub const LEASE: Duration = Duration::from_secs(6);

const PARTITIONS: PartitionConfig =
    PartitionConfig { num_flow_partitions: 6, num_budget_partitions: 1, num_quota_partitions: 1 };

struct PausedClock(Instant);

impl Clock for PausedClock {
    fn now(&self) -> TimestampMs {
        TimestampMs(1_700_000_000_000).plus(self.monotonic().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep_until(&self, until: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(sleep_until(self.0 + until))
    }
}

pub struct Node {
    pub engine: EngineHandle,
    pub client: Client,
    pub address: String,
    backend: Arc<MemoryBackend>,
}

impl Node {
    pub fn owns(&self, name: &str) -> bool {
        self.engine.router().routes().get(partition_of(name)).is_some()
    }

    /// Returns true if this node owns the key of a live actor.
    pub fn runs(&self, kind: &str, key: &str) -> bool {
        self.engine.router().routes().get(live::partition_of(&self.engine, kind, key)).is_some()
    }

    /// Returns a key with this prefix whose live actor runs on this node.
    pub fn live_key(&self, kind: &str, prefix: &str) -> String {
        (0..1000).map(|number| format!("{prefix}-{number}")).find(|key| self.runs(kind, key)).unwrap()
    }

    /// Returns a key whose partition is on this node.
    pub fn key(&self) -> String {
        (0..1000).map(|number| number.to_string()).find(|key| self.owns(key)).expect("it has a partition")
    }
}

pub fn partition_of(name: &str) -> Partition {
    PARTITIONS.partition_of(PartitionFamily::Flow, name.as_bytes())
}

pub struct Rig {
    pub nodes: Vec<Node>,
    pub pipes: Pipes,
    store: MemoryStore,
    clock: Arc<PausedClock>,
}

impl Rig {
    /// Starts a balanced cluster. One node alone has no cluster.
    pub async fn start(count: u64) -> Self {
        let store = MemoryStore::new();
        let clock = Arc::new(PausedClock(Instant::now()));
        let mut rig = Self { nodes: Vec::new(), pipes: Pipes::new(clock.clone()), store, clock };
        for _ in 0..count {
            rig.add_node(count > 1).await;
        }
        let is_settled = |node: &Node| {
            node.engine.cluster_report().is_none_or(|report| {
                let links = report.links.iter().filter(|link| link.is_up).count() as u64;
                report.is_balanced && links == count - 1 && report.served == report.share
            })
        };
        until("the cluster is balanced", || rig.nodes.iter().all(is_settled)).await;
        rig
    }

    pub async fn add_node(&mut self, is_clustered: bool) {
        let number = self.nodes.len() as u64;
        let backend = Arc::new(MemoryBackend::new(self.store.clone(), self.clock.clone()));
        let options = EngineOptions {
            partitions: PARTITIONS,
            node_lease: LEASE,
            heartbeat_every: LEASE / 3,
            ..EngineOptions::default()
        };
        let mut env = Env::new(backend.clone(), self.clock.clone(), Arc::new(SeededEntropy::new(number + 1)), options);
        let address = format!("node-{number}");
        if is_clustered {
            let mut cluster = ClusterOptions::new(self.pipes.at(&address), &address);
            cluster.settle = Duration::from_secs(1);
            env = env.clustered(cluster);
        }
        let engine = EngineHandle::start(env).await.unwrap();
        self.nodes.push(Node { client: Client::embedded(engine.clone()), engine, address, backend });
    }

    pub fn owner(&self, name: &str) -> usize {
        self.nodes.iter().position(|node| node.owns(name)).expect("the partition is served")
    }

    /// Returns the node that owns the key of a live actor.
    pub fn runner(&self, kind: &str, key: &str) -> usize {
        self.nodes.iter().position(|node| node.runs(kind, key)).expect("the partition is served")
    }

    pub async fn leave(&self, node: usize) {
        self.nodes[node].engine.leave_cluster(PATIENCE).await.unwrap();
    }

    pub async fn crash(&self, node: usize) {
        let node = &self.nodes[node];
        node.backend.crash();
        self.pipes.remove(&node.address);
        node.engine.crash().await;
    }

    /// Holds back the node's links and store calls. Its tasks go on, which is the harder case for a fence.
    pub fn freeze(&self, node: usize) {
        self.nodes[node].backend.freeze();
        self.pipes.freeze(&self.nodes[node].address);
    }

    /// Delays most commits by up to 300 ms, before or after they are applied.
    pub fn slow_commits(&self, seed: u64) {
        let rates = Rates { commit_delay: 0.9, delay_ms_max: 300, ..Rates::NONE };
        for node in &self.nodes {
            node.backend.faults().random(rates, Arc::new(SeededEntropy::new(seed)));
        }
    }

    /// Ends every node's lease, as a restart of PostgreSQL does.
    pub async fn restart_store(&self) {
        for node in &self.nodes {
            node.backend.bury_node(node.engine.identity().unwrap(), true).await.unwrap();
        }
    }

    pub fn thaw(&self, node: usize) {
        self.nodes[node].backend.thaw();
        self.pipes.thaw(&self.nodes[node].address);
    }
}

/// Advances the paused clock.
pub async fn pass(time: Duration) {
    sleep_until(Instant::now() + time).await;
}

/// Advances the paused clock until a condition holds.
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    let end = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < end, "in vain: {what}");
        pass(Duration::from_millis(50)).await;
    }
}

/// Fails the test if a signal does not come.
pub async fn soon<T>(signal: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, signal).await.expect("the signal comes")
}

pub trait Cause {
    /// Returns the engine's error for a call that has not reached its method's end.
    fn cause(&self) -> &leasehold_sdk::EngineError;
}

impl Cause for LiveError {
    fn cause(&self) -> &leasehold_sdk::EngineError {
        match self {
            Self::NotRun(cause) | Self::Unknown(cause) => cause,
            other => panic!("the method has run: {other}"),
        }
    }
}
