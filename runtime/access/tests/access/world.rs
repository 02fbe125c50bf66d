//! An engine with its access. Time stands still, and by default no timer fires by itself.
//!
//! The tests pause tokio's clock, which then moves only while every task waits. That shows when a call is stuck.

use async_trait::async_trait;
use leasehold_access::{Access, AccessOptions, Denial, Guarded};
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_contract::*;
use leasehold_core::access::{AuditCall, AuditId, EndedLogins};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{ExecutionId, FlowId, LaneId, Namespace, WorkerId, WorkerInstanceId};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_memory::{FaultPlan, MemoryBackend, MemoryStore};
use leasehold_platform::{Clock, Entropy, ManualClock, SeededEntropy};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use uuid::Uuid;

pub const ROOT: &str = "the-root-token-0123456789abcdef";

pub fn partitions() -> PartitionConfig {
    PartitionConfig { num_flow_partitions: 2, ..PartitionConfig::default() }
}

/// Returns the output of a future, or none once every task waits.
pub async fn unless_stuck<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout(Duration::from_secs(3600), future).await.ok()
}

/// Waits until every task waits.
pub async fn settle() {
    unless_stuck(std::future::pending::<()>()).await;
}

/// Returns the items that a feed has at hand.
pub async fn drain<T>(feed: &mut Feed<T>) -> Vec<EngineResult<T>> {
    let mut items = Vec::new();
    while let Some(Some(item)) = unless_stuck(feed.next()).await {
        items.push(item);
    }
    items
}

/// Returns `ok`, or the code that a client would see.
pub fn code<T>(answer: EngineResult<T>) -> &'static str {
    answer.err().map_or("ok", |error| Denial::of(&error).map_or_else(|| error.code(), Denial::code))
}

/// Random numbers that a test can start again.
pub struct Reseeded(Mutex<SeededEntropy>);

impl Reseeded {
    pub fn seed(&self, seed: u64) {
        *self.0.lock().unwrap() = SeededEntropy::new(seed);
    }
}

impl Entropy for Reseeded {
    fn next_u64(&self) -> u64 {
        self.0.lock().unwrap().next_u64()
    }
}

#[derive(Clone, Copy)]
pub enum Health {
    Well,
    Failing,
    Hanging,
}

/// The engine's store of keys, which counts its reads and can be away.
pub struct Spy {
    engine: EngineHandle,
    reads: AtomicU64,
    health: Mutex<Health>,
}

impl Spy {
    /// Returns the reads since the last call.
    pub fn reads(&self) -> u64 {
        self.reads.swap(0, Ordering::Relaxed)
    }

    pub fn set(&self, health: Health) {
        *self.health.lock().unwrap() = health;
    }

    async fn answer(&self) -> EngineResult<()> {
        let health = *self.health.lock().unwrap();
        match health {
            Health::Well => Ok(()),
            Health::Failing => Err(EngineError::Timeout { op: "load", elapsed_ms: 0 }),
            Health::Hanging => std::future::pending().await,
        }
    }
}

#[async_trait]
impl Keystore for Spy {
    fn now(&self) -> TimestampMs {
        Keystore::now(&self.engine)
    }

    async fn load_api_key(&self, id: ApiKeyId) -> EngineResult<Option<Arc<ApiKey>>> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.answer().await?;
        self.engine.load_api_key(id).await
    }

    async fn note_api_key_use(&self, id: ApiKeyId) -> EngineResult<()> {
        self.engine.note_api_key_use(id).await
    }

    async fn signing_secret(&self) -> EngineResult<SigningSecret> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.answer().await?;
        self.engine.signing_secret().await
    }

    async fn begin_audit(&self, call: &AuditCall) -> EngineResult<Option<AuditId>> {
        self.begin_audit_with(call, None).await
    }

    async fn begin_audit_with(&self, call: &AuditCall, detail: Option<&str>) -> EngineResult<Option<AuditId>> {
        self.answer().await?;
        self.engine.begin_audit_with(call, detail).await
    }

    async fn load_ended_logins(&self, issuer: Option<ApiKeyId>) -> EngineResult<EndedLogins> {
        self.answer().await?;
        self.engine.load_ended_logins(issuer).await
    }

    async fn end_login(&self, issuer: Option<ApiKeyId>, expires_at: TimestampMs) -> EngineResult<()> {
        self.engine.end_login(issuer, expires_at).await
    }

    async fn end_audit(&self, id: Option<AuditId>, call: &AuditCall, outcome: &str) {
        self.engine.end_audit(id, call, outcome).await;
    }
}

