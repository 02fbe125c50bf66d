//! Implements one node's connection to the memory store.
//!
//! The memory store keeps all data in this process, for simulations and tests. Each trait method passes a closure to a
//! helper in `call.rs`: `read` for loads and scans, or `ownership` for calls about nodes and partitions. The helper
//! injects any fault that the test has planned for that type of call, and runs the closure under the store's lock.

use crate::connection::Wire;
use crate::data::{Data, MemoryStore};
use crate::inbox::{self, InboxRows};
use crate::partition::PartitionData;
use crate::plan::FaultPlan;
use crate::size::Measured;
use leasehold_backend::{
    Acknowledged, Batch, Clock, Commits, DueEntry, Hints, Inbox, InboxEntry, KeyPage, Lifecycle, Membership, NodeRow,
    Ownership, PAGE_MAX, Part, PartOutcome, Prerequisite, Queues, ReadyGroup, Replication, Scans, StoreError,
    StoreIdentity, StoreResult, Taken, kept_bounds, key_cursor, split_key_cursor,
};
use leasehold_core::error::EngineError;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{ExecutionId, LaneId, NodeId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Execution, Record, RecordKey, RecordRange};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use parking_lot::Mutex;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;
use uuid::Uuid;

/// One node's connection to a [`MemoryStore`].
///
/// All backends of a store must have the same clock, which serves as the store's clock.
pub struct MemoryBackend {
    pub(crate) store: MemoryStore,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) faults: FaultPlan,
    /// The simulated network. Without it, calls take no time.
    pub(crate) wire: OnceLock<Arc<Wire>>,
    pub(crate) crashed: AtomicBool,
    pub(crate) frozen: AtomicBool,
    /// Wakes the calls that a freeze has held back, in their original order, so that a seed reproduces the run.
    pub(crate) thawed: Notify,
    // The public methods of the same names explain these counters.
    pub(crate) requests: AtomicU64,
    pub(crate) reads: AtomicU64,
    pub(crate) entries_read: AtomicU64,
    pub(crate) records_read: AtomicU64,
    pub(crate) executions_read: AtomicU64,
    pub(crate) heartbeat_failed_at: Mutex<Option<Duration>>,
    exclusive: bool,
}

impl MemoryBackend {
    /// Returns a connection without faults. Use [`Self::faults`] to add some.
    pub fn new(store: MemoryStore, clock: Arc<dyn Clock>) -> Self {
        Self::with_faults(store, clock, FaultPlan::new())
    }

    /// Returns the monotonic time of the last heartbeat into which a fault was injected.
    pub fn heartbeat_failed_at(&self) -> Option<Duration> {
        *self.heartbeat_failed_at.lock()
    }

    /// Returns a connection with a fault plan, which other connections may share.
    pub fn with_faults(store: MemoryStore, clock: Arc<dyn Clock>, faults: FaultPlan) -> Self {
        Self {
            store,
            clock,
            faults,
            wire: OnceLock::new(),
            crashed: AtomicBool::new(false),
            frozen: AtomicBool::new(false),
            thawed: Notify::new(),
            requests: AtomicU64::new(0),
            reads: AtomicU64::new(0),
            entries_read: AtomicU64::new(0),
            records_read: AtomicU64::new(0),
            executions_read: AtomicU64::new(0),
            heartbeat_failed_at: Mutex::default(),
            exclusive: false,
        }
    }

    /// Simulates the end of the node's process. From now on, no call returns.
    pub fn crash(&self) {
        self.crashed.store(true, Ordering::SeqCst);
    }

    /// Holds back all calls and answers on this connection until [`Self::thaw`].
    pub fn freeze(&self) {
        self.frozen.store(true, Ordering::SeqCst);
    }

    /// Releases the calls and answers that [`Self::freeze`] held back.
    pub fn thaw(&self) {
        self.frozen.store(false, Ordering::SeqCst);
        self.thawed.notify_waiters();
    }

