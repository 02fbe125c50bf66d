//! Parses SQL rows into records and page entries. Each function lists the columns that its query must select.
//!
//! Those that decode a record are generic, so that the large decoders are compiled with the stores and not here.
//!
//! SQLite and PostgreSQL share these parsers. The third argument of `Column::of` only names the row in errors, and is
//! `"?"` while the row's key is not known yet.

use super::column::{Cells, Column};
use crate::upgrade::UpgradeBatch;
use crate::{
    DueEntry, Ended, ExpiredLease, InboxEntry, KeyPage, LoggedEvent, NodeRow, PAGE_MAX, StoreResult, StoredIndex,
    kept_name, kept_record, key_cursor, log,
};
use leasehold_core::event::EventId;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace, NodeId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Idempotency, IdempotencyKey, Lane, Record, RecordKey, RecordKind};
use leasehold_core::state::LaneState;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

/// Reads (id, record). The record must have that id.
pub fn execution(row: &impl Cells, partition: Partition) -> StoreResult<Arc<Execution>> {
    let id = Column::of(row, "executions", &"?").uuid(0, "id")?;
    let id = ExecutionId::from_parts(partition.index, id);
    let column = Column::of(row, "executions", &id);
    let execution: Execution = column.decode(1, "record")?;
    if execution.id != id {
        return Err(column.corrupt("record", format!("the record belongs to {}", execution.id)));
    }
    Ok(Arc::new(execution))
}

/// Reads (score, partition, id). The score of an ended execution is the time at which it ended.
pub fn ended(row: &dyn Cells) -> StoreResult<Ended> {
    let column = Column::of(row, "executions", &"ended");
    let execution_id = ExecutionId::from_parts(column.index(1, "partition")?, column.uuid(2, "id")?);
    Ok(Ended { completed_at: TimestampMs(column.int(0, "score")?), execution_id })
}

/// Reads (id, record, partition).
pub fn expired_lease(row: &impl Cells) -> StoreResult<ExpiredLease> {
    let partition = Column::of(row, "executions", &"active").partition(2, "partition")?;
    let execution = execution(row, partition)?;
    let column = Column::of(row, "executions", &execution.id);
    let lease = execution.lease.as_ref().ok_or_else(|| column.corrupt("record", "active without a lease"))?;
    Ok(ExpiredLease {
        execution_id: execution.id,
        lease_id: lease.lease_id,
        lease_epoch: lease.lease_epoch,
        worker_instance_id: lease.worker_instance_id.clone(),
        expires_at: lease.expires_at,
        attempt_index: execution.current_attempt_index(),
    })
}

/// Reads (due_at, id).
pub fn due(row: &dyn Cells) -> StoreResult<DueEntry> {
    let column = Column::of(row, "executions", &"due");
    Ok(DueEntry { due_at: TimestampMs(column.int(0, "due_at")?), execution: column.uuid(1, "id")? })
}

/// Reads a page of events from (epoch, number, record). A row holds several events, and has the id of its last one. The
/// first row may therefore start with events up to `after`, which are skipped.
pub fn events(
    rows: &[impl Cells],
    partition: Partition,
    after: EventId,
    limit: usize,
) -> StoreResult<Vec<LoggedEvent>> {
    let limit = limit.min(PAGE_MAX);
    let mut found = Vec::new();
    for row in rows {
        let last = event_id(row, partition)?;
        let place = format!("{partition}/{}/{}", last.epoch, last.number);
        let column = Column::of(row, "events", &place);
        let events =
            log::numbered(last, column.bytes(2, "record")?).map_err(|error| column.corrupt("record", error))?;
        found.extend(events.filter(|event| event.id > after).take(limit - found.len()));
    }
    Ok(found)
}

/// Reads (epoch, number).
pub fn event_id(row: &dyn Cells, partition: Partition) -> StoreResult<EventId> {
    let column = Column::of(row, "events", &partition);
    Ok(EventId { epoch: column.count(0, "epoch")?, number: column.count(1, "number")? })
}

/// Reads (queue, lane, score, due_at).
pub fn stored_index(row: &dyn Cells, execution: ExecutionId) -> StoreResult<StoredIndex> {
    let column = Column::of(row, "executions", &execution);
    Ok(StoredIndex {
        queue: column.text(0, "queue")?.to_owned(),
        lane_id: column.lane(1)?,
        score: column.int(2, "score")?,
        due_at: column.maybe_int(3, "due_at")?.map(TimestampMs),
    })
}

/// Reads a page of (namespace, key, execution_partition, execution, expires_at). Only a full page has a cursor.
pub fn keys(rows: &[impl Cells], partition: Partition, limit: i64) -> StoreResult<KeyPage> {
    let mut keys = Vec::with_capacity(rows.len());
    for row in rows {
        let column = Column::of(row, "idempotency", &partition);
        let namespace =
            Namespace::try_new(column.text(0, "namespace")?).map_err(|error| column.corrupt("namespace", error))?;
        keys.push(Arc::new(Idempotency {
            key: IdempotencyKey { namespace, key: column.text(1, "key")?.into() },
            execution_id: ExecutionId::from_parts(
                column.index(2, "execution_partition")?,
                column.uuid(3, "execution")?,
            ),
            expires_at: TimestampMs(column.int(4, "expires_at")?),
        }));
    }
    let next = keys.last().filter(|_| keys.len() as i64 == limit).map(|last| key_cursor(&last.key));
    Ok((keys, next))
}

