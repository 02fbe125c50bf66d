//! Defines the contract between the engine and a store.
//!
//! This crate is internal to `leasehold`. Applications should use only the items that the stable crates expose.
//!
//! A [`Backend`] loads records, commits change sets and scans indexes. It implements none of the engine's rules, such
//! as retries or joins. It re-exports the sources of time and randomness, which every store needs.
//!
//! # Authority
//!
//! Exactly one node owns a partition. The partition stores its epoch and its owner's random nonce. Every commit carries
//! the values that its node expects ([`Expected`]), and the store rejects the changes of each partition whose values
//! differ. This check alone protects the data from a delayed write, a process that resumes after a pause, or a second
//! node.
//!
//! # Terms
//!
//! All stores use these words:
//!
//! * A *node lease* is the time for which a node may keep its partitions without another heartbeat.
//! * To *bury* a node is to mark it as dead, which frees its partitions.
//! * A *blob* is a payload or a result, which is stored apart from its execution.
//! * A *kept* record is held as opaque bytes under a name. Those are all records but executions, attempts, lanes and
//!   idempotency keys.
//! * A ready execution's *rank* is its position in its queue, lowest first.
//! * The *checker* compares a store's indexes with its records.

mod audit;
mod batch;
#[doc(hidden)]
pub mod credentials;
mod error;
#[doc(hidden)]
pub mod heartbeats;
mod inbox;
mod inspect;
mod joint;
mod kept;
#[doc(hidden)]
pub mod log;
mod membership;
mod read_gate;
mod scan;
#[doc(hidden)]
pub mod sql;
mod stretched_leases;
#[doc(hidden)]
pub mod transfer;
#[doc(hidden)]
pub mod upgrade;
#[doc(hidden)]
pub mod urgency;

pub use audit::{AUDIT_PAGE, AuditCursor, AuditPage, Flaw, FlawKind};
pub use batch::{
    Acknowledged, Batch, Commits, Expected, Part, PartOutcome, Prerequisite, Replication, replaces_execution,
};
pub use error::{BusyKind, StoreError, StoreResult};
pub use inbox::{Hinter, Hints, INBOX_PAGE_BYTES, InboxEntry};
pub use inspect::{Capacity, ClockReading, Holdings, Obstacle};
pub use joint::{HeadLimits, HeadPages, JointReads, Wanted};
pub use kept::{kept_bounds, kept_name, kept_record, kept_row};
#[doc(hidden)]
pub use leasehold_platform::background;
pub use leasehold_platform::{Backoff, Clock, Entropy, ManualClock, SeededEntropy, Sleep, SystemClock, SystemEntropy};
pub use membership::{Member, Membership, Owner, Roster, Setting};
#[doc(hidden)]
pub use read_gate::ReadGate;
pub use scan::{
    DueEntry, Ended, ExpiredLease, ExpiredLeaseCursor, KeyPage, Loaded, LoggedEvent, NodeRow, ReadyGroup,
    StoreIdentity, Taken, key_cursor, newest_place, split_key_cursor,
};
pub use stretched_leases::StretchedLeases;

use async_trait::async_trait;
use leasehold_core::event::EventId;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, NodeId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Attempt, BlobKey, Execution, Record, RecordKey, RecordRange};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use uuid::Uuid;

/// The most entries one scan or list returns, whatever it is asked for.
pub const PAGE_MAX: usize = 1000;

/// A store: any type that implements the traits of all concerns.
///
/// All methods may be called concurrently. Reads see each acknowledged commit. Pages are at most [`PAGE_MAX`] long.
pub trait Backend:
    Lifecycle + Ownership + Commits + Loads + Queues + Scans + Lists + Audits + Inbox + Send + Sync + 'static
{
}

impl<T> Backend for T where
    T: Lifecycle + Ownership + Commits + Loads + Queues + Scans + Lists + Audits + Inbox + Send + Sync + 'static
{
}

/// Brings the methods of a concrete store into scope. `dyn Backend` needs no import.
pub mod prelude {
    pub use crate::{
        Audits as _, Commits as _, Inbox as _, Lifecycle as _, Lists as _, Loads as _, Ownership as _, Queues as _,
        Scans as _,
    };
}

/// Opens, describes and closes a store.
#[async_trait]
pub trait Lifecycle {
    /// Returns the type of the store, such as SQLite or PostgreSQL, which is encoded in every worker handle.
    fn tag(&self) -> BackendTag;

    /// Returns true if having the store open proves that no other node runs, as a local lock file does.
    fn exclusive(&self) -> bool;

    /// Describes where a prepared store is, so that it can be told from a copy. A restart must not change the text.
    ///
    /// The default suits a store that cannot be copied.
    async fn location(&self) -> StoreResult<String> {
        Ok(String::new())
    }

    /// Brings the schema up to date and checks that the store belongs to this
    /// partition configuration. Idempotent. A store of format 1 or 2 is [converted](upgrade::run),
    /// which waits while a node of an older program lives. A store that nodes can share
    /// then still needs the [switch](upgrade::switch) to [`upgrade::FORMAT`].
    ///
    /// # Errors
    ///
    /// [`StoreError::Refused`] for a newer schema, other partition counts or
    /// settings the engine cannot run on; nothing has been altered then.
    async fn prepare(&self, config: &PartitionConfig) -> StoreResult<StoreIdentity>;