    /// Counts the calls on this connection that reached the store.
    pub fn requests(&self) -> u64 {
        self.requests.load(Ordering::Relaxed)
    }

    /// Simulates a store such as SQLite, where opening it proves that the previous node is gone. The test must make
    /// sure of that.
    #[must_use]
    pub fn exclusively(self) -> Self {
        Self { exclusive: true, ..self }
    }

    /// Counts the loads and scans begun on this connection.
    pub fn reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }

    /// Counts the executions that `list_newest` has returned on this connection.
    pub fn entries_read(&self) -> u64 {
        self.entries_read.load(Ordering::Relaxed)
    }

    /// Counts the records that `load` was asked for, and that `scan_kept` has returned, on this connection.
    pub fn records_read(&self) -> u64 {
        self.records_read.load(Ordering::Relaxed)
    }

    /// Returns the plan of faults to inject.
    pub const fn faults(&self) -> &FaultPlan {
        &self.faults
    }

    /// Returns the node's simulated network connections. The first call creates them, and from then on they limit how
    /// many calls run at once.
    pub fn wire(&self) -> &Wire {
        self.wire.get_or_init(|| Arc::new(Wire::new(self.clock.clone())))
    }

    /// The store behind it.
    pub const fn store(&self) -> &MemoryStore {
        &self.store
    }

    /// Reads from one partition; one that was never written is empty.
    pub(crate) async fn read_partition<T: Default + Measured>(
        &self,
        partition: Partition,
        f: impl FnOnce(&PartitionData) -> StoreResult<T> + Send,
    ) -> StoreResult<T> {
        self.read(|data| data.partitions.get(&partition).map_or_else(|| Ok(T::default()), f)).await
    }
}

impl fmt::Debug for MemoryBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryBackend").field("faults", &self.faults).finish_non_exhaustive()
    }
}

/// Limits the requested length of a page to [`PAGE_MAX`].
pub(crate) const fn page(limit: usize) -> usize {
    if limit < PAGE_MAX { limit } else { PAGE_MAX }
}

/// Returns the executions of index entries. An entry without a record is reported as corruption.
pub(crate) fn resolve(
    partition: &PartitionData,
    ids: impl Iterator<Item = Uuid>,
    limit: usize,
) -> StoreResult<Vec<Arc<Execution>>> {
    ids.take(page(limit)).map(|id| partition.execution(id).cloned().ok_or_else(|| dangling(id))).collect()
}

/// Returns the error for an index entry without a record.
pub(crate) fn dangling(id: Uuid) -> StoreError {
    EngineError::corruption("execution", "index", &format!("{id} has an entry and no record")).into()
}

/// Gives `node` each of the partitions that `may_take` allows, under a new epoch of at least `floor`. `may_take` also
/// receives the current owner.
pub(crate) fn take(
    data: &mut Data,
    node: NodeId,
    nonce: u64,
    partitions: &[Partition],
    floor: u64,
    may_take: impl Fn(&Data, Partition, Option<NodeId>) -> bool,
) -> StoreResult<Vec<Taken>> {
    let config = data.config()?;
    let mut taken = Vec::new();
    if !data.nodes.is_alive(node) {
        // A dead node must not own partitions, because they would count as free.
        return Ok(taken);
    }

    for &index in partitions.iter().filter(|index| config.contains(**index)) {
        let previous_owner = data.partitions.get(&index).and_then(|partition| partition.owner);
        if may_take(data, index, previous_owner) {
            let partition = data.partitions.entry(index).or_default();
            partition.take(node, nonce, floor);
            taken.push(Taken { partition: index, epoch: partition.head.epoch, time: partition.time, previous_owner });
        }
    }
    Ok(taken)
}

#[async_impl]
impl Lifecycle for MemoryBackend {
    fn tag(&self) -> BackendTag {
        BackendTag::Memory
    }

    fn exclusive(&self) -> bool {
        self.exclusive
    }

    async fn prepare(&self, config: &PartitionConfig) -> StoreResult<StoreIdentity> {
        self.ownership(|data| data.prepare(*config)).await
    }

