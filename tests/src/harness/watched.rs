//! A store whose calls are counted while they are under way, so that a test
//! knows when the engine has come to rest.

use async_trait::async_trait;
use leasehold_backend::{
    Backend, Batch, DueEntry, Ended, ExpiredLease, ExpiredLeaseCursor, Hints, InboxEntry, Loaded, LoggedEvent, NodeRow,
    PartOutcome, ReadyGroup, StoreIdentity, StoreResult, StoredIndex, Taken,
};
use leasehold_core::event::EventId;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, NodeId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Attempt, BlobKey, Execution, Record, RecordKey, RecordRange};
use leasehold_core::time::TimestampMs;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Notify;
use uuid::Uuid;

/// Calls to a store, begun and ended.
#[derive(Debug, Default)]
pub(super) struct Calls {
    begun: AtomicU64,
    ended: AtomicU64,
    end: Notify,
}

impl Calls {
    /// Returns the numbers of calls begun and ended.
    pub(super) fn seen(&self) -> (u64, u64) {
        (self.begun.load(Ordering::SeqCst), self.ended.load(Ordering::SeqCst))
    }

    /// Waits until none is under way.
    pub(super) async fn idle(&self) {
        loop {
            let end = self.end.notified();
            let (begun, ended) = self.seen();
            if begun == ended {
                return;
            }
            end.await;
        }
    }

    /// A call that ends, in whatever way, when this is dropped.
    fn enter(&self) -> Call<'_> {
        self.begun.fetch_add(1, Ordering::SeqCst);
        Call(self)
    }
}

struct Call<'a>(&'a Calls);

impl Drop for Call<'_> {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Ordering::SeqCst);
        self.0.end.notify_waiters();
    }
}

/// A store that the end of an engine leaves open: whoever has opened it closes
/// it, having looked at what is in it.
pub(super) struct LeftOpen(pub(super) Arc<dyn Backend>);

impl Deref for LeftOpen {
    type Target = dyn Backend;

    fn deref(&self) -> &Self::Target {
        self.0.as_ref()
    }
}

impl LeftOpen {
    /// Comes before that of the store.
    #[expect(clippy::unused_async, reason = "stands in for a method of the store")]
    async fn close(&self) {}
}

/// A store and the calls to it.
pub(super) struct Watched {
    pub(super) store: LeftOpen,
    pub(super) calls: Arc<Calls>,
}

impl Watched {
    fn enter(&self) -> Call<'_> {
        self.calls.enter()
    }
}

/// A store in front of `self.store`: every call is passed on, and what
/// `self.enter()` gives lives as long as the call.
macro_rules! delegated {
    ($wrapper:ty: $concern:ident [$($plain:ident $(($of:ident: $of_kind:ty))? -> $value:ty),*]
        $($name:ident($($argument:ident: $kind:ty),*) -> $answer:ty;)+
    ) => {
        #[async_trait]
        impl leasehold_backend::$concern for $wrapper {
            $(fn $plain(&self $(, $of: $of_kind)?) -> $value {
                self.store.$plain($($of)?)
            })*

            $(async fn $name(&self, $($argument: $kind),*) -> $answer {
                let _call = self.enter();
                self.store.$name($($argument),*).await
            })+
        }
    };
}

