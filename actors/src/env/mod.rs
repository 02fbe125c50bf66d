//! Defines [`Env`], which all actors of a node share: the store, the clock, randomness, the options and in-memory
//! state.
//!
//! | Modules | Job |
//! |---|---|
//! | `time`, `format` | The node's time, and the check of the store's format |
//! | `cache` | One memory limit for the records of all partitions |
//! | `pace`, `allowance`, `throttle` | Adapt timeouts, the size of calls and the rate of new work to a slow store |
//! | `store_error`, `store_health`, `stalls` | Classify the store's errors, and track its outages |
//! | `lost_commits`, `incidents` | Detect and record the commits that a failover has lost |
//! | `failure_log` | Logs failed executions and expired leases at a bounded rate |

pub(crate) mod allowance;
pub(crate) mod cache;
pub(crate) mod failure_log;
mod format;
pub(crate) mod incidents;
mod lost_commits;
#[cfg(any(test, feature = "chaos"))]
pub mod observer;
pub(crate) mod pace;
mod stalls;
pub(crate) mod store_error;
pub(crate) mod store_health;
pub(crate) mod throttle;
pub mod time;

use crate::cluster::{Cluster, ClusterOptions};
use crate::reads::ReadOrder;
use crate::reads::load_queue::LoadQueue;
use crate::shared::bulk_jobs::BulkJobSignals;
use crate::shared::commit_history::CommitHistory;
use crate::shared::logs::Logs;
use crate::shared::meters::Meters;
use crate::shared::retention::Retention;
use crate::shared::search::SearchPermits;
use crate::shared::shares::Shares;
use crate::shared::tails::Tails;
use crate::shared::workers::WorkerState;
use crate::supervision::{Scope, Tree};
use cache::Cache;
use failure_log::FailureLog;
use leasehold_backend::{Backend, Clock, Entropy, Hinter};
use leasehold_core::access::ApiKeyId;
use leasehold_core::command::SeedWaitpointHmacSecret;
use leasehold_core::command::flow::Limits;
use leasehold_core::ids::{NodeId, Runs};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_core::token::SecretHex;
#[cfg(any(test, feature = "chaos"))]
use leasehold_core::{command::Command, decision::Decision, partition::Partition};
#[cfg(any(test, feature = "chaos"))]
use observer::{MoveStep, Observation, Observer};
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;
use store_health::StoreHealth;
use time::PartitionClock;

/// The first key with which a partition signs waitpoint tokens. Once a partition has a key, only a rotation changes it.
#[derive(Clone, Debug)]
pub enum WaitpointKey {
    /// A random key, which is generated and stored when the first token is issued.
    Generated,
    /// A key from the configuration.
    Configured {
        /// The key's id.
        kid: String,
        /// 64 hexadecimal digits.
        secret_hex: SecretHex,
    },
    /// No key. Tokens can be issued only after somebody has installed one.
    Absent,
}

/// The id of a key that was generated.
pub const GENERATED_KID: &str = "k1";

impl WaitpointKey {
    /// Returns the command that installs the key in a partition, or `None` for [`Self::Absent`].
    pub fn seed(&self, partition: u16, entropy: &dyn Entropy) -> Option<SeedWaitpointHmacSecret> {
        match self {
            Self::Generated => {
                let bytes = [entropy.bytes(), entropy.bytes()].concat();
                let mut digits = String::with_capacity(64);
                for byte in bytes {
                    // Writing to a string cannot fail.
                    let _ = write!(digits, "{byte:02x}");
                }
                let kid = GENERATED_KID.to_owned();
                let secret_hex = SecretHex::new(digits);
                Some(SeedWaitpointHmacSecret { partition, kid, secret_hex })
            }
            Self::Configured { kid, secret_hex } => {
                Some(SeedWaitpointHmacSecret { partition, kid: kid.clone(), secret_hex: secret_hex.clone() })
            }
            Self::Absent => None,
        }
    }
}

