//! Runs several nodes in one test, on one store in memory, one network in memory and one clock that skips time.
//!
//! The nodes' leases are endless here, so that a jump of the clock cannot expire them. A simulated crash therefore
//! marks the node as dead in the store itself, as another node would do once the lease had expired.
//!
//! The *keys* in this file are those of live actors. Each belongs to a partition, and moves with it between the nodes.

use super::clock::SkippingClock;
use super::{PARTITIONS, TestNode, open_node};
use crate::cluster::{ClusterOptions, Pipes};
use crate::codec::Codec;
use crate::embed::ShutdownReport;
use crate::{Address, HookError, LiveActor, Node};
use leasehold_actors::apps::live;
use leasehold_backend::{Clock, Entropy, Ownership, SystemClock, SystemEntropy};
use leasehold_core::partition::PartitionConfig;
use leasehold_memory::{MemoryBackend, MemoryStore};
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Twelve partitions divide evenly among one, two, three or four nodes.
const CLUSTER_PARTITIONS: PartitionConfig = PartitionConfig { num_flow_partitions: 12, ..PARTITIONS };

/// The pause between two checks whether the partitions have moved.
const CHECK_EVERY: Duration = Duration::from_millis(1);

/// Several nodes in one test, which you can crash, stop and add. They are numbered from 0, in the order of their starts.
///
/// The cluster dereferences to a [`TestNode`] that owns no keys and never stops. So `cluster.client()` works through
/// every fault, and each of its calls is encoded, as between machines. [`TestNode::advance`] and the other methods that
/// skip time wait for all nodes. Like them, the methods here panic if the test cannot go on.
///
/// ```
/// use leasehold::testing::TestCluster;
/// use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Node};
///
/// struct Views(u64);
///
/// const ADD: Method<Views, (), u64> = Method::new("add");
///
/// impl LiveActor for Views {
///     const NAME: &str = "views";
///
///     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
///         Ok(Views(0))
///     }
/// }
///
/// async fn add(me: &mut Live<Views>, (): ()) -> anyhow::Result<u64> {
///     me.0 += 1;
///     Ok(me.0)
/// }
///
/// async fn set_up(node: &Node) -> anyhow::Result<()> {
///     Ok(node.live_actor::<Views>().method(ADD, add).start()?)
/// }
///
/// # #[tokio::main]
/// # async fn main() -> anyhow::Result<()> {
/// let mut cluster = TestCluster::start(3, set_up).await;
/// let views = cluster.client().live(Views::at("home"));
/// assert_eq!(views.ask(ADD, ()).await?, 1);
///
/// cluster.crash(cluster.owner(&views.address())).await;
/// assert_eq!(views.ask(ADD, ()).await?, 1); // this actor stores nothing, so it starts over
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct TestCluster {
    /// The node through which the test makes its calls. It has weight 0, so it is given no partitions.
    entry: TestNode,
    surroundings: Surroundings,
    running: BTreeMap<usize, Member>,
    /// The number of the next node.
    started: usize,
}

/// The parts that all nodes share.
#[derive(Debug)]
struct Surroundings {
    store: MemoryStore,
    network: Pipes,
    clock: Arc<SkippingClock>,
}

#[derive(Debug)]
struct Member {
    node: Node,
    /// The node's connection to the store.
    backend: Arc<MemoryBackend>,
    address: String,
}

impl Surroundings {
    fn connect(&self) -> MemoryBackend {
        MemoryBackend::new(self.store.clone(), self.clock.clone())
    }

    async fn open(&self, address: String, weight: f64) -> Member {
        let mut options = ClusterOptions::new(self.network.at(&address), &address);
        options.weight = weight;
        options.settle = Duration::ZERO;

        let backend = Arc::new(self.connect());
        let builder = Node::builder().backend(backend.clone()).cluster(options);
        let opened = open_node(builder, self.clock.clone(), CLUSTER_PARTITIONS).await;
        let node = opened.unwrap_or_else(|error| panic!("could not start {address} of the test cluster: {error}"));
        Member { node, backend, address }
    }
}

impl Deref for TestCluster {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.entry
    }
}

impl TestCluster {
    /// Starts this many nodes on an empty store, and calls `set_up` for each, to register its actors and workers.
    pub async fn start<E: Into<HookError>>(nodes: usize, set_up: impl AsyncFn(&Node) -> Result<(), E>) -> Self {
        let clock = Arc::new(SkippingClock::new(SystemClock::default().now(), true));
        let store = MemoryStore::with_identity(SystemEntropy::default().uuid());
        let surroundings = Surroundings { store, network: Pipes::new(clock.clone()), clock: clock.clone() };
        let mut entry = TestNode::new(surroundings.open("the entry node".to_owned(), 0.0).await.node, clock);
        entry.skipper.nodes.network = Some(surroundings.network.clone());

        // Divide the partitions before `set_up`, so that no `always_running` actor moves before the test has begun.
        let mut cluster = Self { entry, surroundings, running: BTreeMap::new(), started: 0 };
        for _ in 0..nodes {
            cluster.open_next().await;
        }
        cluster.rebalance().await;
        for number in 0..nodes {
            cluster.set_up(number, &set_up).await;
        }
        cluster
    }