/// Makes a type with a `store` a store, by passing every call on to it. Where
/// `store` dereferences to the store itself, methods of its own come first.
macro_rules! delegate_backend {
    ($wrapper:ty $(, $joint_reads:ident)?) => {
        $crate::harness::watched::delegated! { $wrapper: Lifecycle [tag -> BackendTag, exclusive -> bool]
            prepare(config: &PartitionConfig) -> StoreResult<StoreIdentity>;
            format() -> StoreResult<u32>;
            switch_format(gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>>;
            ping() -> StoreResult<()>;
            now() -> StoreResult<TimestampMs>;
            close() -> ();
        }
        $crate::harness::watched::delegated! { $wrapper: Ownership [membership -> Option<&dyn leasehold_backend::Membership>]
            register_node(node: NodeId, ttl_ms: u64) -> StoreResult<()>;
            heartbeat_node(node: NodeId, ttl_ms: u64) -> StoreResult<Option<TimestampMs>>;
            bury_node(node: NodeId, proven_gone: bool) -> StoreResult<bool>;
            nodes() -> StoreResult<Vec<NodeRow>>;
            take_partitions(node: NodeId, nonce: u64, partitions: &[Partition], epoch_floor: u64)
                -> StoreResult<Vec<Taken>>;
        }
        $crate::harness::watched::delegated! { $wrapper: Commits [
                committers -> usize,
                committers_max -> usize,
                committers_of(partition: Partition) -> std::ops::Range<usize>,
                commits_are_cheap -> bool,
                is_full -> bool
            ]
            capacities() -> StoreResult<Vec<leasehold_backend::Capacity>>;
            commit_as(committer: usize, batch: &Batch) -> StoreResult<Vec<PartOutcome>>;
            landed_as(committer: usize, batch: &Batch) -> StoreResult<Vec<bool>>;
            commit(batch: &Batch) -> StoreResult<Vec<PartOutcome>>;
            landed(batch: &Batch) -> StoreResult<Vec<bool>>;
        }
        $crate::harness::watched::delegated! { $wrapper: Loads []
            load(partition: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<Loaded>;
            load_many(wanted: &[leasehold_backend::Wanted]) -> StoreResult<Vec<Loaded>>;
        }
        $crate::harness::watched::delegated! { $wrapper: Queues []
            ready_groups(partition: Partition, after: Option<&ReadyGroup>, limit: usize)
                -> StoreResult<Vec<ReadyGroup>>;
            scan_ready(
                partition: Partition,
                group: &ReadyGroup,
                after: Option<(i64, Uuid)>,
                limit: usize
            ) -> StoreResult<Vec<Arc<Execution>>>;
            scan_eligible(partition: Partition, lane: &LaneId, limit: usize) -> StoreResult<Vec<ExecutionId>>;
        }
        $crate::harness::watched::delegated! { $wrapper: Scans [$($joint_reads -> Option<&dyn leasehold_backend::JointReads>)?]
            scan_due(partition: Partition, after: Option<(TimestampMs, Uuid)>, limit: usize)
                -> StoreResult<Vec<DueEntry>>;
            scan_active(partition: Partition, after: Option<Uuid>, limit: usize) -> StoreResult<Vec<Arc<Execution>>>;
            scan_kept(
                partition: Partition,
                range: RecordRange,
                after: Option<&RecordKey>,
                limit: usize
            ) -> StoreResult<Vec<Record>>;
            scan_kept_many(
                partitions: &[Partition],
                range: RecordRange,
                after: Option<&RecordKey>,
                limit: usize
            ) -> StoreResult<Vec<Record>>;
            scan_idempotency(partition: Partition, cursor: Option<&[u8]>, limit: usize)
                -> StoreResult<leasehold_backend::KeyPage>;
        }
        $crate::harness::watched::delegated! { $wrapper: Lists []
            list_executions(partition: Partition, after: Option<Uuid>, limit: usize)
                -> StoreResult<Vec<Arc<Execution>>>;
            list_ended(after: Option<Ended>, limit: usize) -> StoreResult<Vec<Ended>>;
            list_newest(ended: bool, before: Option<(TimestampMs, ExecutionId)>, limit: usize)
                -> StoreResult<Vec<Arc<Execution>>>;
            list_expired_leases(
                as_of: TimestampMs,
                after: Option<&ExpiredLeaseCursor>,
                limit: usize
            ) -> StoreResult<Vec<ExpiredLease>>;
            list_attempts(
                execution: ExecutionId,
                after: Option<AttemptIndex>,
                limit: usize
            ) -> StoreResult<Vec<Arc<Attempt>>>;
            list_lanes(after: Option<&LaneId>, limit: usize) -> StoreResult<Vec<LaneId>>;
            read_events(partition: Partition, after: Option<EventId>, limit: usize) -> StoreResult<Vec<LoggedEvent>>;
            last_event_before(partition: Partition, epoch: u64) -> StoreResult<Option<EventId>>;
            stored_index(execution: ExecutionId) -> StoreResult<Option<StoredIndex>>;
        }
        $crate::harness::watched::delegated! { $wrapper: Audits []
            audit(from: &leasehold_backend::AuditCursor) -> StoreResult<leasehold_backend::AuditPage>;
            mend(flaw: &leasehold_backend::Flaw) -> StoreResult<bool>;
            blank_event(partition: Partition, id: EventId) -> StoreResult<()>;
        }
        $crate::harness::watched::delegated! { $wrapper: Inbox [watch -> Option<Hints>, announce -> ()]
            inbox(after: Option<i64>, limit: usize) -> StoreResult<Vec<InboxEntry>>;
            inbox_of(execution: ExecutionId) -> StoreResult<Option<InboxEntry>>;
        }
    };
}

delegate_backend!(Watched);

pub(crate) use delegate_backend;
pub(crate) use delegated;