/// Sizes, times and switches of an engine.
#[derive(Clone, Debug)]
pub struct EngineOptions {
    /// The store's partition counts, which never change.
    pub partitions: PartitionConfig,
    /// Duration of a node's lease without a heartbeat, 15 seconds by default.
    pub node_lease: Duration,
    /// Interval between heartbeats.
    pub heartbeat_every: Duration,
    /// Fires due timers and offers lost leases automatically. Off only in tests that drive each step explicitly.
    pub automatic: bool,
    /// Bytes of records and payloads a node keeps in memory.
    pub cache_bytes: usize,
    /// The ready executions that a partition keeps in memory for each lane and set of required capabilities.
    pub ready_window: usize,
    /// Timers kept in memory per partition.
    pub due_window: usize,
    /// The most executions whose due timers a partition applies at once.
    pub due_turn: usize,
    /// The most pending commands in one partition from callers without a lease.
    pub permits_partition: usize,
    /// The most pending commands in one partition from lease holders.
    pub permits_holders: usize,
    /// The most pending commands on the node from callers without a lease.
    pub permits_node: usize,
    /// The most pending creates on the node in one namespace.
    pub permits_namespace: usize,
    /// The longest that a caller waits while one of the limits on pending commands is reached.
    pub permit_wait: Duration,
    /// After this long an undecided command is dropped.
    pub command_deadline: Duration,
    /// The most executions that one claim takes from one partition. A claim for a prefetch may take up to 128.
    pub claim_batch: u32,
    /// The most rows that one commit writes for one partition.
    pub commit_rows: usize,
    /// Limits on the size of one decision, such as a cascade in a flow. Remaining work moves to a later decision.
    pub step_limits: Limits,
    /// The key that signs waitpoint tokens in a partition that has no key yet.
    pub waitpoint_key: WaitpointKey,
    /// The most partitions that are merged into one commit.
    pub commit_parts: usize,
    /// The interval at which the inbox is read even if no new entry was announced. It applies to stores with an inbox.
    pub inbox_sweep_every: Duration,
    /// The events that a subscriber may lag behind before it reads them from the store.
    pub event_buffer: usize,
}

impl Default for EngineOptions {
    fn default() -> Self {
        Self {
            partitions: PartitionConfig::default(),
            node_lease: Duration::from_secs(15),
            heartbeat_every: Duration::from_secs(5),
            automatic: true,
            cache_bytes: 64 << 20,
            ready_window: 256,
            due_window: 1024,
            due_turn: 64,
            permits_partition: 1024,
            permits_holders: 1024,
            permits_node: 16_384,
            permits_namespace: 8192,
            permit_wait: Duration::from_secs(1),
            command_deadline: Duration::from_secs(30),
            claim_batch: 16,
            commit_rows: 4096,
            step_limits: Limits::DEFAULT,
            waitpoint_key: WaitpointKey::Generated,
            commit_parts: 1024,
            inbox_sweep_every: Duration::from_millis(1500),
            event_buffer: 4096,
        }
    }
}

/// A callback that receives each decision before it is staged, with its command and its time.
#[cfg(any(test, feature = "chaos"))]
pub type Auditor = Arc<dyn Fn(&Command, &Decision, TimestampMs) + Send + Sync>;

/// A callback that receives a partition, its epoch and the changes that it stages, including those that the partition
/// has added to the decision.
#[cfg(any(test, feature = "chaos"))]
pub type StageAuditor = Arc<dyn Fn(Partition, u64, &leasehold_core::decision::ChangeSet) + Send + Sync>;

/// The environment that all actors share.
pub struct Env {
    /// The store.
    pub backend: Arc<dyn Backend>,
    /// The source of time.
    pub clock: Arc<dyn Clock>,
    /// The source of randomness.
    pub entropy: Arc<dyn Entropy>,
    /// The time that all partitions of the node use for their decisions. It follows the store's clock.
    pub time: PartitionClock,
    /// True if the node upgrades an older store although it is in a cluster.
    pub upgrades_store: bool,
    /// Sizes, times and switches.
    pub options: EngineOptions,
    /// Chooses the partitions of flows whose caller gives no id.
    pub new_flows: Runs,
    /// Chooses the partitions of executions outside flows whose caller gives no id.
    pub new_executions: Runs,
    /// True if the store has an inbox, into which applications write submits themselves.
    pub outside_writers: bool,
    /// Announces new inbox entries from within this process.
    pub announcements: Hinter,
    /// The runtime of the heartbeats. Without one they share the engine's, whose load may delay them.
    pub heartbeat_runtime: Option<tokio::runtime::Handle>,
    /// True if retention removes nothing, so that a test that skips time can still read finished executions.
    pub keeps_all: bool,
    /// The node's membership in a cluster, or `None` if it runs alone.
    pub(crate) cluster: Option<Arc<Cluster>>,