    /// Reads the format of an existing store, at most [`upgrade::FORMAT`].
    async fn format(&self) -> StoreResult<u32>;

    /// Atomically sets a prepared store to [`upgrade::FORMAT`], marks the nodes of older releases as dead and locks
    /// those releases out. Nodes of this release keep their leases, node info and partitions.
    ///
    /// Returns an empty list on success. If an older node is not marked as dead and matches no row of `gone`, this
    /// changes nothing and returns all older nodes that are not marked as dead.
    async fn switch_format(&self, _gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
        Ok(Vec::new())
    }

    /// Checks that the store responds, in one round trip.
    async fn ping(&self) -> StoreResult<()>;

    /// The store's clock.
    async fn now(&self) -> StoreResult<TimestampMs>;

    /// Releases the store's connections, locks and threads.
    async fn close(&self);
}

/// Registers nodes and assigns partitions to them.
#[async_trait]
pub trait Ownership {
    /// Adds a live node whose lease runs `ttl_ms` from now.
    async fn register_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<()>;

    /// Renews a node's lease and returns the store's time.
    ///
    /// Returns `None` if the lease has expired or the node is marked as dead. It also returns `None`, and marks the
    /// node as dead, if the store may have lost data since the node registered, because its server was restarted or
    /// replaced. The node must then stop at once, register under a new id and read everything again.
    ///
    /// An [exclusive](Lifecycle::exclusive) store may renew an expired lease, because no other node can have acted on
    /// it.
    async fn heartbeat_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<TimestampMs>>;

    /// Atomically marks a node as dead if its lease has expired. Returns true if the node is dead afterwards.
    ///
    /// With `proven_gone` the lease need not have expired: the caller holds the local lock file, or is the node itself.
    async fn bury_node(&self, node: NodeId, proven_gone: bool) -> StoreResult<bool>;

    /// All nodes not yet forgotten, live and dead.
    async fn nodes(&self) -> StoreResult<Vec<NodeRow>>;

    /// Takes partitions for `node` under a new epoch, which is greater than the stored one and at least `epoch_floor`.
    ///
    /// A partition of another live node is left alone and omitted from the result. A partition that `node` already owns
    /// also gets a new epoch, which fences out its own commits in transit. An unregistered or dead node gets nothing.
    async fn take_partitions(
        &self,
        node: NodeId,
        nonce: u64,
        partitions: &[Partition],
        epoch_floor: u64,
    ) -> StoreResult<Vec<Taken>>;

    /// Returns the additional calls that a cluster needs, or `None` for a store that serves one node at a time.
    fn membership(&self) -> Option<&dyn Membership> {
        None
    }
}

/// Reads records by key.
#[async_trait]
pub trait Loads {
    /// Loads records and blobs of one partition, in the order asked for, from
    /// one snapshot.
    async fn load(&self, partition: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<Loaded>;

    /// Answers several loads, in their order. They have at most 2,048 keys in all, and a partition may come twice.
    ///
    /// A store with [`JointReads`] should take one round trip for it.
    async fn load_many(&self, wanted: &[Wanted]) -> StoreResult<Vec<Loaded>> {
        let mut all = Vec::with_capacity(wanted.len());
        for one in wanted {
            all.push(one.bound(self.load(one.partition, &one.keys, &one.blobs).await?));
        }
        Ok(all)
    }
}

/// Reads the ready executions of a partition.
#[async_trait]
pub trait Queues {
    /// The combinations of lane and requirements that have ready executions.
    async fn ready_groups(
        &self,
        partition: Partition,
        after: Option<&ReadyGroup>,
        limit: usize,
    ) -> StoreResult<Vec<ReadyGroup>>;