pub struct World {
    /// The engine without a guard.
    pub engine: Arc<dyn Engine>,
    pub access: Access,
    pub backend: Arc<MemoryBackend>,
    pub clock: Arc<ManualClock>,
    pub entropy: Arc<Reseeded>,
    pub keys: Arc<Spy>,
}

impl World {
    pub async fn new() -> Self {
        Self::with_timers(false).await
    }

    pub async fn with_timers(automatic: bool) -> Self {
        let clock = Arc::new(ManualClock::new(TimestampMs(1_700_000_000_000)));
        let backend = Arc::new(MemoryBackend::with_faults(MemoryStore::new(), clock.clone(), FaultPlan::new()));
        let options = EngineOptions {
            partitions: partitions(),
            automatic,
            // The clock is moved in leaps, which must not cost the node its lease.
            node_lease: Duration::from_hours(240),
            heartbeat_every: Duration::from_hours(72),
            ..EngineOptions::default()
        };
        let entropy = Arc::new(Reseeded(Mutex::new(SeededEntropy::new(7))));
        let handle = EngineHandle::start(Env::new(backend.clone(), clock.clone(), entropy.clone(), options));
        let handle = handle.await.unwrap();
        let keys = Arc::new(Spy { engine: handle.clone(), reads: AtomicU64::new(0), health: Mutex::new(Health::Well) });
        let engine: Arc<dyn Engine> = Arc::new(handle);
        let mut world = Self { access: Access::open(engine.clone()), engine, backend, clock, entropy, keys };
        world.access = world.other_access(|_| {});
        settle().await;
        world
    }

    /// Returns an access as another node has it.
    pub fn other_access(&self, change: impl FnOnce(&mut AccessOptions)) -> Access {
        let mut options = AccessOptions::default();
        options.token = Some(ROOT.to_owned());
        options.clock = Some(self.clock.clone());
        options.keystore = Some(self.keys.clone());
        change(&mut options);
        Access::new(self.engine.clone(), options)
    }

    pub fn now(&self) -> TimestampMs {
        self.clock.now()
    }

    pub async fn advance(&self, ms: u64) {
        self.clock.advance(ms);
        settle().await;
    }

    /// Creates a key, and returns its secret.
    pub async fn secret(&self, args: CreateApiKey) -> String {
        self.engine.create_api_key(args).await.unwrap().secret.reveal().to_owned()
    }

    pub async fn guard(&self, bearer: &str) -> Guarded {
        self.access.guard(self.access.resolve(Some(bearer.as_bytes()), None).await.unwrap())
    }

    pub async fn key(&self, args: CreateApiKey) -> Guarded {
        self.guard(&self.secret(args).await).await
    }

    /// Returns the engine for a key with all scopes, confined to the namespace of its name.
    pub async fn tenant(&self, name: &str) -> Guarded {
        self.key(confined(name)).await
    }

    /// Lets retention remove an ended execution, so that its id is free.
    pub async fn remove(&self, id: ExecutionId) {
        self.engine.set_retention(SetRetention { max_age_ms: Some(1000), ..SetRetention::default() }).await.unwrap();
        self.advance(2000).await;
        self.engine.trim_retention(TrimRetention::default()).await.unwrap();
        assert_eq!(self.engine.read_execution_state(id).await, Ok(None));
    }
}

