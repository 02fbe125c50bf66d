//! Starts and kills the nodes of a trial, and carries calls to them.

use super::clock::{PausedClock, pause};
use super::plan::Plan;
use leasehold_actors::cluster::ClusterOptions;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::SeededEntropy;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::partition::PartitionConfig;
use leasehold_link::Pipes;
use leasehold_memory::{Costs, MemoryBackend, MemoryStore};
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

#[derive(Clone)]
struct Node {
    engine: EngineHandle,
    address: String,
    gone: CancellationToken,
}

/// A store and its nodes.
pub struct Nodes {
    pub clock: Arc<PausedClock>,
    pub config: PartitionConfig,
    count: usize,
    store: MemoryStore,
    entropy: Arc<SeededEntropy>,
    pipes: Pipes,
    living: RefCell<Vec<Node>>,
    /// The connections of all nodes so far.
    pub backends: RefCell<Vec<Arc<MemoryBackend>>>,
}

impl Nodes {
    pub fn new(plan: &Plan) -> Self {
        let clock = Arc::new(PausedClock(tokio::time::Instant::now()));
        let store = MemoryStore::new();
        Self {
            config: PartitionConfig {
                num_flow_partitions: plan.partitions,
                num_budget_partitions: 1,
                num_quota_partitions: 1,
            },
            count: plan.nodes,
            store: if plan.is_joint { store.with_joint_reads().with_committers(4) } else { store },
            entropy: Arc::new(SeededEntropy::new(plan.seed)),
            pipes: Pipes::new(clock.clone()),
            clock,
            living: RefCell::default(),
            backends: RefCell::default(),
        }
    }

    /// Returns a new connection whose calls cost nothing.
    pub fn connect(&self) -> Arc<MemoryBackend> {
        Arc::new(MemoryBackend::new(self.store.clone(), self.clock.clone()))
    }

    pub fn env(&self, backend: Arc<MemoryBackend>) -> Env {
        let options = EngineOptions { partitions: self.config, ..EngineOptions::default() };
        Env::new(backend, self.clock.clone(), self.entropy.clone(), options)
    }

    /// Starts all nodes side by side.
    pub async fn start(&self, costs: Costs) {
        futures::future::join_all((0..self.count).map(|number| self.start_one(number, costs))).await;
    }

    async fn start_one(&self, number: usize, costs: Costs) {
        let address = format!("node-{number}");
        let backend = self.connect();
        backend.wire().set_costs(costs);
        self.backends.borrow_mut().push(backend.clone());
        let mut env = self.env(backend);
        if self.count > 1 {
            env = env.clustered(ClusterOptions::new(self.pipes.at(&address), &address));
        }
        let engine = EngineHandle::start(env).await.expect("a node starts on a store that answers");
        self.living.borrow_mut().push(Node { engine, address, gone: CancellationToken::new() });
    }

    /// Returns true if each node has its share of the partitions.
    pub fn are_balanced(&self) -> bool {
        let living = self.living.borrow();
        living.iter().filter_map(|node| node.engine.cluster_report()).all(|report| report.is_balanced)
    }

    pub async fn kill(&self) {
        self.backends.borrow().iter().for_each(|backend| backend.crash());
        let nodes = self.living.take();
        for node in &nodes {
            node.gone.cancel();
            self.pipes.remove(&node.address);
        }
        for node in nodes {
            node.engine.crash().await;
        }
    }

    /// Makes a call in a task of its own, as a server does, and drops it after `patience`.
    pub async fn call<T: Send + 'static, F: Future<Output = EngineResult<T>> + Send + 'static>(
        &self,
        number: usize,
        patience: Duration,
        call: impl FnOnce(EngineHandle) -> F,
    ) -> EngineResult<T> {
        let unanswered = EngineError::OutcomeUnknown { op: "call" };
        let Some(node) = self.living.borrow().get(number % self.count).cloned() else { return Err(unanswered) };
        tokio::select! {
            biased;
            () = node.gone.cancelled() => Err(unanswered),
            answer = AbortOnDropHandle::new(tokio::spawn(call(node.engine))) => answer.expect("a call does not panic"),
            () = pause(patience) => Err(unanswered),
        }
    }
}
