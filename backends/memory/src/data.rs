//! Holds the data of the memory store, which all simulated nodes share and which outlives each of them.
//!
//! Tests also use this module to make the store resemble one of the real ones, and to simulate restores and failovers.
//!
//! A commit has one [`Part`] for each partition that it changes. A part is applied only if it matches the partition's
//! [*head*](leasehold_backend::Expected): its epoch, its owner's random number and its commit count. A *late* commit is
//! one that a fault holds back, so that it arrives after its sender has stopped waiting.

use crate::fault::LateAfter;
use crate::inbox::InboxRows;
use crate::nodes::Nodes;
use crate::partition::PartitionData;
use leasehold_backend::upgrade::{FORMAT, FORMAT_BEFORE_SWITCH};
use leasehold_backend::{
    Acknowledged, Batch, Clock, NodeRow, Part, PartOutcome, Prerequisite, Setting, StoreError, StoreIdentity,
    StoreResult,
};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::tag_index::{TagEntry, TagProgress};
use leasehold_core::record::{BlobKey, Record, RecordKey};
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

const SCHEMA_VERSION: u32 = 1;

/// The shared data of a simulated store. Clones are the same store.
#[derive(Clone, Debug)]
pub struct MemoryStore {
    data: Arc<Mutex<Data>>,
}

/// The outcomes of commits that were still in flight when their sender got an unknown outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LateCommits {
    /// Commits still on their way.
    pub pending: usize,
    /// Parts that arrived and were applied.
    pub landed: u64,
    /// Parts that arrived and were refused by their partition's head.
    pub refused: u64,
}

/// The moment at which a late commit reaches the store.
#[derive(Debug)]
enum Arrival {
    /// After this many further calls have overtaken it.
    AfterCalls(u32),
    /// At this monotonic time.
    At(Duration),
}

/// A commit that is still in flight, although its sender has got an unknown outcome.
#[derive(Debug)]
struct Late {
    batch: Batch,
    arrival: Arrival,
}

/// The state behind the store's lock.
#[derive(Debug)]
pub(crate) struct Data {
    store_id: Uuid,
    /// The format in which the store was created.
    born_format: u32,
    /// True if the store offers reads of many partitions in one call.
    pub reads_jointly: bool,
    /// The number of committers per node.
    pub committers: usize,
    /// True if each partition can lose its latest commits independently of the others.
    pub is_sharded: bool,
    /// The partition whose replica receives nothing.
    pub lagging: Option<Partition>,
    pub format: u32,
    /// The partition counts, once the store is prepared.
    config: Option<PartitionConfig>,
    pub nodes: Nodes,
    pub settings: BTreeMap<Setting, Vec<u8>>,
    pub partitions: BTreeMap<Partition, PartitionData>,
    /// `None` if the store has no inbox.
    pub inbox: Option<InboxRows>,
    late: Vec<Late>,
    /// The outcomes of the late commits that have arrived.
    counts: LateCommits,
    /// The applied parts, once a test has asked for them.
    history: Option<Vec<Part>>,
}