/// Reads arguments as a route would.
macro_rules! args {
    ($type:ty, $($json:tt)+) => {
        serde_json::from_str::<$type>(&serde_json::json!($($json)+).to_string()).unwrap()
    };
}
pub(crate) use args;

pub fn confined(name: &str) -> CreateApiKey {
    let mut args = CreateApiKey::new(name, Role::Admin);
    args.namespace = Some(namespace(name));
    args
}

pub fn namespace(name: &str) -> Namespace {
    name.parse().unwrap()
}

pub fn lane(name: &str) -> LaneId {
    name.parse().unwrap()
}

pub const fn id(number: u128) -> ExecutionId {
    ExecutionId::from_parts(0, Uuid::from_u128(number))
}

/// Returns the id of a flow whose members may have the ids of [`id`].
pub fn flow_id(number: usize) -> FlowId {
    (1..).map(|n| FlowId::from(Uuid::from_u128(n))).filter(|id| partitions().of_flow(*id) == 0).nth(number).unwrap()
}

pub fn create(execution_id: ExecutionId, in_namespace: &str, in_lane: &str) -> CreateExecution {
    CreateExecution {
        execution_id,
        namespace: namespace(in_namespace),
        lane_id: lane(in_lane),
        execution_kind: "work".into(),
        input_payload: "1".into(),
        payload_encoding: None,
        priority: 0,
        creator_identity: "".into(),
        idempotency_key: None,
        tags: BTreeMap::new(),
        policy_json: None,
        delay_until: None,
        execution_deadline_at: None,
    }
}

pub fn flow(flow_id: FlowId, in_namespace: &str, members: Vec<CreateExecution>) -> FlowSpec {
    let node =
        |execution: CreateExecution| FlowNodeSpec { name: execution.execution_id.plain(), execution, policy: None };
    let nodes = members.into_iter().map(node).collect();
    FlowSpec { flow_id, flow_kind: "chain".to_owned(), namespace: namespace(in_namespace), nodes, edges: Vec::new() }
}

pub fn schedule(in_lane: &str) -> PutSchedule {
    let (mut args, mut execution) = (PutSchedule::new("nightly"), ScheduledExecution::new("work"));
    execution.lane_id = Some(lane(in_lane));
    (args.every_ms, args.execution) = (Some(3_600_000), Some(execution));
    args
}

pub fn poll(from: &str) -> PollTasks {
    PollTasks {
        lanes: vec![lane(from)],
        worker_id: WorkerId::new("worker"),
        worker_instance_id: WorkerInstanceId::new("worker-1"),
        capabilities: CapabilitySet::parse_offered([STEPS_CAPABILITY]).unwrap(),
        credits: 1,
        prefetch: 0,
        lease_ttl_ms: 600_000,
        max_wait: Duration::ZERO,
        request_id: None,
    }
}

/// Creates an execution and claims it.
pub async fn running(engine: &dyn Engine, args: CreateExecution) -> (ClaimedExecution, Handle) {
    let from = poll(args.lane_id.as_str());
    engine.create_execution(args).await.unwrap();
    let claimed = engine.poll_tasks(from).await.unwrap().remove(0).claimed;
    let handle = claimed.handle(BackendTag::Memory);
    (claimed, handle)
}

/// Returns the first write of a journal.
pub fn write(claimed: &ClaimedExecution, entries: Vec<NewEntry>) -> WriteSteps {
    let mut args = WriteSteps::new(claimed.execution_id, claimed.fence(), 1, 0);
    args.entries = entries;
    args
}

pub fn spawn(child: ChildRequest) -> NewEntry {
    let mut entry = NewEntry::named(EntryKind::Spawn, "child");
    entry.child = Some(Box::new(child));
    entry
}

pub fn undoable(undo: ChildRequest) -> NewEntry {
    let mut entry = NewEntry::named(EntryKind::Result, "step").with_value("1");
    entry.undo = Some(Box::new(undo));
    entry
}
