//! A memory store that counts the calls and the rows of all its reads.

use async_trait::async_trait;
use leasehold_backend::{
    AuditCursor, AuditPage, Audits, Batch, Commits, DueEntry, Ended, ExpiredLease, ExpiredLeaseCursor, Flaw, Hints,
    Inbox, InboxEntry, KeyPage, Lifecycle, Lists, Loaded, Loads, LoggedEvent, NodeRow, Ownership, PartOutcome, Queues,
    ReadyGroup, Scans, StoreIdentity, StoreResult, StoredIndex, Taken,
};
use leasehold_core::event::EventId;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, NodeId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Attempt, BlobKey, Execution, Record, RecordKey, RecordRange};
use leasehold_core::time::TimestampMs;
use leasehold_memory::MemoryBackend;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use uuid::Uuid;

/// Reads of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cost {
    pub calls: u64,
    pub rows: u64,
}

pub struct Counted {
    inner: MemoryBackend,
    calls: AtomicU64,
    rows: AtomicU64,
    /// The time of a paused runtime that each row takes.
    pub row_us: AtomicU64,
}

impl Counted {
    pub fn new(inner: MemoryBackend) -> Self {
        Self { inner, calls: 0.into(), rows: 0.into(), row_us: 0.into() }
    }

    /// Returns the reads since the last call.
    pub fn take(&self) -> Cost {
        Cost { calls: self.calls.swap(0, Relaxed), rows: self.rows.swap(0, Relaxed) }
    }

    async fn count(&self, rows: usize) {
        self.calls.fetch_add(1, Relaxed);
        self.rows.fetch_add(rows as u64, Relaxed);
        match self.row_us.load(Relaxed) {
            // Viewers who come at once meet a read that is under way.
            0 => tokio::task::yield_now().await,
            us => tokio::time::advance(Duration::from_micros(us * rows as u64)).await,
        }
    }
}

/// Passes the methods of a trait on. A read names the function that counts its rows.
macro_rules! pass {
    ($trait:ident { $($name:ident($($arg:ident: $type:ty),*) -> $answer:ty $(, $rows:expr)?;)* } $($rest:tt)*) => {
        #[async_trait]
        impl $trait for Counted {
            $(async fn $name(&self, $($arg: $type),*) -> StoreResult<$answer> {
                let answer = self.inner.$name($($arg),*).await?;
                $(self.count($rows(&answer)).await;)?
                Ok(answer)
            })*
            $($rest)*
        }
    };
}

type Executions = Vec<Arc<Execution>>;

pass!(Loads {
    load(at: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> Loaded, (|all: &Loaded| all.records.len() + all.blobs.len());
});
pass!(Queues {
    ready_groups(at: Partition, after: Option<&ReadyGroup>, limit: usize) -> Vec<ReadyGroup>, Vec::len;
    scan_ready(at: Partition, group: &ReadyGroup, after: Option<(i64, Uuid)>, limit: usize) -> Executions, Vec::len;
    scan_eligible(at: Partition, lane: &LaneId, limit: usize) -> Vec<ExecutionId>, Vec::len;
});
pass!(Scans {
    scan_due(at: Partition, after: Option<(TimestampMs, Uuid)>, limit: usize) -> Vec<DueEntry>, Vec::len;
    scan_active(at: Partition, after: Option<Uuid>, limit: usize) -> Executions, Vec::len;
    scan_kept(at: Partition, range: RecordRange, after: Option<&RecordKey>, limit: usize) -> Vec<Record>, Vec::len;
    scan_kept_many(at: &[Partition], range: RecordRange, after: Option<&RecordKey>, limit: usize) -> Vec<Record>, Vec::len;
    scan_idempotency(at: Partition, cursor: Option<&[u8]>, limit: usize) -> KeyPage, (|_| limit);
});
pass!(Lists {
    list_executions(at: Partition, after: Option<Uuid>, limit: usize) -> Executions, Vec::len;
    list_ended(after: Option<Ended>, limit: usize) -> Vec<Ended>, Vec::len;
    list_newest(ended: bool, before: Option<(TimestampMs, ExecutionId)>, limit: usize) -> Executions, Vec::len;
    list_expired_leases(now: TimestampMs, after: Option<&ExpiredLeaseCursor>, limit: usize) -> Vec<ExpiredLease>, Vec::len;
    list_attempts(id: ExecutionId, after: Option<AttemptIndex>, limit: usize) -> Vec<Arc<Attempt>>, Vec::len;
    list_lanes(after: Option<&LaneId>, limit: usize) -> Vec<LaneId>, Vec::len;
    read_events(at: Partition, after: Option<EventId>, limit: usize) -> Vec<LoggedEvent>, Vec::len;
    last_event_before(at: Partition, epoch: u64) -> Option<EventId>, (|_| 1);
    stored_index(id: ExecutionId) -> Option<StoredIndex>, (|_| 1);
});
pass!(Audits {
    audit(from: &AuditCursor) -> AuditPage, (|_| leasehold_backend::AUDIT_PAGE);
    mend(flaw: &Flaw) -> bool;
    blank_event(at: Partition, id: EventId) -> ();
});
pass!(Ownership {
    register_node(node: NodeId, ttl_ms: u64) -> ();
    heartbeat_node(node: NodeId, ttl_ms: u64) -> Option<TimestampMs>;
    bury_node(node: NodeId, proven_gone: bool) -> bool;
    nodes() -> Vec<NodeRow>;
    take_partitions(node: NodeId, nonce: u64, partitions: &[Partition], epoch_floor: u64) -> Vec<Taken>;
});
pass!(Lifecycle {
    prepare(config: &PartitionConfig) -> StoreIdentity;
    format() -> u32;
    ping() -> ();
    now() -> TimestampMs;
}
    fn tag(&self) -> BackendTag { self.inner.tag() }
    fn exclusive(&self) -> bool { self.inner.exclusive() }
    async fn close(&self) { self.inner.close().await; }
);
pass!(Commits {
    commit(batch: &Batch) -> Vec<PartOutcome>;
    landed(batch: &Batch) -> Vec<bool>;
}
    fn committers(&self) -> usize { self.inner.committers() }
    fn is_full(&self) -> bool { self.inner.is_full() }
);
pass!(Inbox {
    inbox(after: Option<i64>, limit: usize) -> Vec<InboxEntry>;
    inbox_of(id: ExecutionId) -> Option<InboxEntry>;
}
    fn watch(&self) -> Option<Hints> { self.inner.watch() }
    fn announce(&self) { self.inner.announce(); }
);
