//! Encodes the changes of a batch and groups the rows by table.
//!
//! One statement commits the changes of many partitions. It has a [section](super::sections) for each table and kind of
//! change, and takes its rows from [`Rows`]. A partition's recent claims share [one row](super::packs).

use leasehold_backend::sql::rows::{CommonRows, InPartition, drop_rows, encode, last_blob_writes};
use leasehold_backend::{Batch, Part, StoreResult, kept_row, replaces_execution};
use leasehold_core::decision::Change;
use leasehold_core::index::{self, IndexEntries, Queue};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Blob, BlobKey, BlobKind, Execution, Record, RecordKey};
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use uuid::Uuid;

/// The most bytes of events that share one row of the log. The server compresses a row above 2,032 bytes, which costs
/// more than another row.
const LOG_ROW_BYTES: usize = 1950;

/// An execution with its encoding and its index entries.
#[derive(Clone)]
pub(super) struct EncodedExecution {
    pub(super) execution: Arc<Execution>,
    pub(super) entries: IndexEntries,
    /// True if the execution must not yet exist in the store.
    pub(super) is_new: bool,
    /// True if a pack can hold the change.
    pub(super) is_plain_claim: bool,
    pub(super) record: Vec<u8>,
}

/// The row changes for one table of executions.
#[derive(Default)]
pub(super) struct ExecutionRows {
    pub(super) inserted: Vec<InPartition<EncodedExecution>>,
    pub(super) updated: Vec<InPartition<EncodedExecution>>,
    pub(super) deleted: Vec<InPartition<Uuid>>,
}

/// Everything a batch writes.
#[derive(Default)]
pub(super) struct Rows {
    /// Open executions, in the table `executions`.
    pub(super) hot: ExecutionRows,
    /// Finished executions, in the table `executions_done`.
    pub(super) done: ExecutionRows,
    /// The packs that are replaced, each with its entries.
    pub(super) packed: Vec<InPartition<Vec<Arc<EncodedExecution>>>>,
    /// The packs that are emptied.
    pub(super) emptied: Vec<InPartition<()>>,
    /// The payloads of executions that this batch creates. They need no upsert.
    pub(super) new_blobs: Vec<InPartition<(BlobKey, Blob)>>,
    pub(super) blobs: Vec<InPartition<(BlobKey, Blob)>>,
    pub(super) deleted_blobs: Vec<InPartition<BlobKey>>,
    /// The names and bytes of new [kept records](leasehold_backend#terms). Changes to existing ones are in `common`.
    pub(super) new_kept: Vec<InPartition<(Vec<u8>, Vec<u8>)>>,
    /// The rows of the other tables, which both SQL stores group in the same way.
    pub(super) common: CommonRows,
}

/// The table that holds an execution.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Table {
    /// The execution does not exist.
    Nowhere,
    /// The table `executions`, for open executions.
    Hot,
    /// The table `executions_done`, for finished executions.
    Done,
}

fn table_of(record: Option<&Record>) -> Table {
    match record.and_then(Record::as_execution) {
        None => Table::Nowhere,
        Some(execution) if execution.vector().is_terminal() => Table::Done,
        Some(_) => Table::Hot,
    }
}

/// Returns true if a pack can hold a change: the change is a claim, and leaves the lane, the priority and the timer as
/// they are. A pack's entry has no columns for those.
fn is_plain_claim(old: &Execution, new: &Execution, entries: &IndexEntries) -> bool {
    matches!((index::queue(old), &entries.queue), (Queue::Ready { .. }, Queue::Active { lease_expires_at: Some(_) }))
        && (&old.lane_id, old.priority, index::stored_due(old)) == (&new.lane_id, new.priority, entries.due_at)
}

impl Rows {
    /// Encodes a batch, and groups its rows by table.
    ///
    /// # Errors
    ///
    /// `Permanent` for a record over the size limit or a number that the
    /// store cannot hold.
    pub(super) fn of(batch: &Batch) -> StoreResult<Self> {
        let mut rows = Self::default();
        for part in &batch.parts {
            rows.add(part)?;
        }
        Ok(rows)
    }