    /// Acts as [`TestNode::patience`]. It is also the grace period of [`Self::stop`].
    #[must_use]
    pub fn patience(self, patience: Duration) -> Self {
        Self { entry: self.entry.patience(patience), ..self }
    }

    /// Acts as [`TestNode::codec`].
    #[must_use]
    pub fn codec(self, codec: Codec) -> Self {
        Self { entry: self.entry.codec(codec), ..self }
    }

    /// Acts as [`TestNode::allow_poison`].
    #[must_use]
    pub fn allow_poison(self) -> Self {
        Self { entry: self.entry.allow_poison(), ..self }
    }

    /// Returns a running node. Stop it only with [`Self::crash`] or [`Self::stop`].
    pub fn node(&self, number: usize) -> &Node {
        &self.running.get(&number).unwrap_or_else(|| self.panic_not_running(number)).node
    }

    /// Returns the number of the node on which a live actor runs, or would start.
    pub fn owner<A: LiveActor>(&self, address: &Address<A>) -> usize {
        let partition = live::partition_of(self.engine(), address.name(), address.key());
        let owns = |member: &Member| member.node.engine().router().routes().get(partition).is_some();
        let owner = self.running.iter().find(|(_, member)| owns(member));
        *owner.unwrap_or_else(|| panic!("no node owns {address}; start one with `add`")).0
    }

    /// Starts another node, waits until it has its share of the keys, and returns its number.
    ///
    /// To test a deploy, pass a `set_up` that registers the new code, and then stop an old node.
    pub async fn add<E: Into<HookError>>(&mut self, set_up: impl AsyncFnOnce(&Node) -> Result<(), E>) -> usize {
        let number = self.open_next().await;
        self.set_up(number, set_up).await;
        self.rebalance().await;
        number
    }

    /// Ends a node as `kill -9` does, and waits until the other nodes have taken over its keys.
    ///
    /// Its live actors lose their memory and their queued messages, and no stop hook runs. Its running tasks run again
    /// once you skip the rest of their leases.
    pub async fn crash(&mut self, number: usize) {
        let Member { node, backend, address } = self.remove(number);
        let id = node.engine().identity().expect("a node of a test never loses its lease");
        self.entry.crashed.push(id);

        // Mark the node as dead in the store before its connections break, because the other nodes then look there.
        backend.crash();
        self.surroundings.network.freeze(&address);
        node.engine().crash().await;
        self.surroundings.connect().bury_node(id, true).await.expect("the store in memory does not fail");
        self.surroundings.network.remove(&address);
        self.rebalance().await;
    }

    /// Shuts a node down as [`Node::shutdown_gracefully`] does, and waits until the other nodes have its keys.
    ///
    /// No time is skipped meanwhile.
    pub async fn stop(&mut self, number: usize) -> ShutdownReport {
        let Member { node, address, .. } = self.remove(number);
        let report = node.shutdown_gracefully(self.entry.patience).await;
        self.surroundings.network.remove(&address);
        self.rebalance().await;
        report
    }

    async fn open_next(&mut self) -> usize {
        let number = self.started;
        self.started += 1;
        let member = self.surroundings.open(format!("node {number}"), 1.0).await;
        self.running.insert(number, member);
        number
    }

    async fn set_up<E: Into<HookError>>(&self, number: usize, set_up: impl AsyncFnOnce(&Node) -> Result<(), E>) {
        if let Err(error) = set_up(self.node(number)).await {
            panic!("could not set up node {number}: {:?}", error.into());
        }
    }

    fn remove(&mut self, number: usize) -> Member {
        self.running.remove(&number).unwrap_or_else(|| self.panic_not_running(number))
    }

    fn panic_not_running(&self, number: usize) -> ! {
        panic!("node {number} is not running; the running nodes are {:?}", self.running.keys())
    }

    /// Tells the clock which nodes are running, and waits until they agree on the owners of all partitions.
    async fn rebalance(&mut self) {
        let nodes = std::iter::once(&self.entry.node).chain(self.running.values().map(|member| &member.node));
        let engines: Vec<_> = nodes.map(|node| node.engine().clone()).collect();
        self.entry.skipper.nodes.engines.clone_from(&engines);

        let partitions = CLUSTER_PARTITIONS.all().count();
        let deadline = Instant::now() + self.entry.patience;
        loop {
            let reports: Vec<_> = engines.iter().filter_map(leasehold_actors::EngineHandle::cluster_report).collect();
            let are_connected = reports
                .iter()
                .all(|one| one.links.len() == self.running.len() && one.links.iter().all(|link| link.is_up));
            let are_balanced = reports.iter().map(|one| one.served).sum::<usize>() == partitions
                && reports.iter().all(|one| one.is_balanced && one.free + one.moving_in + one.moving_out == 0);
            if are_connected && (are_balanced || self.running.is_empty()) {
                return;
            }

            assert!(Instant::now() < deadline, "the nodes did not finish moving their keys in time: {reports:#?}");
            tokio::time::sleep_until(Instant::now() + CHECK_EVERY).await;
        }
    }
}