    /// Returns a page of one group's ready executions, ordered by (rank, id).
    async fn scan_ready(
        &self,
        partition: Partition,
        group: &ReadyGroup,
        after: Option<(i64, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>>;

    /// Ready executions of one lane, whatever they require, by (rank, id).
    async fn scan_eligible(&self, partition: Partition, lane: &LaneId, limit: usize) -> StoreResult<Vec<ExecutionId>>;
}

/// Reads the timers, active executions and kept records of a partition.
#[async_trait]
pub trait Scans {
    /// Returns a page of timers, ordered by (time, id).
    async fn scan_due(
        &self,
        partition: Partition,
        after: Option<(TimestampMs, Uuid)>,
        limit: usize,
    ) -> StoreResult<Vec<DueEntry>>;

    /// Returns a page of active executions, ordered by id.
    async fn scan_active(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>>;

    /// Returns the kept records of a range in the order of their names, after a key that need not exist.
    ///
    /// # Errors
    ///
    /// [`StoreError::Permanent`] for a kind that does not support scans, and for a key outside the range.
    async fn scan_kept(
        &self,
        partition: Partition,
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>>;

    /// Returns the pages of [`scan_kept`](Self::scan_kept) for several partitions, with their records in any order.
    ///
    /// `limit` applies to each partition. A store should take one round trip for it.
    async fn scan_kept_many(
        &self,
        partitions: &[Partition],
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>>;

    /// Returns about `limit` idempotency keys of creates, in any order. A key may come twice, and a page may be empty.
    async fn scan_idempotency(&self, partition: Partition, cursor: Option<&[u8]>, limit: usize)
    -> StoreResult<KeyPage>;

    /// Returns the reads of many partitions at once, or `None` for a store that reads each partition alone.
    fn joint_reads(&self) -> Option<&dyn JointReads> {
        None
    }
}

/// Reads lists for callers and for the checker.
#[async_trait]
pub trait Lists {
    /// Returns a page of a partition's executions, ordered by id.
    async fn list_executions(
        &self,
        partition: Partition,
        after: Option<Uuid>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>>;

    /// Returns a page of the ended executions of all partitions, ordered by (completion time, id).
    async fn list_ended(&self, after: Option<Ended>, limit: usize) -> StoreResult<Vec<Ended>>;

    /// Returns a page of the ended or the unfinished executions of all partitions, by descending [`newest_place`].
    async fn list_newest(
        &self,
        ended: bool,
        before: Option<(TimestampMs, ExecutionId)>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Execution>>>;

    /// Active executions whose stored lease ran out by `as_of`, over all
    /// partitions, by (expiry, id).
    async fn list_expired_leases(
        &self,
        as_of: TimestampMs,
        after: Option<&ExpiredLeaseCursor>,
        limit: usize,
    ) -> StoreResult<Vec<ExpiredLease>>;

    /// Returns a page of an execution's earlier attempts, ordered by index. The latest is in the execution's record.
    async fn list_attempts(
        &self,
        execution: ExecutionId,
        after: Option<AttemptIndex>,
        limit: usize,
    ) -> StoreResult<Vec<Arc<Attempt>>>;

    /// Returns a page of the lanes that any partition has seen, ordered by name.
    async fn list_lanes(&self, after: Option<&LaneId>, limit: usize) -> StoreResult<Vec<LaneId>>;

    /// Returns a page of a partition's events, in commit order.
    async fn read_events(
        &self,
        partition: Partition,
        after: Option<EventId>,
        limit: usize,
    ) -> StoreResult<Vec<LoggedEvent>>;

    /// Returns the id of the last stored event whose epoch is lower than `epoch`.
    async fn last_event_before(&self, partition: Partition, epoch: u64) -> StoreResult<Option<EventId>>;

    /// Returns an execution's queue name, score and due time, for the checker. They are read from the
    /// indexes, not from the record.
    async fn stored_index(&self, execution: ExecutionId) -> StoreResult<Option<StoredIndex>>;
}

/// Compares derived data with the records, while commits continue.
#[async_trait]
pub trait Audits {
    /// Checks one page of the store. A full audit starts at the default [`AuditCursor`].
    async fn audit(&self, from: &AuditCursor) -> StoreResult<AuditPage>;

    /// Repairs a flaw atomically, if its record has not changed since the audit. Returns true if anything was written.
    ///
    /// The partition's actor must reload afterwards, because it caches index entries.
    async fn mend(&self, flaw: &Flaw) -> StoreResult<bool>;

    /// Removes the reasons of one stored event for an erasure, and leaves no copy of them. The event keeps its id.
    ///
    /// This needs no owner: commits only append and trim events, and a row is replaced only while it is as it was read.
    /// An event that is blank or trimmed is left alone.
    async fn blank_event(&self, partition: Partition, id: EventId) -> StoreResult<()>;
}

/// Reads the submissions that applications write directly to the store.
#[async_trait]
pub trait Inbox {
    /// Returns committed inbox entries of all partitions, in order of number, after `after`.
    ///
    /// [`INBOX_PAGE_BYTES`] may shorten a page, so only an empty page marks the end. Numbers are never
    /// reused. A lower number may appear after a higher one if its transaction committed later.
    async fn inbox(&self, after: Option<i64>, limit: usize) -> StoreResult<Vec<InboxEntry>>;

    /// The first entry of the inbox that is about an execution.
    async fn inbox_of(&self, execution: ExecutionId) -> StoreResult<Option<InboxEntry>>;

    /// Subscribes to hints that the inbox may have new entries. Returns `None` if applications cannot write to this
    /// store, so that its inbox needs no polling.
    fn watch(&self) -> Option<Hints>;

    /// Sends a hint about new inbox entries to the other nodes that [watch](Self::watch) this store.
    ///
    /// Returns immediately. A hint may be lost, and several may be merged into one.
    fn announce(&self);
}

/// Index entries as a store keeps them, to be compared with
/// [`leasehold_core::index::index_entries`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredIndex {
    /// The queue the store lists the execution in.
    pub queue: String,
    /// The lane the queue belongs to.
    pub lane_id: LaneId,
    /// The number the queue is ordered by.
    pub score: i64,
    /// The timer entry, if there is one.
    pub due_at: Option<TimestampMs>,
}
