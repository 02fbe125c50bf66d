//! Provides [`Engine`], a minimal stand-in for a node, with which tests write realistic data to a store.
//!
//! It decides commands with the core's rules on its own copy of the records. A test collects the resulting changes,
//! each paired with the index of its partition, and commits them as a batch. The engine keeps the epochs and commit
//! counts that the store [expects](Expected) in each batch. There are no actors and no background tasks.

use crate::TestStore;
use bytes::Bytes;
use leasehold_backend::{
    Backend, Batch, Clock, Entropy, Expected, ManualClock, Part, PartOutcome, SeededEntropy, StoreResult,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::{
    Claim, CommandSource, CompleteExecution, CreateExecution, FenceTriple, Operation, decide,
};
use leasehold_core::decision::{ChangeSet, Context, Merged};
use leasehold_core::ids::{AttemptId, ExecutionId, LaneId, LeaseId, Namespace, NodeId, WorkerId, WorkerInstanceId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Execution, Holder, Record, RecordKey};
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// The time at which every test starts.
pub const START: TimestampMs = TimestampMs(1_800_000_000_000);

/// Duration of node leases in tests.
pub const TTL_MS: u64 = 10_000;

/// Records of one partition.
type Records = HashMap<RecordKey, Record>;

/// One node on one store. It uses only the partitions of executions and flows, and names them by their index.
pub struct Engine<B: Backend> {
    /// The store.
    pub store: Arc<B>,
    /// The store's clock.
    pub clock: Arc<ManualClock>,
    /// The committing node.
    pub node: NodeId,
    /// The random number that the last [`Self::take`] has stored with its partitions. Their commits must repeat it.
    pub nonce: u64,
    /// The number of batches that the store has answered, which is the sequence number of the next one.
    pub batches: u64,
    /// The number of commits of each partition in its current epoch.
    pub seqs: HashMap<u16, u64>,
    /// The epoch of each partition that was taken.
    pub epochs: HashMap<u16, u64>,
    /// The nonce with which each partition was taken.
    nonces: HashMap<u16, u64>,
    entropy: SeededEntropy,
    /// The number of each partition's next event.
    events: HashMap<u16, u64>,
    /// The engine's own copy of the records, including changes that were decided but not committed.
    records: HashMap<u16, Records>,
}

impl<B: Backend> Engine<B> {
    /// Opens and prepares the store, and returns a node that owns the partitions 0 to 7.
    pub async fn at<P: TestStore<Store = B>>(test_store: &P) -> Self {
        Self::with(test_store, 1, &(0..8).collect::<Vec<_>>()).await
    }

    /// Opens and prepares the store, and returns a node that owns the given partitions. `seed` determines its id.
    pub async fn with<P: TestStore<Store = B>>(test_store: &P, seed: u64, partitions: &[u16]) -> Self {
        let clock = Arc::new(ManualClock::new(START));
        Self::on(test_store.open(&clock).await, clock, seed, partitions).await
    }

    /// Acts as [`Self::with`] on a store that is already open.
    pub async fn on(store: Arc<B>, clock: Arc<ManualClock>, seed: u64, partitions: &[u16]) -> Self {
        store.prepare(&PartitionConfig::default()).await.unwrap();
        Self::join(store, clock, seed, partitions).await
    }

    /// Registers a node on a prepared store, and takes those of the given partitions that no live node owns.
    pub async fn join(store: Arc<B>, clock: Arc<ManualClock>, seed: u64, partitions: &[u16]) -> Self {
        let entropy = SeededEntropy::new(seed);
        let node = NodeId::from_uuid(entropy.uuid());
        store.register_node(node, TTL_MS).await.unwrap();
        let mut engine = Self {
            store,
            clock,
            node,
            nonce: 0,
            batches: 0,
            seqs: HashMap::new(),
            epochs: HashMap::new(),
            nonces: HashMap::new(),
            entropy,
            events: HashMap::new(),
            records: HashMap::new(),
        };
        engine.take(partitions).await;
        engine
    }

    /// Another node on the same store.
    pub async fn neighbour(&self, seed: u64, partitions: &[u16]) -> Self {
        Self::join(Arc::clone(&self.store), Arc::clone(&self.clock), seed, partitions).await
    }

    /// Returns true if the store has the execution.
    pub async fn exists(&self, id: ExecutionId) -> bool {
        let loaded = self.store.load(id.home(), &[RecordKey::Execution(id.uuid())], &[]).await.unwrap();
        loaded.records[0].is_some()
    }

    /// Returns the executions of the first hundred inbox entries.
    pub async fn inbox(&self) -> Vec<ExecutionId> {
        self.store.inbox(None, 100).await.unwrap().into_iter().map(|entry| entry.execution).collect()
    }

    /// Takes partitions with a new nonce, and an epoch of at least 1000. The engine keeps its copy of their records.
    pub async fn take(&mut self, partitions: &[u16]) {
        self.nonce = self.entropy.next_u64();
        let partitions: Vec<_> = partitions.iter().copied().map(Partition::flow).collect();
        let taken = self.store.take_partitions(self.node, self.nonce, &partitions, 1000).await.unwrap();
        for taken in taken {
            self.epochs.insert(taken.partition.index, taken.epoch);
            self.events.insert(taken.partition.index, 1);
            self.seqs.insert(taken.partition.index, 0);
            self.nonces.insert(taken.partition.index, self.nonce);
        }
    }

    /// Drops the engine's own copy of the records, so that later commands are decided as if none existed.
    pub fn forget_records(&mut self) {
        self.records.clear();
    }

    /// Replaces the engine's own copy of an execution.
    pub fn adopt(&mut self, execution: Arc<Execution>) {
        let records = self.records.entry(execution.id.partition()).or_default();
        records.insert(RecordKey::Execution(execution.id.uuid()), Record::Execution(execution));
    }

    /// Returns a new execution id in this partition.
    pub fn id(&self, partition: u16) -> ExecutionId {
        ExecutionId::from_parts(partition, self.entropy.ordered_uuid(self.clock.now().0))
    }

    /// Returns the engine's own copy of an execution.
    pub fn execution(&self, id: ExecutionId) -> Arc<Execution> {
        match self.records[&id.partition()].get(&RecordKey::Execution(id.uuid())) {
            Some(Record::Execution(execution)) => Arc::clone(execution),
            other => panic!("{id}: {other:?}"),
        }
    }

    /// Decides a command and applies it to the engine's own copy, without committing it.
    ///
    /// Returns the index of the command's partition, its changes and its outcome.
    pub fn decide<O: Operation>(&mut self, operation: O) -> (u16, ChangeSet, O::Outcome) {
        let command = operation.into_command();
        let partition = command.subject().partition(&PartitionConfig::default()).index;
        let records = self.records.entry(partition).or_default();
        let context = Context { now: self.clock.now(), random: 0.5, promised_until: None };
        let decision = decide(&command, records, &context).decided().expect("everything is at hand");
        for change in &decision.changes.changes {
            match &change.new {
                Some(record) => records.insert(change.key.clone(), record.clone()),
                None => records.remove(&change.key),
            };
        }
        let outcome = O::outcome(decision.outcome.unwrap()).unwrap_or_else(|other| panic!("{other:?}"));
        (partition, decision.changes, outcome)
    }

    /// Decides a plain create.
    pub fn create(&mut self, id: ExecutionId) -> (u16, ChangeSet) {
        let (partition, changes, _) = self.decide(create_command(id));
        (partition, changes)
    }

    /// Decides a claim.
    pub fn claim(&mut self, id: ExecutionId) -> (u16, ChangeSet) {
        let (partition, changes, _) = self.decide(Claim {
            execution_id: id,
            worker_id: WorkerId::new("worker-1"),
            worker_instance_id: WorkerInstanceId::new("worker-1/0001"),
            holder: Holder::Node(self.node),
            capabilities: CapabilitySet::parse_offered(["gpu"]).unwrap(),
            request_id: None,
            lease_id: LeaseId::from_uuid(self.entropy.uuid()),
            attempt_id: AttemptId::from_uuid(self.entropy.uuid()),
            lease_ttl_ms: 30_000,
        });
        (partition, changes)
    }

    /// Decides a completion.
    pub fn complete(&mut self, id: ExecutionId) -> (u16, ChangeSet) {
        let fence = self.execution(id).lease.as_ref().unwrap().fence();
        let (partition, changes, _) = self.decide(CompleteExecution {
            execution_id: id,
            fence: FenceTriple::from(fence),
            attempt_index: None,
            result_payload: Some(Bytes::from_static(br#"{"sent":true}"#)),
            result_encoding: None,
            source: CommandSource::LeaseHolder,
        });
        (partition, changes)
    }

    /// Merges changes into a batch with one part per partition, under the epochs and commit counts that the engine has
    /// now.
    pub fn batch(&mut self, changes: Vec<(u16, ChangeSet)>) -> Batch {
        let mut merged: BTreeMap<u16, Merged> = BTreeMap::new();
        for (partition, changes) in changes {
            merged.entry(partition).or_default().absorb(changes);
        }
        let time = self.clock.now();
        let parts = merged
            .into_iter()
            .map(|(partition, mut merged)| {
                let changes = merged.take();
                let next = self.events.entry(partition).or_insert(1);
                let first_event = *next;
                *next += changes.events.len() as u64;
                let seq = self.seqs.get(&partition).copied().unwrap_or_default();
                let nonce = self.nonces.get(&partition).copied().unwrap_or_default();
                let epoch = self.epochs.get(&partition).copied().unwrap_or_default();
                let expected = Expected { partition: Partition::flow(partition), epoch, nonce, seq };
                Part { expected, time, first_event, changes }
            })
            .collect();
        Batch { node: self.node, seq: self.batches, parts }
    }

    /// Commits changes, and panics unless the store applies them all.
    pub async fn commit(&mut self, changes: Vec<(u16, ChangeSet)>) {
        let batch = self.batch(changes);
        let outcomes = self.send(&batch).await.unwrap();
        assert!(outcomes.iter().all(|outcome| *outcome == PartOutcome::Applied), "{outcomes:?}");
    }

    /// Sends a batch, and advances the commit count of each partition whose part was applied.
    pub async fn send(&mut self, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        let outcomes = self.store.commit(batch).await?;
        self.batches += 1;
        for (part, outcome) in batch.parts.iter().zip(&outcomes) {
            if *outcome == PartOutcome::Applied {
                *self.seqs.entry(part.expected.partition.index).or_default() += 1;
            }
        }
        Ok(outcomes)
    }

    /// Creates and commits one execution for each listed partition. For example, `[1; 5]` makes five in partition 1.
    pub async fn created(&mut self, partitions: impl IntoIterator<Item = u16>) -> Vec<ExecutionId> {
        let ids: Vec<ExecutionId> = partitions.into_iter().map(|partition| self.id(partition)).collect();
        let changes = ids.iter().map(|id| self.create(*id)).collect();
        self.commit(changes).await;
        ids
    }
}

/// Returns the node id that [`Engine::join`] derives from this seed.
pub fn engine_node(seed: u64) -> NodeId {
    NodeId::from_uuid(SeededEntropy::new(seed).uuid())
}

/// Returns a command that creates an execution in the lane `default`, without a policy or a key.
pub fn create_command(id: ExecutionId) -> CreateExecution {
    CreateExecution {
        execution_id: id,
        namespace: Namespace::new("tests"),
        lane_id: LaneId::new("default"),
        execution_kind: "send_mail".into(),
        input_payload: Bytes::from_static(br#"{"to":"somebody@example.org","subject":"hello","body":"a few words"}"#),
        payload_encoding: None,
        priority: 0,
        creator_identity: "tests".into(),
        idempotency_key: None,
        tags: BTreeMap::new(),
        policy_json: None,
        delay_until: None,
        execution_deadline_at: None,
    }
}
