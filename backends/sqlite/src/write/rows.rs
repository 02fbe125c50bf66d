//! Encodes the changes of a batch and groups the rows by table.
//!
//! One transaction commits the changes of many partitions. Grouping lets one statement write many rows, which matters
//! because each round trip to the [writer's thread](crate::writer) is expensive.

use super::{blobs, events, executions, inbox, kept, others};
use crate::writer::{Trip, Writer};
use leasehold_backend::sql::rows::{CommonRows, InPartition, drop_rows, encode, last_blob_writes};
use leasehold_backend::{Batch, Part, StoreResult, replaces_execution};
use leasehold_core::decision::Change;
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, Execution, Record, RecordKey};
use std::collections::BTreeSet;
use std::sync::Arc;
use uuid::Uuid;

/// An execution with its encoding.
pub(super) struct EncodedExecution {
    pub(super) execution: Arc<Execution>,
    pub(super) record: Vec<u8>,
}

/// Everything a batch writes.
#[derive(Default)]
pub(super) struct Rows {
    pub(super) created: Vec<InPartition<EncodedExecution>>,
    pub(super) updated: Vec<InPartition<EncodedExecution>>,
    pub(super) deleted: Vec<InPartition<Uuid>>,
    pub(super) blobs: Vec<InPartition<(BlobKey, Vec<u8>)>>,
    pub(super) deleted_blobs: Vec<InPartition<BlobKey>>,
    pub(super) common: CommonRows,
}

impl Rows {
    /// Encodes a batch, and groups its rows by table.
    ///
    /// # Errors
    ///
    /// `Permanent` for a record over the size limit or a number that SQLite
    /// cannot hold.
    pub(super) fn of(batch: &Batch) -> StoreResult<Self> {
        let mut rows = Self::default();
        for part in &batch.parts {
            rows.add(part)?;
        }
        Ok(rows)
    }

    fn add(&mut self, part: &Part) -> StoreResult<()> {
        let partition = part.expected.partition;
        for change in &part.changes.changes {
            self.add_change(partition, change)?;
        }
        for write in last_blob_writes(part) {
            match &write.bytes {
                Some(bytes) => self.blobs.push((partition, (write.key, bytes.to_vec()))),
                None => self.deleted_blobs.push((partition, write.key)),
            }
        }
        // The events that share a row of the log have no limit in bytes here.
        self.common.add_inbox_and_log(part, usize::MAX)
    }

    fn add_change(&mut self, partition: Partition, change: &Change) -> StoreResult<()> {
        match (&change.new, &change.key) {
            (Some(Record::Execution(execution)), _) => {
                let row = EncodedExecution { execution: Arc::clone(execution), record: encode(&**execution)? };
                // True if a new execution takes the id of one that this batch deletes.
                let replaces = replaces_execution(change);
                // An update cannot change the fixed columns, so such a row is deleted and inserted again.
                if replaces {
                    self.deleted.push((partition, execution.id.uuid()));
                }
                let rows = if change.old.is_some() && !replaces { &mut self.updated } else { &mut self.created };
                rows.push((partition, row));
            }
            (None, RecordKey::Execution(id)) if change.old.is_some() => self.deleted.push((partition, *id)),
            _ => self.common.add_change(partition, change)?,
        }
        Ok(())
    }

    /// Returns the row counts by table.
    pub(super) fn counts(&self) -> impl Iterator<Item = usize> + Clone + use<> {
        let own =
            [self.updated.len(), self.deleted.len(), self.created.len(), self.blobs.len(), self.deleted_blobs.len()];
        own.into_iter().chain(self.common.counts())
    }

    /// Leaves out what belongs to the given partitions.
    pub(super) fn drop_partitions(&mut self, refused: &BTreeSet<Partition>) {
        drop_rows(&mut self.created, refused);
        drop_rows(&mut self.updated, refused);
        drop_rows(&mut self.deleted, refused);
        drop_rows(&mut self.blobs, refused);
        drop_rows(&mut self.deleted_blobs, refused);
        self.common.drop_partitions(refused);
    }

    /// Turns the rows into statements, each of which is one round trip ([`Trip`]).
    ///
    /// Executions are deleted before they are inserted, because a batch can replace one. Events come last: their row
    /// count is not checked, so the `COMMIT` can share their trip.
    pub(super) fn into_trips(self, writer: &mut Writer) -> Vec<Trip> {
        let mut trips = Vec::with_capacity(4);
        trips.extend(executions::update(writer, self.updated));
        trips.extend(executions::delete(writer, self.deleted));
        trips.extend(executions::insert(writer, self.created));
        trips.extend(blobs::put(writer, self.blobs));
        trips.extend(blobs::delete(writer, self.deleted_blobs));
        trips.extend(others::put_attempts(writer, self.common.attempts));
        trips.extend(others::delete_attempts(writer, self.common.deleted_attempts));
        trips.extend(others::put_idempotency(writer, self.common.idempotency));
        trips.extend(others::delete_idempotency(writer, self.common.deleted_idempotency));
        trips.extend(others::put_lanes(writer, self.common.lanes));
        trips.extend(others::delete_lanes(writer, self.common.deleted_lanes));
        trips.extend(kept::put(writer, self.common.kept));
        trips.extend(kept::delete(writer, self.common.deleted_kept));
        trips.extend(inbox::leave(writer, self.common.inbox));
        trips.extend(events::trim(writer, self.common.trims));
        trips.extend(events::append(writer, self.common.events));
        trips
    }
}