    /// Injects no fault, so that a scripted fault reaches the call that it is meant for.
    async fn format(&self) -> StoreResult<u32> {
        Ok(self.store.with(|data| data.format))
    }

    async fn switch_format(&self, gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
        self.ownership(|data| Ok(data.switch_format(gone, self.clock.now()))).await
    }

    async fn ping(&self) -> StoreResult<()> {
        self.read(|_| Ok(())).await
    }

    async fn now(&self) -> StoreResult<TimestampMs> {
        self.read(|_| Ok(self.clock.now())).await
    }

    async fn close(&self) {}
}

#[async_impl]
impl Ownership for MemoryBackend {
    async fn register_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<()> {
        self.ownership(|data| {
            data.nodes.register(node, self.clock.now().plus(ttl_ms));
            Ok(())
        })
        .await
    }

    async fn heartbeat_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<TimestampMs>> {
        self.heartbeat(node, ttl_ms, |_, now| now).await
    }

    async fn bury_node(&self, node: NodeId, proven_gone: bool) -> StoreResult<bool> {
        self.ownership(|data| Ok(data.nodes.bury(node, self.clock.now(), proven_gone))).await
    }

    async fn nodes(&self) -> StoreResult<Vec<NodeRow>> {
        self.read_ownership(|data| Ok(data.nodes.rows())).await
    }

    async fn take_partitions(
        &self,
        node: NodeId,
        nonce: u64,
        partitions: &[Partition],
        epoch_floor: u64,
    ) -> StoreResult<Vec<Taken>> {
        let is_free = |data: &Data, _, owner| data.may_take(node, owner);
        self.ownership(|data| take(data, node, nonce, partitions, epoch_floor, is_free)).await
    }

    fn membership(&self) -> Option<&dyn Membership> {
        Some(self)
    }
}

#[async_impl]
impl Commits for MemoryBackend {
    fn committers(&self) -> usize {
        self.store.with(|data| data.committers)
    }

    fn commits_are_cheap(&self) -> bool {
        false
    }

    fn is_full(&self) -> bool {
        self.faults.is_full()
    }

    async fn commit(&self, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        self.apply(batch, &[]).await
    }

    async fn commit_if(
        &self,
        _: usize,
        batch: &Batch,
        prerequisites: &[Prerequisite],
    ) -> StoreResult<Vec<PartOutcome>> {
        self.apply(batch, prerequisites).await
    }

    /// Injects no fault, so that a scripted fault reaches the call that it is meant for.
    async fn find_lost(&self, parts: &[Acknowledged]) -> StoreResult<Vec<bool>> {
        Ok(self.store.with(|data| parts.iter().map(|part| data.has_lost(part)).collect()))
    }

    fn is_sharded(&self) -> bool {
        self.store.with(|data| data.is_sharded)
    }

    /// Waits for as long as a test holds back the replication of this partition.
    async fn wait_for_replicas(&self, partition: Partition) -> StoreResult<Replication> {
        while self.store.with(|data| data.lagging == Some(partition)) {
            self.clock.sleep(Duration::from_millis(100)).await;
        }
        Ok(Replication::Confirmed)
    }

    async fn landed(&self, batch: &Batch) -> StoreResult<Vec<bool>> {
        self.read_ownership(|data| {
            let landed = |part: &Part| {
                let partition = data.partitions.get(&part.expected.partition);
                partition.is_some_and(|partition| partition.landed(&part.expected))
            };
            Ok(batch.parts.iter().map(landed).collect())
        })
        .await
    }
}

#[async_impl]
impl Queues for MemoryBackend {
    async fn ready_groups(
        &self,
        partition: Partition,
        after: Option<&ReadyGroup>,
        limit: usize,
    ) -> StoreResult<Vec<ReadyGroup>> {
        self.read_partition(partition, |partition| Ok(partition.entries.ready_groups(after, page(limit)))).await
    }

