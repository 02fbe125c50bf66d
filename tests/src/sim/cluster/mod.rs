//! Several nodes over one memory store, joined by pipes.
//!
//! Each node is a [`Process`] with a clock and a connection of its own. The [`weather`] causes faults and planned
//! events. The [`ledger`] judges what the nodes are seen to do, and [`calm`] how soon they serve again.
//! The act of [`service`] runs real fleets and callers, and accounts for each of them.

mod calm;
mod door;
mod ledger;
mod process;
pub mod service;
mod traps;
mod weather;

pub use door::Door;
pub use ledger::Invariant;
pub use weather::CLUSTER_FAULTS;

use super::audit::Audit;
use futures::future::join_all;
use leasehold_actors::cluster::ClusterOptions;
use leasehold_actors::env::observer::Observation;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Clock, Entropy, ManualClock, Ownership, SeededEntropy};
use leasehold_contract::Maintenance;
use leasehold_core::ids::NodeId;
use leasehold_link::Pipes;
use leasehold_memory::{MemoryBackend, MemoryStore};
use ledger::Ledger;
use parking_lot::Mutex;
use process::Process;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use weather::Weather;

/// The shortest times that the design allows, so that a seed needs few pings.
const NODE_LEASE: Duration = Duration::from_secs(3);
const HEARTBEAT_EVERY: Duration = Duration::from_secs(1);
const SETTLE: Duration = Duration::from_secs(2);
const COMMAND_DEADLINE: Duration = Duration::from_secs(10);

/// The time in which every node has seen a change of the roster.
const NEWS_TIME: Duration = Duration::from_millis(1200);

/// The time for which a node without partitions goes on forwarding before it ends.
const LINGER: Duration = Duration::from_millis(300);

const NODES_MIN: usize = 2;
const NODES_MAX: usize = 5;

const HOUR_MS: i64 = 3_600_000;

/// The nodes of a world, and the network between them.
pub struct Cluster {
    clock: Arc<ManualClock>,
    store: MemoryStore,
    /// A connection on which nothing goes wrong.
    inspector: MemoryBackend,
    pipes: Pipes,
    options: EngineOptions,
    audit: Audit,
    dice: Arc<SeededEntropy>,
    nodes: Mutex<Nodes>,
    weather: Mutex<Weather>,
    ledger: Mutex<Ledger>,
}

#[derive(Default)]
struct Nodes {
    /// Every process so far.
    all: Vec<Arc<Process>>,
    /// The number of processes that a revival restores.
    wanted: usize,
}

impl Cluster {
    /// Returns a cluster whose nodes start with [`Self::revive`].
    pub fn new(
        seed: u64,
        clock: Arc<ManualClock>,
        store: MemoryStore,
        options: EngineOptions,
        audit: Audit,
    ) -> Arc<Self> {
        let cluster = Arc::new(Self {
            inspector: MemoryBackend::new(store.clone(), clock.clone()),
            pipes: Pipes::new(clock.clone()),
            dice: Arc::new(SeededEntropy::new(seed ^ u64::from(options.partitions.num_flow_partitions) << 48)),
            options: EngineOptions {
                node_lease: NODE_LEASE,
                heartbeat_every: HEARTBEAT_EVERY,
                command_deadline: COMMAND_DEADLINE,
                ..options
            },
            clock,
            store,
            audit,
            nodes: Mutex::default(),
            weather: Mutex::default(),
            ledger: Mutex::default(),
        });
        cluster.nodes.lock().wanted = cluster.any(&[NODES_MIN, NODES_MIN, 3, 3, 3, 4, NODES_MAX]).unwrap_or(NODES_MIN);
        cluster
    }

    fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    fn below(&self, count: u64) -> u64 {
        self.dice.next_u64() % count.max(1)
    }

    fn any<T: Clone>(&self, all: &[T]) -> Option<T> {
        all.get(self.below(all.len() as u64) as usize).cloned()
    }

    fn living(&self) -> Vec<Arc<Process>> {
        self.nodes.lock().all.iter().filter(|process| !process.gone.is_cancelled()).cloned().collect()
    }

    /// Lists the processes that take calls.
    fn open(&self) -> Vec<Arc<Process>> {
        let mut open = self.living();
        open.retain(|process| process.engine.get().is_some() && !process.is_leaving() && !process.clock.stands());
        open
    }

    fn process_of(&self, node: NodeId) -> Option<Arc<Process>> {
        self.living().into_iter().find(|process| process.node() == Some(node))
    }

    /// Returns the way to any node that takes calls.
    pub fn door(self: &Arc<Self>) -> Option<Door> {
        Door::to(self, &self.any(&self.open())?)
    }

    /// Lists the engines of the processes that run.
    pub fn engines(&self) -> Vec<EngineHandle> {
        let running = self.living().into_iter().filter(|process| !process.clock.stands());
        running.filter_map(|process| process.engine.get().cloned()).collect()
    }

    /// Counts the processes that have started.
    pub fn lives(&self) -> usize {
        self.nodes.lock().all.iter().filter(|process| process.engine.get().is_some()).count()
    }