/// Reads (number, partition, execution, create_bytes).
pub fn inbox_entry(row: &dyn Cells) -> StoreResult<InboxEntry> {
    let number = Column::of(row, "inbox", &"?").int(0, "number")?;
    let column = Column::of(row, "inbox", &number);
    let execution = ExecutionId::from_parts(column.index(1, "partition")?, column.uuid(2, "execution")?);
    Ok(InboxEntry { number, execution, create: column.bytes(3, "create_bytes")?.to_vec() })
}

/// The positions of the columns in the rows of a load. Different kinds of record may share a position.
pub struct Layout {
    /// The encoded execution, attempt or kept record.
    pub record: usize,
    /// The execution that an idempotency key leads to. The next two fields also belong to idempotency keys.
    pub execution: usize,
    pub execution_partition: usize,
    pub expires_at: usize,
    /// The state of a lane. The next field also belongs to lanes.
    pub state: usize,
    pub registered_at: usize,
}

/// Reads the record that a load has found under `key`.
pub fn record(row: &impl Cells, layout: &Layout, partition: Partition, key: &RecordKey) -> StoreResult<Record> {
    match key {
        RecordKey::Execution(id) => {
            let id = ExecutionId::from_parts(partition.index, *id);
            Ok(Record::Execution(Arc::new(Column::of(row, "executions", &id).decode(layout.record, "record")?)))
        }
        RecordKey::Attempt(key) => {
            let place = format!("{}/{}", key.execution, key.index);
            Ok(Record::Attempt(Arc::new(Column::of(row, "attempts", &place).decode(layout.record, "record")?)))
        }
        RecordKey::Idempotency(key) => {
            let place = format!("{partition}/{}/{}", key.namespace, key.key);
            let column = Column::of(row, "idempotency", &place);
            let execution = column.uuid(layout.execution, "execution")?;
            Ok(Record::Idempotency(Arc::new(Idempotency {
                key: key.clone(),
                execution_id: ExecutionId::from_parts(
                    column.index(layout.execution_partition, "execution_partition")?,
                    execution,
                ),
                expires_at: TimestampMs(column.int(layout.expires_at, "expires_at")?),
            })))
        }
        RecordKey::Lane(lane) => Ok(Record::Lane(Arc::new(stored_lane(row, layout, partition, lane)?))),
        RecordKey::Wait(_) | RecordKey::Flow(_) | RecordKey::Named(_) => {
            let (kind, name) = kept_name(key)?;
            kept_record(partition, kind, &name, Column::of(row, "kept", &partition).bytes(layout.record, "record")?)
        }
    }
}

fn stored_lane(row: &dyn Cells, layout: &Layout, partition: Partition, lane: &LaneId) -> StoreResult<Lane> {
    let place = format!("{partition}/{lane}");
    let column = Column::of(row, "lanes", &place);
    let state = column.text(layout.state, "state")?;
    Ok(Lane {
        lane_id: lane.clone(),
        state: LaneState::parse(state).ok_or_else(|| column.corrupt("state", state))?,
        registered_at: TimestampMs(column.int(layout.registered_at, "registered_at")?),
    })
}

/// Reads a page of the names and bytes of kept records, which are in the order of their names.
pub fn kept_rows(rows: &[impl Cells], partition: Partition, limit: i64) -> StoreResult<UpgradeBatch> {
    let mut batch = UpgradeBatch::default();
    for row in rows {
        let column = Column::of(row, "kept", &partition);
        batch.rows.push((column.bytes(0, "name")?.to_vec(), column.bytes(1, "record")?.to_vec()));
    }
    batch.next = batch.rows.last().filter(|_| rows.len() as i64 == limit).map(|(name, _)| name.clone());
    Ok(batch)
}

/// Parses a kept record from its name, its bytes and its partition.
pub fn kept_with_partition(row: &dyn Cells, kind: RecordKind) -> StoreResult<Record> {
    let partition = Column::of(row, "kept", &"?").partition(2, "partition")?;
    kept(row, partition, kind)
}

/// Reads (name, record).
pub fn kept(row: &dyn Cells, partition: Partition, kind: RecordKind) -> StoreResult<Record> {
    let column = Column::of(row, "kept", &partition);
    kept_record(partition, kind, column.bytes(0, "name")?, column.bytes(1, "record")?)
}

/// Reads (node, expires_at, dead).
pub fn node(row: &impl Cells) -> StoreResult<NodeRow> {
    let node = NodeId::from_uuid(Column::of(row, "nodes", &"?").uuid(0, "node")?);
    let column = Column::of(row, "nodes", &node);
    Ok(NodeRow { node, expires_at: TimestampMs(column.int(1, "expires_at")?), dead: column.bool(2, "dead")? })
}
