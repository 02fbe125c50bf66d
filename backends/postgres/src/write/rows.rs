//! Encodes the changes of a batch and groups the rows by table.
//!
//! One statement commits the changes of many partitions. It has a [section](super::sections) for each table and kind of
//! change, and takes its rows from [`Rows`]. A partition's recent claims share [one row](super::packs).

use leasehold_backend::{Batch, Part, StoreError, StoreResult, kept_name, kept_row, log, replaces_execution};
use leasehold_core::codec;
use leasehold_core::decision::Change;
use leasehold_core::error::EngineError;
use leasehold_core::ids::LaneId;
use leasehold_core::index::{self, IndexEntries, Queue};
use leasehold_core::partition::Partition;
use leasehold_core::record::{
    Attempt, AttemptKey, Blob, BlobKey, BlobKind, Execution, Idempotency, IdempotencyKey, Lane, Record, RecordKey,
};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use uuid::Uuid;

/// The most bytes of several events in a row. The server compresses a row above 2,032 bytes, which costs more than
/// another row.
const LOG_ROW_BYTES: usize = 1950;

/// A row with the partition it belongs to.
pub(super) type InPartition<T> = (Partition, T);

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

/// A row of `events`, which holds several events. The columns describe the last of them.
pub(super) struct LogRow {
    pub(super) epoch: i64,
    pub(super) number: i64,
    pub(super) execution: Uuid,
    pub(super) at: i64,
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
    pub(super) attempts: Vec<InPartition<(AttemptKey, Vec<u8>)>>,
    pub(super) deleted_attempts: Vec<InPartition<AttemptKey>>,
    pub(super) idempotency: Vec<InPartition<Arc<Idempotency>>>,
    pub(super) deleted_idempotency: Vec<InPartition<IdempotencyKey>>,
    pub(super) lanes: Vec<InPartition<Arc<Lane>>>,
    pub(super) deleted_lanes: Vec<InPartition<LaneId>>,
    /// The names and bytes of new kept records.
    pub(super) new_kept: Vec<InPartition<(Vec<u8>, Vec<u8>)>>,
    /// The names and bytes of kept records that exist already.
    pub(super) kept: Vec<InPartition<(Vec<u8>, Vec<u8>)>>,
    pub(super) deleted_kept: Vec<InPartition<Vec<u8>>>,
    /// The epoch and number up to which a log is trimmed.
    pub(super) trims: Vec<InPartition<(i64, i64)>>,
    pub(super) events: Vec<InPartition<LogRow>>,
    /// The numbers of the inbox rows to delete.
    pub(super) inbox: Vec<InPartition<i64>>,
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
    /// Sorts and encodes a batch.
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
            } else {
                self.add_other(partition, change)?;
            }
        }

        self.add_blobs(part, &created);
        if let Some(last) = part.changes.trim_log {
            self.trims
                .push((partition, (number("ownership epoch", last.epoch)?, number("event number", last.number)?)));
        }
        self.add_events(part)?;
        self.inbox.extend(part.changes.inbox.iter().map(|number| (partition, *number)));
        Ok(())
    }

    /// Packs a part's events into as few rows as [`LOG_ROW_BYTES`] allows.
    fn add_events(&mut self, part: &Part) -> StoreResult<()> {
        let partition = part.expected.partition;
        let epoch = number("ownership epoch", part.expected.epoch)?;
        let mut next = part.first_event;
        let mut left = &part.changes.events[..];
        while !left.is_empty() {
            let most = &left[..left.len().min(log::ROW_EVENTS_MAX)];
            let (packed, record) = log::pack_within(most, LOG_ROW_BYTES).map_err(too_large)?;
            let events;
            (events, left) = left.split_at(packed);
            next = next.saturating_add(events.len() as u64);

            let Some(last) = events.last() else { continue };
            let row = LogRow {
                epoch,
                number: number("event number", next.saturating_sub(1))?,
                execution: last.execution_id.uuid(),
                at: last.at.0,
                record,
            };
            self.events.push((partition, row));
        }
        Ok(())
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

    /// Adds the change of any record that is not an execution.
    fn add_other(&mut self, partition: Partition, change: &Change) -> StoreResult<()> {
        match (&change.new, &change.key) {
            (Some(Record::Attempt(attempt)), _) => {
                self.attempts.push((partition, (attempt.key(), encode::<Attempt>(attempt)?)));
            }
            (Some(Record::Idempotency(idempotency)), _) => self.idempotency.push((partition, Arc::clone(idempotency))),
            (Some(Record::Lane(lane)), _) => self.lanes.push((partition, Arc::clone(lane))),
            (Some(record @ (Record::Wait(_) | Record::Flow(_) | Record::Named(_))), _) => {
                let kept = if change.old.is_none() { &mut self.new_kept } else { &mut self.kept };
                kept.push((partition, kept_row(record)?));
            }
            // The record was created and deleted within this batch, so it was never stored.
            (None, _) if change.old.is_none() => {}
            (None, RecordKey::Attempt(key)) => self.deleted_attempts.push((partition, *key)),
            (None, RecordKey::Idempotency(key)) => self.deleted_idempotency.push((partition, key.clone())),
            (None, RecordKey::Lane(lane)) => self.deleted_lanes.push((partition, lane.clone())),
            (None, key @ (RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_))) => {
                self.deleted_kept.push((partition, kept_name(key)?.1));
            }
            (_, RecordKey::Execution(_)) | (Some(Record::Execution(_)), _) => {
                return Err(StoreError::permanent(format!("{:?} is not the key of its record", change.key)));
            }
        }
        Ok(())
    }

    /// Adds only the last write of each blob, because one statement must not change a row twice.
    fn add_blobs(&mut self, part: &Part, created: &HashSet<Uuid>) {
        let partition = part.expected.partition;
        let writes = &part.changes.blobs;
        let last: HashMap<BlobKey, usize> = writes.iter().enumerate().map(|(at, write)| (write.key, at)).collect();
        for (at, write) in writes.iter().enumerate() {
            if last.get(&write.key) != Some(&at) {
                continue;
            }
            let is_new = write.key.kind == BlobKind::Payload && created.contains(&write.key.execution);
            match &write.bytes {
                Some(bytes) if is_new => self.new_blobs.push((partition, (write.key, bytes.clone()))),
                Some(bytes) => self.blobs.push((partition, (write.key, bytes.clone()))),
                None => self.deleted_blobs.push((partition, write.key)),
            }
        }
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
            + self.attempts.len()
            + self.deleted_attempts.len()
            + self.idempotency.len()
            + self.deleted_idempotency.len()
            + self.lanes.len()
            + self.deleted_lanes.len()
            + self.new_kept.len()
            + self.kept.len()
            + self.deleted_kept.len()
            + self.events.len()
            + self.trims.len()
            + self.inbox.len()
    }

    /// Leaves out what belongs to the given partitions.
    pub(super) fn drop_partitions(&mut self, refused: &BTreeSet<Partition>) {
        fn keep<T>(rows: &mut Vec<InPartition<T>>, refused: &BTreeSet<Partition>) {
            rows.retain(|(partition, _)| !refused.contains(partition));
        }
        for table in [&mut self.hot, &mut self.done] {
            keep(&mut table.inserted, refused);
            keep(&mut table.updated, refused);
            keep(&mut table.deleted, refused);
        }
        keep(&mut self.packed, refused);
        keep(&mut self.emptied, refused);
        keep(&mut self.new_blobs, refused);
        keep(&mut self.blobs, refused);
        keep(&mut self.deleted_blobs, refused);
        keep(&mut self.attempts, refused);
        keep(&mut self.deleted_attempts, refused);
        keep(&mut self.idempotency, refused);
        keep(&mut self.deleted_idempotency, refused);
        keep(&mut self.lanes, refused);
        keep(&mut self.deleted_lanes, refused);
        keep(&mut self.new_kept, refused);
        keep(&mut self.kept, refused);
        keep(&mut self.deleted_kept, refused);
        keep(&mut self.events, refused);
        keep(&mut self.trims, refused);
        keep(&mut self.inbox, refused);
    }
}

fn encode<T: codec::Stored>(value: &T) -> StoreResult<Vec<u8>> {
    codec::encode(value).map_err(too_large)
}

fn too_large(error: EngineError) -> StoreError {
    StoreError::permanent(error.to_string())
}

/// Converts a number to PostgreSQL's signed `int8`. `what` names it in the error.
pub(crate) fn number(what: &str, value: u64) -> StoreResult<i64> {
    i64::try_from(value).map_err(|_| StoreError::permanent(format!("{what} {value} is out of the store's range")))
}