    fn add(&mut self, part: &Part) -> StoreResult<()> {
        let partition = part.expected.partition;
        let mut created = HashSet::new();
        for change in &part.changes.changes {
            if let RecordKey::Execution(id) = change.key {
                self.add_execution(partition, id, change)?;
                if change.old.is_none() {
                    created.insert(id);
                }
            } else if let (None, Some(record @ (Record::Wait(_) | Record::Flow(_) | Record::Named(_)))) =
                (&change.old, &change.new)
            {
                self.new_kept.push((partition, kept_row(record)?));
            } else {
                self.common.add_change(partition, change)?;
            }
        }

        for write in last_blob_writes(part) {
            let is_new = write.key.kind == BlobKind::Payload && created.contains(&write.key.execution);
            match &write.bytes {
                Some(bytes) if is_new => self.new_blobs.push((partition, (write.key, bytes.clone()))),
                Some(bytes) => self.blobs.push((partition, (write.key, bytes.clone()))),
                None => self.deleted_blobs.push((partition, write.key)),
            }
        }
        self.common.add_inbox_and_log(part, LOG_ROW_BYTES)
    }

    /// Adds the change of an execution. Its row moves to the other table when it finishes, and back when it is
    /// replayed.
    fn add_execution(&mut self, partition: Partition, id: Uuid, change: &Change) -> StoreResult<()> {
        let from = table_of(change.old.as_ref());
        let to = table_of(change.new.as_ref());
        // A new execution that replaces a deleted one of the same id needs a delete and an insert, because an update
        // does not write the fixed columns. The statement counts its deletes, and so runs them, before it inserts.
        let stays = from == to && !replaces_execution(change);
        if !stays {
            match from {
                Table::Nowhere => {}
                Table::Hot => self.hot.deleted.push((partition, id)),
                Table::Done => self.done.deleted.push((partition, id)),
            }
        }

        let Some(execution) = change.new.as_ref().and_then(Record::as_execution) else { return Ok(()) };
        let old = change.old.as_ref().and_then(Record::as_execution);
        let entries = index::index_entries(execution);
        let row = EncodedExecution {
            execution: Arc::clone(execution),
            is_plain_claim: old.is_some_and(|old| is_plain_claim(old, execution, &entries)),
            entries,
            is_new: from == Table::Nowhere,
            record: encode(&**execution)?,
        };
        let table = if to == Table::Done { &mut self.done } else { &mut self.hot };
        let rows = if stays { &mut table.updated } else { &mut table.inserted };
        rows.push((partition, row));
        Ok(())
    }

    /// Returns the number of rows.
    pub(super) fn len(&self) -> usize {
        let of = |rows: &ExecutionRows| rows.inserted.len() + rows.updated.len() + rows.deleted.len();
        of(&self.hot)
            + of(&self.done)
            + self.packed.len()
            + self.emptied.len()
            + self.new_blobs.len()
            + self.blobs.len()
            + self.deleted_blobs.len()
            + self.new_kept.len()
            + self.common.counts().iter().sum::<usize>()
    }

    /// Leaves out what belongs to the given partitions.
    pub(super) fn drop_partitions(&mut self, refused: &BTreeSet<Partition>) {
        for table in [&mut self.hot, &mut self.done] {
            drop_rows(&mut table.inserted, refused);
            drop_rows(&mut table.updated, refused);
            drop_rows(&mut table.deleted, refused);
        }
        drop_rows(&mut self.packed, refused);
        drop_rows(&mut self.emptied, refused);
        drop_rows(&mut self.new_blobs, refused);
        drop_rows(&mut self.blobs, refused);
        drop_rows(&mut self.deleted_blobs, refused);
        drop_rows(&mut self.new_kept, refused);
        self.common.drop_partitions(refused);
    }
}