impl MemoryStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::with_identity(Uuid::from_u128(1))
    }

    /// An empty store with an identity of its own, for tests with several.
    pub fn with_identity(store_id: Uuid) -> Self {
        let data = Data {
            store_id,
            born_format: FORMAT,
            reads_jointly: false,
            committers: 1,
            is_sharded: false,
            lagging: None,
            format: FORMAT,
            config: None,
            nodes: Nodes::default(),
            settings: BTreeMap::new(),
            partitions: BTreeMap::new(),
            inbox: None,
            late: Vec::new(),
            counts: LateCommits::default(),
            history: None,
        };
        Self { data: Arc::new(Mutex::new(data)) }
    }

    /// Keeps every part that is applied from now on.
    pub fn keep_commits(&self) {
        self.with(|data| data.history = Some(Vec::new()));
    }

    /// Returns the parts that were applied since the last call, in order.
    pub fn take_commits(&self) -> Vec<Part> {
        self.with(|data| data.history.as_mut().map_or_default(std::mem::take))
    }

    /// Gives the store an inbox, into which applications can insert, as on the SQL stores.
    #[must_use]
    pub fn with_outside_writers(self) -> Self {
        self.with(|data| {
            data.inbox.get_or_insert_default();
        });
        self
    }

    /// Lets the store read many partitions in one call, as PostgreSQL does.
    #[must_use]
    pub fn with_joint_reads(self) -> Self {
        self.with(|data| data.reads_jointly = true);
        self
    }

    /// Sets the number of committers per node.
    #[must_use]
    pub fn with_committers(self, count: usize) -> Self {
        self.with(|data| data.committers = count);
        self
    }

    /// Makes the store look as if it was created in format 2 and then upgraded.
    #[must_use]
    pub fn upgraded(self) -> Self {
        self.with(|data| data.born_format = 2);
        self
    }

    /// Gives the store format 3, the oldest that a running node can upgrade.
    #[must_use]
    pub fn before_switch(self) -> Self {
        self.of_format(FORMAT_BEFORE_SWITCH)
    }

    /// Makes the store look as if it was created in this format, and never upgraded.
    #[must_use]
    pub fn of_format(self, format: u32) -> Self {
        self.with(|data| {
            data.born_format = format;
            data.format = format;
        });
        self
    }

    /// Removes the tag index, so that the executions look as if format 6 had stored them.
    pub fn remove_tag_index(&self) {
        let stays = |record: &Record| record.named::<TagEntry>().is_none() && record.named::<TagProgress>().is_none();
        self.with(|data| {
            for partition in data.partitions.values_mut() {
                partition.listed.retain(|_, record| stays(record));
                partition.records.retain(|_, record| stays(record));
                for record in partition.records.values_mut() {
                    if let Record::Execution(execution) = record {
                        *execution = Arc::new(TagEntry::unmarked(execution));
                    }
                }
            }
        });
    }

    /// Registers a node as an older release does. Returns false if the store has the newest format, which locks such
    /// releases out.
    pub fn register_older(&self, node: NodeId, expires_at: TimestampMs) -> bool {
        self.with(|data| {
            let is_admitted = data.format < FORMAT;
            if is_admitted {
                data.nodes.register_older(node, expires_at);
            }
            is_admitted
        })
    }

    /// Copies all partitions, and returns the function that puts the copy back, as the restore of a backup does.
    pub fn back_up(&self) -> impl Fn() + use<> {
        let store = self.clone();
        let copy = self.with(|data| data.partitions.clone());
        move || store.with(|data| data.partitions.clone_from(&copy))
    }

    /// Makes each partition a shard with its own replica, as in a Valkey Cluster.
    #[must_use]
    pub fn sharded(self) -> Self {
        self.with(|data| data.is_sharded = true);
        self
    }

    /// Holds back the replication of one partition, or of none.
    pub fn set_lagging(&self, partition: Option<Partition>) {
        self.with(|data| data.lagging = partition);
    }

    /// Acts as [`Self::back_up`] for one partition. Putting it back is the failover of one shard.
    pub fn back_up_partition(&self, partition: Partition) -> impl Fn() + use<> {
        let store = self.clone();
        let copy = self.with(|data| data.partitions.get(&partition).cloned().unwrap_or_default());
        move || store.with(|data| data.partitions.entry(partition).or_default().clone_from(&copy))
    }

    /// Returns the keys of all records and blobs of a partition.
    pub fn keys(&self, partition: Partition) -> (Vec<RecordKey>, Vec<BlobKey>) {
        let keys =
            |found: &PartitionData| (found.records.keys().cloned().collect(), found.blobs.keys().copied().collect());
        self.with(|data| data.partitions.get(&partition).map_or_default(keys))
    }

    /// Returns the epoch under which a partition accepts commits.
    pub fn epoch(&self, partition: Partition) -> Option<u64> {
        self.with(|data| data.partitions.get(&partition).map(|stored| stored.head.epoch))
    }

    /// Returns the outcomes of late commits so far.
    pub fn late_commits(&self) -> LateCommits {
        self.with(|data| LateCommits { pending: data.late.len(), ..data.counts })
    }

    pub(crate) fn with<T>(&self, f: impl FnOnce(&mut Data) -> T) -> T {
        f(&mut self.data.lock())
    }
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new()
    }
}

impl Data {
    /// Returns true if a simulated restore or failover has lost this acknowledged part.
    pub fn has_lost(&self, part: &Acknowledged) -> bool {
        self.partitions.get(&part.expected.partition).is_none_or(|partition| partition.has_lost(part))
    }

    /// Applies a batch, unless the store has lost one of the earlier commits that it depends on.
    pub fn commit_if(&mut self, batch: &Batch, prerequisites: &[Prerequisite]) -> StoreResult<Vec<PartOutcome>> {
        if prerequisites.iter().any(|needed| self.has_lost(&needed.commit)) {
            return Err(Prerequisite::lost());
        }
        self.commit(batch)
    }