    async fn scan_ready(
        &self,
        partition: Partition,
        group: &ReadyGroup,
        after: Option<(i64, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let scan = |partition: &PartitionData| resolve(partition, partition.entries.ready(group, after), limit);
        self.read_partition(partition, scan).await.inspect(|page| self.count_executions(page.len()))
    }

    async fn scan_eligible(&self, partition: Partition, lane: &LaneId, limit: usize) -> StoreResult<Vec<ExecutionId>> {
        self.read_partition(partition, |found| {
            let ids = found.entries.eligible(lane).take(page(limit));
            Ok(ids.map(|id| ExecutionId::from_parts(partition.index, id)).collect())
        })
        .await
    }
}

#[async_impl]
impl Scans for MemoryBackend {
    fn joint_reads(&self) -> Option<&dyn leasehold_backend::JointReads> {
        self.store.with(|data| data.reads_jointly).then_some(self)
    }

    async fn scan_due(
        &self,
        partition: Partition,
        after: Option<(TimestampMs, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<DueEntry>> {
        let scan = |partition: &PartitionData| Ok(partition.entries.due(after).take(page(limit)).collect());
        self.read_partition(partition, scan).await
    }

    async fn scan_active(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>> {
        let scan = |partition: &PartitionData| resolve(partition, partition.entries.active(after), limit);
        self.read_partition(partition, scan).await
    }

    async fn scan_idempotency(
        &self,
        partition: Partition,
        cursor: Option<&[u8]>,
        limit: usize,
    ) -> StoreResult<KeyPage> {
        let after = split_key_cursor(cursor)?;
        let limit = page(limit.max(1));
        self.read_partition(partition, |partition| {
            let keys = partition.records.values().filter_map(|record| match record {
                Record::Idempotency(found) if (found.key.namespace.as_str(), &*found.key.key) > after => {
                    Some(found.clone())
                }
                _ => None,
            });
            let keys: Vec<_> = keys.take(limit).collect();
            let next = keys.get(limit - 1).map(|last| key_cursor(&last.key));
            Ok((keys, next))
        })
        .await
    }

    async fn scan_kept_many(
        &self,
        partitions: &[Partition],
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>> {
        let names = kept_bounds(range, after)?;
        self.read(|data| {
            let known = partitions.iter().filter_map(|partition| data.partitions.get(partition));
            let pages = known.flat_map(|partition| partition.listed.range(names.clone()).take(page(limit)));
            let found: Vec<_> = pages.map(|(_, record)| record.clone()).collect();
            self.records_read.fetch_add(found.len() as u64, Ordering::Relaxed);
            Ok(found)
        })
        .await
    }

    async fn scan_kept(
        &self,
        partition: Partition,
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>> {
        let names = kept_bounds(range, after)?;
        self.read_partition(partition, |partition| {
            let found: Vec<_> =
                partition.listed.range(names).take(page(limit)).map(|(_, record)| record.clone()).collect();
            self.records_read.fetch_add(found.len() as u64, Ordering::Relaxed);
            Ok(found)
        })
        .await
    }
}

#[async_impl]
impl Inbox for MemoryBackend {
    async fn inbox(&self, after: Option<i64>, limit: usize) -> StoreResult<Vec<InboxEntry>> {
        let entries = |inbox: &InboxRows| inbox.page(after, page(limit));
        self.read(|data| Ok(data.inbox.as_ref().map_or_default(entries))).await
    }

    async fn inbox_of(&self, execution: ExecutionId) -> StoreResult<Option<InboxEntry>> {
        // A store without an inbox answers without a call, as Redis does.
        if self.watch().is_none() {
            return Ok(None);
        }
        self.read(|data| Ok(data.inbox.as_ref().and_then(|inbox| inbox.of(execution)))).await
    }

    fn watch(&self) -> Option<Hints> {
        self.store.with(|data| data.inbox.as_ref().map(InboxRows::hints))
    }

    fn announce(&self) {
        inbox::announce(&self.store);
    }
}
