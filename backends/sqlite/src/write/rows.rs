//! Encodes the changes of a batch and groups the rows by table.
//!
//! One transaction commits the changes of many partitions. Grouping lets one statement write many rows, which matters
//! because each round trip to the [writer's thread](crate::writer) is expensive.

use super::{blobs, events, executions, inbox, kept, others};
use crate::writer::{Trip, Writer};
use leasehold_backend::{Batch, Part, StoreError, StoreResult, kept_name, kept_row, log, replaces_execution};
use leasehold_core::codec;
use leasehold_core::decision::Change;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{
    Attempt, AttemptKey, BlobKey, Execution, Idempotency, IdempotencyKey, Lane, Record, RecordKey,
};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use uuid::Uuid;

/// A row with the partition it belongs to.
pub(super) type InPartition<T> = (Partition, T);

/// An execution with its encoding.
pub(super) struct EncodedExecution {
    pub(super) execution: Arc<Execution>,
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

/// Everything a batch writes.
#[derive(Default)]
pub(super) struct Rows {
    pub(super) created: Vec<InPartition<EncodedExecution>>,
    pub(super) updated: Vec<InPartition<EncodedExecution>>,
    pub(super) deleted: Vec<InPartition<Uuid>>,
    pub(super) blobs: Vec<InPartition<(BlobKey, Vec<u8>)>>,
    pub(super) deleted_blobs: Vec<InPartition<BlobKey>>,
    pub(super) attempts: Vec<InPartition<(Arc<Attempt>, Vec<u8>)>>,
    pub(super) deleted_attempts: Vec<InPartition<AttemptKey>>,
    pub(super) idempotency: Vec<InPartition<Arc<Idempotency>>>,
    pub(super) deleted_idempotency: Vec<InPartition<IdempotencyKey>>,
    pub(super) lanes: Vec<InPartition<Arc<Lane>>>,
    pub(super) deleted_lanes: Vec<InPartition<LaneId>>,
    /// The names and bytes of the kept records to write.
    pub(super) kept: Vec<InPartition<(Vec<u8>, Vec<u8>)>>,
    pub(super) deleted_kept: Vec<InPartition<Vec<u8>>>,
    /// The epoch and number up to which a log is trimmed.
    pub(super) trims: Vec<InPartition<(i64, i64)>>,
    pub(super) events: Vec<InPartition<LogRow>>,
    /// The numbers of the inbox rows to delete.
    pub(super) left_inbox: Vec<InPartition<i64>>,
}

impl Rows {
    /// Sorts and encodes a batch.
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
        self.add_blobs(part);
        self.left_inbox.extend(part.changes.inbox.iter().map(|number| (partition, *number)));
        if let Some(last) = part.changes.trim_log {
            self.trims
                .push((partition, (number("ownership epoch", last.epoch)?, number("event number", last.number)?)));
        }

        let epoch = number("ownership epoch", part.expected.epoch)?;
        let mut next = part.first_event;
        for events in part.changes.events.chunks(log::ROW_EVENTS_MAX) {
            next = next.saturating_add(events.len() as u64);
            let Some(last) = events.last() else { continue };
            let row = LogRow {
                epoch,
                number: number("event number", next - 1)?,
                execution: last.execution_id.uuid(),
                at: last.at.0,
                record: log::pack(events).map_err(|error| StoreError::permanent(error.to_string()))?,
            };
            self.events.push((partition, row));
        }
        Ok(())
    }

    fn add_change(&mut self, partition: Partition, change: &Change) -> StoreResult<()> {
        match &change.new {
            Some(Record::Execution(execution)) => {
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

            Some(Record::Attempt(attempt)) => {
                self.attempts.push((partition, (Arc::clone(attempt), encode(&**attempt)?)));
            }
            Some(Record::Idempotency(idempotency)) => self.idempotency.push((partition, Arc::clone(idempotency))),
            Some(Record::Lane(lane)) => self.lanes.push((partition, Arc::clone(lane))),
            Some(record @ (Record::Wait(_) | Record::Flow(_) | Record::Named(_))) => {
                self.kept.push((partition, kept_row(record)?));
            }

            // The record was created and deleted within this batch, so it was never stored.
            None if change.old.is_none() => {}
            None => match &change.key {
                RecordKey::Execution(id) => self.deleted.push((partition, *id)),
                RecordKey::Attempt(key) => self.deleted_attempts.push((partition, *key)),
                RecordKey::Idempotency(key) => self.deleted_idempotency.push((partition, key.clone())),
                RecordKey::Lane(lane) => self.deleted_lanes.push((partition, lane.clone())),
                key @ (RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_)) => {
                    self.deleted_kept.push((partition, kept_name(key)?.1));
                }
            },
        }
        Ok(())
    }