    /// Stores the partition counts on first use, and rejects other counts afterwards.
    pub fn prepare(&mut self, config: PartitionConfig) -> StoreResult<StoreIdentity> {
        config.validate().map_err(|error| StoreError::refused(error.to_string()))?;
        match &self.config {
            Some(stored) if *stored != config => Err(StoreError::refused(format!(
                "the store was created for {stored:?} and cannot be used with {config:?}"
            ))),
            _ => {
                self.config = Some(config);
                Ok(StoreIdentity {
                    store_id: self.store_id,
                    schema_version: SCHEMA_VERSION,
                    born_format: self.born_format,
                })
            }
        }
    }

    /// Upgrades the store to the newest format, and marks the nodes of older releases as dead.
    ///
    /// `gone` lists the nodes that the caller knows to have stopped. Any other older node may still run. If there is
    /// one, this changes nothing and returns all older nodes.
    pub fn switch_format(&mut self, gone: &[NodeRow], now: TimestampMs) -> Vec<NodeRow> {
        let older = self.nodes.older();
        if older.iter().any(|row| !gone.contains(row)) {
            return older;
        }
        for row in older {
            self.nodes.bury(row.node, now, true);
        }
        self.format = FORMAT;
        Vec::new()
    }

    /// Returns the partition counts.
    pub fn config(&self) -> StoreResult<PartitionConfig> {
        self.config.ok_or_else(|| StoreError::refused("the store has not been prepared"))
    }

    /// Returns true if `node` may take a partition from this owner.
    pub fn may_take(&self, node: NodeId, owner: Option<NodeId>) -> bool {
        owner.is_none_or(|owner| owner == node || !self.nodes.is_alive(owner))
    }

    /// Applies a batch. All parts are checked before any is written, so an error leaves the store unchanged.
    pub fn commit(&mut self, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        let ascending = batch.parts.windows(2).all(|pair| pair[0].expected.partition < pair[1].expected.partition);
        if !ascending {
            return Err(StoreError::permanent("the parts of a batch are not in ascending order of partition"));
        }

        let mut outcomes = Vec::with_capacity(batch.parts.len());
        for part in &batch.parts {
            let partition = self.partitions.get(&part.expected.partition);
            let Some(partition) = partition.filter(|partition| partition.expects(&part.expected)) else {
                outcomes.push(PartOutcome::Refused);
                continue;
            };
            if let Some(obstacle) = partition.obstacle(part) {
                return Err(StoreError::permanent(obstacle));
            }
            outcomes.push(PartOutcome::Applied);
        }

        for (part, outcome) in batch.parts.iter().zip(&outcomes) {
            if *outcome == PartOutcome::Applied {
                self.partitions.entry(part.expected.partition).or_default().apply(part);
                if let Some(history) = &mut self.history {
                    history.push(part.clone());
                }
                if let Some(inbox) = &mut self.inbox {
                    inbox.remove(&part.changes.inbox);
                }
            }
        }
        Ok(outcomes)
    }

    /// Holds a batch back, so that it arrives late.
    pub fn delay(&mut self, batch: Batch, after: LateAfter, clock: &dyn Clock) {
        let arrival = match after {
            LateAfter::Calls(calls) => Arrival::AfterCalls(calls),
            LateAfter::Ms(ms) => Arrival::At(clock.monotonic() + Duration::from_millis(ms)),
        };
        self.late.push(Late { batch, arrival });
    }

    /// Applies the late commits that are due, in the order in which they were sent. Every call does this first, so no
    /// timer is needed.
    pub fn arrive(&mut self, clock: &dyn Clock) {
        let now = clock.monotonic();
        let mut waiting = Vec::new();
        for mut late in std::mem::take(&mut self.late) {
            let arrived = match &mut late.arrival {
                Arrival::AfterCalls(calls) if *calls == 0 => true,
                Arrival::AfterCalls(calls) => {
                    *calls -= 1;
                    false
                }
                Arrival::At(at) => *at <= now,
            };
            if !arrived {
                waiting.push(late);
                continue;
            }

            // The sender has stopped waiting, so an error is dropped.
            for outcome in self.commit(&late.batch).unwrap_or_default() {
                match outcome {
                    PartOutcome::Applied => self.counts.landed += 1,
                    PartOutcome::Refused | PartOutcome::Failed(_) => self.counts.refused += 1,
                }
            }
        }
        self.late = waiting;
    }
}
