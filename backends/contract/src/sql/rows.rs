//! Encodes the changes of a batch for the tables that the SQL stores write alike.
//!
//! Each store adds the rows of its executions and blobs itself, because their layouts differ.

use crate::{Part, StoreError, StoreResult, kept_name, kept_row, log};
use leasehold_core::codec;
use leasehold_core::decision::{BlobWrite, Change};
use leasehold_core::error::EngineError;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Attempt, AttemptKey, BlobKey, Idempotency, IdempotencyKey, Lane, Record, RecordKey};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use uuid::Uuid;

/// A row with the partition it belongs to.
pub type InPartition<T> = (Partition, T);

/// A row of `events`, which holds several events.
pub struct LogRow {
    /// The ownership epoch of the commit.
    pub epoch: i64,
    /// The number of the last event.
    pub number: i64,
    /// The execution of the last event.
    pub execution: Uuid,
    /// The time of the last event.
    pub at: i64,
    /// The [packed](log::pack) events.
    pub record: Vec<u8>,
}

/// Everything that a batch writes, apart from executions and blobs.
#[derive(Default)]
pub struct CommonRows {
    /// The attempts to write, with their bytes.
    pub attempts: Vec<InPartition<(AttemptKey, Vec<u8>)>>,
    /// The attempts to delete.
    pub deleted_attempts: Vec<InPartition<AttemptKey>>,
    /// The idempotency keys to write.
    pub idempotency: Vec<InPartition<Arc<Idempotency>>>,
    /// The idempotency keys to delete.
    pub deleted_idempotency: Vec<InPartition<IdempotencyKey>>,
    /// The lanes to write.
    pub lanes: Vec<InPartition<Arc<Lane>>>,
    /// The lanes to delete.
    pub deleted_lanes: Vec<InPartition<LaneId>>,
    /// The names and bytes of the kept records to write.
    pub kept: Vec<InPartition<(Vec<u8>, Vec<u8>)>>,
    /// The names of the kept records to delete.
    pub deleted_kept: Vec<InPartition<Vec<u8>>>,
    /// The numbers of the inbox rows to delete.
    pub inbox: Vec<InPartition<i64>>,
    /// The epoch and number up to which a log is trimmed.
    pub trims: Vec<InPartition<(i64, i64)>>,
    /// The rows to append to the logs.
    pub events: Vec<InPartition<LogRow>>,
}

impl CommonRows {
    /// Adds the change of any record that is not an execution.
    pub fn add_change(&mut self, partition: Partition, change: &Change) -> StoreResult<()> {
        match (&change.new, &change.key) {
            (Some(Record::Attempt(attempt)), _) => {
                self.attempts.push((partition, (attempt.key(), encode::<Attempt>(attempt)?)));
            }
            (Some(Record::Idempotency(idempotency)), _) => self.idempotency.push((partition, Arc::clone(idempotency))),
            (Some(Record::Lane(lane)), _) => self.lanes.push((partition, Arc::clone(lane))),
            (Some(record @ (Record::Wait(_) | Record::Flow(_) | Record::Named(_))), _) => {
                self.kept.push((partition, kept_row(record)?));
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

    /// Adds a part's changes of the inbox and the event log. Several events share a row of up to `log_row_bytes`.
    pub fn add_inbox_and_log(&mut self, part: &Part, log_row_bytes: usize) -> StoreResult<()> {
        let partition = part.expected.partition;
        self.inbox.extend(part.changes.inbox.iter().map(|number| (partition, *number)));
        if let Some(last) = part.changes.trim_log {
            self.trims
                .push((partition, (number("ownership epoch", last.epoch)?, number("event number", last.number)?)));
        }

        let epoch = number("ownership epoch", part.expected.epoch)?;
        let mut next = part.first_event;
        let mut left = &part.changes.events[..];
        while !left.is_empty() {
            let most = &left[..left.len().min(log::ROW_EVENTS_MAX)];
            let (packed, record) = log::pack_within(most, log_row_bytes).map_err(too_large)?;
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

    /// Returns the length of each list.
    pub fn counts(&self) -> [usize; 11] {
        [
            self.attempts.len(),
            self.deleted_attempts.len(),
            self.idempotency.len(),
            self.deleted_idempotency.len(),
            self.lanes.len(),
            self.deleted_lanes.len(),
            self.kept.len(),
            self.deleted_kept.len(),
            self.inbox.len(),
            self.trims.len(),
            self.events.len(),
        ]
    }

    /// Leaves out what belongs to the given partitions.
    pub fn drop_partitions(&mut self, refused: &BTreeSet<Partition>) {
        drop_rows(&mut self.attempts, refused);
        drop_rows(&mut self.deleted_attempts, refused);
        drop_rows(&mut self.idempotency, refused);
        drop_rows(&mut self.deleted_idempotency, refused);
        drop_rows(&mut self.lanes, refused);
        drop_rows(&mut self.deleted_lanes, refused);
        drop_rows(&mut self.kept, refused);
        drop_rows(&mut self.deleted_kept, refused);
        drop_rows(&mut self.inbox, refused);
        drop_rows(&mut self.trims, refused);
        drop_rows(&mut self.events, refused);
    }
}

/// Removes the rows of the given partitions.
pub fn drop_rows<T>(rows: &mut Vec<InPartition<T>>, refused: &BTreeSet<Partition>) {
    rows.retain(|(partition, _)| !refused.contains(partition));
}

/// Returns only the last write of each blob, because grouping rows by statement loses the order of writes and deletes.
pub fn last_blob_writes(part: &Part) -> impl Iterator<Item = &BlobWrite> {
    let writes = &part.changes.blobs;
    let last: HashMap<BlobKey, usize> = writes.iter().enumerate().map(|(at, write)| (write.key, at)).collect();
    writes.iter().enumerate().filter(move |(at, write)| last.get(&write.key) == Some(at)).map(|(_, write)| write)
}

/// Encodes a record. One over the size limit is a permanent error.
pub fn encode<T: codec::Stored>(value: &T) -> StoreResult<Vec<u8>> {
    codec::encode(value).map_err(too_large)
}

fn too_large(error: EngineError) -> StoreError {
    StoreError::permanent(error.to_string())
}

/// Converts a number to the signed integer of SQL. `what` names it in the error.
pub fn number(what: &str, value: u64) -> StoreResult<i64> {
    i64::try_from(value).map_err(|_| StoreError::permanent(format!("{what} {value} is out of the store's range")))
}