    /// The running actors and tasks, and their failures.
    pub(crate) tree: Arc<Tree>,
    /// The tasks that end with the node.
    pub(crate) tasks: Scope,

    // Shared by the partitions.
    /// Memory used by the cached records of all partitions.
    pub(crate) cache: Arc<Cache>,
    /// Orders the reads after a start.
    pub(crate) read_order: ReadOrder,
    /// The loads of records that wait to be merged into one call to the store.
    pub(crate) loads: LoadQueue,
    /// Has a receiver for each partition whose reconcilers are busy, so `closed()` waits until none is.
    pub(crate) outbound: tokio::sync::watch::Sender<()>,
    /// The cause of an ongoing store failure.
    pub(crate) store_health: StoreHealth,
    /// The duration of recent commits.
    pub(crate) pace: pace::Pace,
    /// The size limit of one commit, which shrinks while the store is slow.
    pub(crate) commit_allowance: allowance::Allowance,
    /// Holds new work back on a slow store.
    throttle: throttle::Throttle,
    /// Its reference count counts the timers that have fired and whose commit is not durable yet.
    pub(crate) fired_timers: Arc<()>,
    /// The periods in which the workers' reports could not be stored.
    pub(crate) stalls: stalls::Stalls,
    /// The ids under which this engine has owned partitions. Its fleets keep running when the id changes.
    pub(crate) incarnations: dashmap::DashSet<NodeId>,
    /// The periods in which this node is the only owner of each of its partitions. Live actors run only within them.
    pub(crate) terms: Arc<crate::apps::ownership_term::OwnershipTerms>,
    /// The commits that the store has acknowledged.
    pub(crate) commit_history: CommitHistory,
    /// Finds the acknowledged commits that the store has since lost.
    loss_check: lost_commits::LossCheck,
    /// The monotonic time at which a lagging replica was last reported.
    pub(crate) lag_reported_at: tokio::sync::Mutex<Option<Duration>>,
    /// For each rotated API key, roughly the last time at which a caller of this node used its old secret.
    pub(crate) old_secret_uses: dashmap::DashMap<ApiKeyId, TimestampMs>,
    /// Sums up failures for the log.
    pub(crate) failure_log: FailureLog,

    // One field for each service that has state. The service defines its type.
    /// The ends of the event logs, and their subscribers.
    pub(crate) log: Arc<Logs>,
    /// The state of the sweep that removes what has ended.
    pub(crate) retention: Retention,
    /// Recent pollers, and the signals of the duties for workers and lanes.
    pub(crate) workers: WorkerState,
    /// The turns that quota policies owe to waiters of a low priority.
    pub(crate) shares: Shares,
    /// Limits the reads of searches.
    pub(crate) search: SearchPermits,
    /// Wakes the duty of bulk jobs and its callers.
    pub(crate) bulk_jobs: BulkJobSignals,
    /// The id that the node had when it saw that the tag index is complete. A restore or a failover may undo part of
    /// the index, and also makes the node register under a new id.
    pub(crate) tags_complete_in: parking_lot::Mutex<Option<NodeId>>,
    /// Counts executions for stats and metrics.
    pub(crate) meters: Meters,
    /// The readers of streams.
    pub(crate) tails: Arc<Tails>,

    /// A callback that receives every decision.
    #[cfg(any(test, feature = "chaos"))]
    pub auditor: Option<Auditor>,
    /// A callback that receives every staged set of changes.
    #[cfg(any(test, feature = "chaos"))]
    pub stage_auditor: Option<StageAuditor>,
    /// A callback that receives epochs and the steps of moves.
    #[cfg(any(test, feature = "chaos"))]
    pub observer: Option<Observer>,
}