    /// Returns the faults by kind.
    pub fn faults(&self) -> BTreeMap<&'static str, u64> {
        let mut faults = self.ledger.lock().faults.clone();
        for (kind, count) in self.nodes.lock().all.iter().flat_map(|process| process.backend.faults().injected()) {
            *faults.entry(kind).or_default() += count;
        }
        faults
    }

    /// Starts the processes that are missing.
    pub fn revive(self: &Arc<Self>) {
        let staying = self.living().iter().filter(|process| !process.is_leaving()).count();
        let wanted = self.nodes.lock().wanted;
        (staying..wanted).for_each(|_| self.start());
    }

    /// Starts a process. It gets the first free address, so that peers of a dead process reach its successor.
    fn start(self: &Arc<Self>) {
        let living = self.living();
        let is_free = |address: &String| living.iter().all(|process| process.address != *address);
        let address = (0..=living.len()).map(|number| format!("node-{number}")).find(is_free).unwrap_or_default();
        let lead_ms = self.any(&[0, 0, HOUR_MS, -HOUR_MS]).unwrap_or(0);
        if lead_ms != 0 {
            self.note("clock_hour_apart", &address);
        }
        let mut options = ClusterOptions::new(self.pipes.at(&address), &address);
        options.settle = SETTLE;
        let process = Arc::new(Process::new(address, self.store.clone(), self.clock.clone(), lead_ms));
        let env = Env::new(process.backend.clone(), process.clock.clone(), self.dice.clone(), self.options.clone());
        let (mut env, cluster) = (env.clustered(options), Arc::downgrade(self));
        // A replaced owner may mix its memory with its successor's records. The store refuses its epoch.
        let (audit, is_fenced) = (self.audit.auditor(), Arc::new(AtomicBool::new(false)));
        let was_fenced = is_fenced.clone();
        env.auditor = Some(Arc::new(move |command, decision, now| {
            if !was_fenced.load(Ordering::Relaxed) {
                audit(command, decision, now);
            }
        }));
        env.stage_auditor = Some(self.audit.stage_auditor(self.store.clone()));
        env.observer = Some(Arc::new(move |sighting| {
            if let Some(cluster) = cluster.upgrade() {
                if let Observation::Decided(_, partition, epoch) = sighting {
                    is_fenced.store(cluster.store.epoch(partition) > Some(epoch), Ordering::Relaxed);
                }
                cluster.sight(sighting);
            }
        }));
        self.nodes.lock().all.push(process.clone());
        self.apply_rates();
        self.trace(format_args!("{} starts", process.address));
        self.unsettle(NEWS_TIME);
        tokio::spawn(self.clone().run(process, env));
    }

    /// Runs a process until it ends in any way.
    async fn run(self: Arc<Self>, process: Arc<Process>, env: Env) {
        let serve = async {
            // A start that the store refuses is tried again with the next revival.
            if let Ok(engine) = EngineHandle::start(env).await {
                process.engine.get_or_init(|| engine);
                if self.below(4) == 0 {
                    self.name_newer_rule(&process).await;
                }
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = process.gone.cancelled() => {}
            _ = process.backend.faults().crashed() => {}
            () = serve => {}
        }
        self.crash(&process);
        if let Some(engine) = process.engine.get() {
            engine.crash().await;
        }
    }

    /// Kills a process. Nothing that it does from now on reaches the store, a peer or a caller.
    fn crash(&self, process: &Process) {
        if process.end(&self.pipes) {
            self.trace(format_args!("{} crashes", process.address));
            self.ledger.lock().crashed_at = Some(self.now());
            self.unsettle(NODE_LEASE + NEWS_TIME);
        }
    }

    /// Kills any process. Returns false if none lives.
    pub fn crash_any(&self) -> bool {
        self.any(&self.living()).inspect(|process| self.crash(process)).is_some()
    }

    /// Ends all processes and all weather.
    pub fn end_all(&self) {
        self.weather.lock().over.cancel();
        self.living().iter().for_each(|process| self.crash(process));
    }

    /// Ends a process as SIGTERM does.
    fn leave(self: &Arc<Self>, process: Arc<Process>) {
        let (cluster, Some(engine)) = (self.clone(), process.engine.get().cloned()) else { return };
        process.leaving.store(true, Ordering::Relaxed);
        self.note("node_leaves", &process.address);
        self.unsettle(NEWS_TIME);
        let leave = process.gone.clone().run_until_cancelled_owned(async move {
            let began = cluster.now();
            if let Err(error) = engine.leave_cluster(NODE_LEASE).await {
                cluster.planned_error(Invariant::NoErrors, began, "leave_cluster", &error);
            }
            process.clock.sleep(LINGER).await; // tidy: sleep because time is virtual
            join_all(engine.fleets().iter().map(|fleet| fleet.drain(Duration::ZERO))).await;
            if let Err(error) = engine.shutdown_prepare(NODE_LEASE).await {
                cluster.planned_error(Invariant::NoErrors, began, "shutdown_prepare", &error);
            }
            let node = engine.identity();
            engine.shutdown().await;
            // A goodbye that the store has missed leaves the partitions to the lease.
            if cluster.is_member(node).await {
                return cluster.crash(&process);
            }
            process.end(&cluster.pipes);
            cluster.trace(format_args!("{} has left", process.address));
            cluster.unsettle(NEWS_TIME);
        });
        tokio::spawn(leave);
    }

    async fn is_member(&self, node: Option<NodeId>) -> bool {
        let rows = self.inspector.nodes().await.expect("nothing goes wrong here");
        rows.iter().any(|row| Some(row.node) == node && !row.dead)
    }
}