    /// Adds only the last write of each blob, because grouping by statement loses the order of writes and deletes.
    fn add_blobs(&mut self, part: &Part) {
        let partition = part.expected.partition;
        let writes = &part.changes.blobs;
        let last: HashMap<BlobKey, usize> = writes.iter().enumerate().map(|(at, write)| (write.key, at)).collect();
        for (at, write) in writes.iter().enumerate() {
            if last.get(&write.key) != Some(&at) {
                continue;
            }
            match &write.bytes {
                Some(bytes) => self.blobs.push((partition, (write.key, bytes.to_vec()))),
                None => self.deleted_blobs.push((partition, write.key)),
            }
        }
    }

    /// Returns the row counts by table.
    pub(super) fn counts(&self) -> [usize; 16] {
        [
            self.updated.len(),
            self.deleted.len(),
            self.created.len(),
            self.blobs.len(),
            self.deleted_blobs.len(),
            self.attempts.len(),
            self.deleted_attempts.len(),
            self.idempotency.len(),
            self.deleted_idempotency.len(),
            self.lanes.len(),
            self.deleted_lanes.len(),
            self.kept.len(),
            self.deleted_kept.len(),
            self.left_inbox.len(),
            self.trims.len(),
            self.events.len(),
        ]
    }

    /// Leaves out what belongs to the given partitions.
    pub(super) fn drop_partitions(&mut self, refused: &HashSet<Partition>) {
        fn keep<T>(rows: &mut Vec<InPartition<T>>, refused: &HashSet<Partition>) {
            rows.retain(|(partition, _)| !refused.contains(partition));
        }
        keep(&mut self.created, refused);
        keep(&mut self.updated, refused);
        keep(&mut self.deleted, refused);
        keep(&mut self.blobs, refused);
        keep(&mut self.deleted_blobs, refused);
        keep(&mut self.attempts, refused);
        keep(&mut self.deleted_attempts, refused);
        keep(&mut self.idempotency, refused);
        keep(&mut self.deleted_idempotency, refused);
        keep(&mut self.lanes, refused);
        keep(&mut self.deleted_lanes, refused);
        keep(&mut self.kept, refused);
        keep(&mut self.deleted_kept, refused);
        keep(&mut self.events, refused);
        keep(&mut self.trims, refused);
        keep(&mut self.left_inbox, refused);
    }

    /// Turns the rows into trips. Executions are deleted before they are inserted, because a batch can replace one.
    /// Events come last: their row count is not checked, so the `COMMIT` can share their trip.
    pub(super) fn into_trips(self, writer: &mut Writer) -> Vec<Trip> {
        let mut trips = Vec::with_capacity(4);
        trips.extend(executions::update(writer, self.updated));
        trips.extend(executions::delete(writer, self.deleted));
        trips.extend(executions::insert(writer, self.created));
        trips.extend(blobs::put(writer, self.blobs));
        trips.extend(blobs::delete(writer, self.deleted_blobs));
        trips.extend(others::put_attempts(writer, self.attempts));
        trips.extend(others::delete_attempts(writer, self.deleted_attempts));
        trips.extend(others::put_idempotency(writer, self.idempotency));
        trips.extend(others::delete_idempotency(writer, self.deleted_idempotency));
        trips.extend(others::put_lanes(writer, self.lanes));
        trips.extend(others::delete_lanes(writer, self.deleted_lanes));
        trips.extend(kept::put(writer, self.kept));
        trips.extend(kept::delete(writer, self.deleted_kept));
        trips.extend(inbox::leave(writer, self.left_inbox));
        trips.extend(events::trim(writer, self.trims));
        trips.extend(events::append(writer, self.events));
        trips
    }
}

fn encode<T: codec::Stored>(value: &T) -> StoreResult<Vec<u8>> {
    codec::encode(value).map_err(|error| StoreError::permanent(error.to_string()))
}

/// Converts a number to SQLite's signed integer. `what` names it in the error.
pub(crate) fn number(what: &str, value: u64) -> StoreResult<i64> {
    i64::try_from(value).map_err(|_| StoreError::permanent(format!("{what} {value} is out of SQLite's range")))
}
