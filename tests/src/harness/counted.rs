//! A store that counts its reads and writes by the kind of record, for the benches.

use super::watched::delegate_backend;
use async_trait::async_trait;
use leasehold_backend::{
    Backend, Batch, DueEntry, Ended, ExpiredLease, ExpiredLeaseCursor, HeadLimits, HeadPages, Hints, InboxEntry,
    JointReads, Loaded, LoggedEvent, NodeRow, PartOutcome, ReadyGroup, StoreError, StoreIdentity, StoreResult,
    StoredIndex, Taken, Wanted,
};
use leasehold_core::event::EventId;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, NodeId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Attempt, BlobKey, Execution, Record, RecordKey, RecordKind, RecordRange};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use tokio::sync::{RwLock, watch};
use uuid::Uuid;

type Page = StoreResult<Vec<Arc<Execution>>>;

/// The counts since they were last taken.
#[derive(Debug, Default)]
pub struct Traffic {
    /// Batches of the committers.
    pub commits: usize,
    /// The commits in which each partition had a part.
    pub parts: BTreeMap<Partition, usize>,
    /// Writes and deletions of records and blobs. Events are left out.
    pub rows: usize,
    /// The writes and deletions of each kind of kept record.
    pub written: BTreeMap<RecordKind, usize>,
    /// The loads and scans of each kind.
    pub read: BTreeMap<RecordKind, usize>,
    /// The executions that were asked for by id, or read from a queue or a list.
    pub executions_read: usize,
    /// New executions.
    pub created: usize,
    /// Executions that have ended.
    pub ended: usize,
}

impl Traffic {
    fn count(&mut self, batch: &Batch) {
        self.commits += 1;
        for part in &batch.parts {
            *self.parts.entry(part.expected.partition).or_default() += 1;
            self.rows += part.changes.changes.len() + part.changes.blobs.len();
            for change in &part.changes.changes {
                if let RecordKey::Named(key) = &change.key {
                    *self.written.entry(key.kind).or_default() += 1;
                }
                let [old, new] = [&change.old, &change.new]
                    .map(|record| Some(record.as_ref()?.as_execution()?.vector().is_terminal()));
                self.created += usize::from(old.is_none() && new.is_some());
                self.ended += usize::from(old != new && new == Some(true));
            }
        }
    }
}

/// The counts of one store.
#[derive(Debug, Default)]
pub struct Counter {
    traffic: watch::Sender<Traffic>,
    /// While it is locked for writing, no partition can load the mark that it needs to receive posts.
    pub post_marks: RwLock<()>,
}

impl Counter {
    /// Returns a store whose calls it counts.
    pub fn before(self: &Arc<Self>, store: Arc<dyn Backend>) -> Arc<dyn Backend> {
        Arc::new(Counted { store: Counting(store, self.clone()) })
    }

    /// Returns the counts, and begins anew.
    pub fn take(&self) -> Traffic {
        self.traffic.send_replace(Traffic::default())
    }

    /// Waits until the counts meet a condition.
    pub async fn until(&self, is_met: impl Fn(&Traffic) -> bool) {
        self.traffic.subscribe().wait_for(is_met).await.expect("the sender lives as long as the counter");
    }

    fn read(&self, kind: RecordKind) {
        self.traffic.send_modify(|traffic| *traffic.read.entry(kind).or_default() += 1);
    }
}

/// Its methods come before those of the store.
struct Counting(Arc<dyn Backend>, Arc<Counter>);

impl Deref for Counting {
    type Target = dyn Backend;

    fn deref(&self) -> &Self::Target {
        self.0.as_ref()
    }
}

impl Counting {
    async fn commit_as(&self, committer: usize, batch: &Batch) -> StoreResult<Vec<PartOutcome>> {
        let outcomes = self.0.commit_as(committer, batch).await?;
        self.1.traffic.send_modify(|traffic| traffic.count(batch));
        Ok(outcomes)
    }

    fn count_executions(&self, count: usize) {
        self.1.traffic.send_modify(|traffic| traffic.executions_read += count);
    }

    async fn before_load(&self, keys: &[RecordKey]) {
        self.count_executions(keys.iter().filter(|key| matches!(key, RecordKey::Execution(_))).count());
        for key in keys {
            let RecordKey::Named(key) = key else { continue };
            self.1.read(key.kind);
            if key.kind == RecordKind::PostMark {
                drop(self.1.post_marks.read().await);
            }
        }
    }

    async fn load(&self, partition: Partition, keys: &[RecordKey], blobs: &[BlobKey]) -> StoreResult<Loaded> {
        self.before_load(keys).await;
        self.0.load(partition, keys, blobs).await
    }

    async fn load_many(&self, wanted: &[Wanted]) -> StoreResult<Vec<Loaded>> {
        if wanted.len() > 1 && self.1.post_marks.try_read().is_err() {
            return Err(StoreError::permanent("each partition must load alone, so that only marks are held"));
        }
        for one in wanted {
            self.before_load(&one.keys).await;
        }
        self.0.load_many(wanted).await
    }

    async fn scan_ready(
        &self,
        partition: Partition,
        group: &ReadyGroup,
        after: Option<(i64, Uuid)>,
        limit: usize,
    ) -> Page {
        self.0.scan_ready(partition, group, after, limit).await.inspect(|page| self.count_executions(page.len()))
    }

    async fn list_executions(&self, partition: Partition, after: Option<Uuid>, limit: usize) -> Page {
        self.0.list_executions(partition, after, limit).await.inspect(|page| self.count_executions(page.len()))
    }

    async fn list_newest(&self, ended: bool, before: Option<(TimestampMs, ExecutionId)>, limit: usize) -> Page {
        self.0.list_newest(ended, before, limit).await.inspect(|page| self.count_executions(page.len()))
    }

    fn joint_reads(&self) -> Option<&dyn JointReads> {
        self.0.joint_reads().map(|_| self as &dyn JointReads)
    }

    fn joint(&self) -> &dyn JointReads {
        self.0.joint_reads().expect("only a store with joint reads offers them")
    }

    async fn scan_kept(
        &self,
        partition: Partition,
        range: RecordRange,
        after: Option<&RecordKey>,
        limit: usize,
    ) -> StoreResult<Vec<Record>> {
        self.1.read(range.kind);
        self.0.scan_kept(partition, range, after, limit).await
    }
}

#[async_trait]
impl JointReads for Counting {
    async fn read_heads(&self, partitions: &[Partition], limits: &HeadLimits) -> StoreResult<Vec<HeadPages>> {
        self.joint().read_heads(partitions, limits).await
    }

    async fn read_queues(
        &self,
        partitions: &[Partition],
        group: &ReadyGroup,
        limit: usize,
    ) -> StoreResult<Vec<Vec<Arc<Execution>>>> {
        let pages = self.joint().read_queues(partitions, group, limit).await?;
        self.count_executions(pages.iter().map(Vec::len).sum());
        Ok(pages)
    }
}

struct Counted {
    store: Counting,
}

impl Counted {
    /// Holds nothing during a call.
    const fn enter(&self) -> &Self {
        self
    }
}

delegate_backend!(Counted, joint_reads);