impl Env {
    /// Creates an environment whose partition time starts at the clock's current time.
    pub fn new(
        backend: Arc<dyn Backend>,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
        options: EngineOptions,
    ) -> Self {
        let time = PartitionClock::new(clock.clone());
        let outside_writers = backend.watch().is_some();
        let new_flows = Runs::new(options.partitions);
        let new_executions = Runs::new(options.partitions);
        let cache = Arc::new(Cache::new(options.cache_bytes, options.partitions.num_flow_partitions));
        let tree = Tree::new(clock.clone());

        Self {
            // A panic needs no handler here, because each of these tasks responds to its own waiters.
            tasks: Scope::new(&tree, None, drop),
            tree,
            retention: Retention::default(),
            workers: WorkerState::default(),
            shares: Shares::default(),
            log: Logs::new(&options.partitions, options.event_buffer),
            read_order: ReadOrder::new(&clock),
            loads: LoadQueue::default(),
            search: SearchPermits::default(),
            bulk_jobs: BulkJobSignals::default(),
            tags_complete_in: parking_lot::Mutex::default(),
            store_health: StoreHealth::new(clock.clone()),
            pace: pace::Pace::default(),
            commit_allowance: allowance::Allowance::default(),
            throttle: throttle::Throttle::default(),
            fired_timers: Arc::default(),
            stalls: stalls::Stalls::default(),
            incarnations: dashmap::DashSet::new(),
            terms: Arc::default(),
            commit_history: CommitHistory::new(&options.partitions),
            loss_check: lost_commits::LossCheck::default(),
            lag_reported_at: tokio::sync::Mutex::default(),
            old_secret_uses: dashmap::DashMap::new(),
            failure_log: FailureLog::default(),
            meters: Meters::new(options.partitions.num_flow_partitions, (clock.monotonic(), time.now())),
            backend,
            clock,
            entropy,
            time,
            options,
            new_flows,
            outbound: tokio::sync::watch::Sender::new(()),
            new_executions,
            cache,
            outside_writers,
            tails: Arc::default(),
            announcements: Hinter::default(),
            upgrades_store: false,
            heartbeat_runtime: None,
            keeps_all: false,
            cluster: None,
            #[cfg(any(test, feature = "chaos"))]
            auditor: None,
            #[cfg(any(test, feature = "chaos"))]
            stage_auditor: None,
            #[cfg(any(test, feature = "chaos"))]
            observer: None,
        }
    }

    /// Returns the number of claims that have found work, and of those among them that waited for a read.
    pub fn claims_and_waits(&self) -> [u64; 2] {
        self.read_order.claims_and_waits()
    }

    /// Makes the node a member of the cluster on its store.
    #[must_use]
    pub fn clustered(mut self, options: ClusterOptions) -> Self {
        let cluster = Cluster::new(options, self.entropy.uuid());
        self.new_flows = Runs::near(self.options.partitions, cluster.homes.clone());
        self.new_executions = Runs::near(self.options.partitions, cluster.homes.clone());
        self.meters.count_only_own();
        self.cluster = Some(Arc::new(cluster));
        self
    }
}

#[cfg(any(test, feature = "chaos"))]
impl Env {
    /// Makes the next `count` tasks of a kind panic when they start. `describe_supervision` lists the kinds.
    ///
    /// # Panics
    ///
    /// If there is no such kind.
    pub fn plant_panics(&self, kind: &str, count: u64) {
        let role = crate::supervision::Role::ALL.iter().find(|role| role.path() == kind);
        self.tree.plant_panics(*role.expect("a kind of the tree"), count);
    }

    /// Passes an observation to the simulation's observer, if there is one.
    pub(crate) fn observe(&self, observation: impl FnOnce() -> Observation) {
        if let Some(observer) = &self.observer {
            observer(observation());
        }
    }

    /// Reports that the move of some partitions has reached a step.
    pub(crate) fn observe_move(
        &self,
        step: MoveStep,
        [previous_owner, receiver]: [NodeId; 2],
        partitions: impl Iterator<Item = Partition>,
    ) {
        self.observe(|| Observation::Moving {
            step,
            giver: previous_owner,
            receiver,
            partitions: partitions.collect(),
        });
    }
}

impl std::fmt::Debug for Env {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Env").field("options", &self.options).finish_non_exhaustive()
    }
}
