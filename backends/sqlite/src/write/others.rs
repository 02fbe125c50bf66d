//! Writes the tables that few commits touch: attempts, idempotency keys and lanes.
//!
//! Each function returns multi-row statements for the [writer's thread](crate::writer). A statement's unused rows are
//! `NULL`, and are skipped.

use crate::texts::Shape;
use crate::writer::{RowCount, Trip, Writer};
use leasehold_backend::sql::rows::InPartition;
use leasehold_core::ids::LaneId;
use leasehold_core::record::{AttemptKey, Idempotency, IdempotencyKey, Lane};
use std::sync::Arc;

/// Writes attempts, over what was there.
pub(super) static PUT_ATTEMPTS: Shape = Shape {
    name: "put attempts",
    head: "INSERT OR REPLACE INTO attempts (execution, partition, idx, record) SELECT * FROM (VALUES ",
    columns: 4,
    tail: ") WHERE column1 IS NOT NULL",
};

/// Removes attempts.
pub(super) static DELETE_ATTEMPTS: Shape = Shape {
    name: "delete attempts",
    head: "DELETE FROM attempts WHERE (execution, partition, idx) IN (SELECT * FROM (VALUES ",
    columns: 3,
    tail: "))",
};

/// Writes idempotency keys, over what was there.
pub(super) static PUT_IDEMPOTENCY: Shape = Shape {
    name: "put idempotency",
    head: "INSERT OR REPLACE INTO idempotency (partition, namespace, key, execution_partition, execution, expires_at) \
           SELECT * FROM (VALUES ",
    columns: 6,
    tail: ") WHERE column1 IS NOT NULL",
};

/// Removes idempotency keys.
pub(super) static DELETE_IDEMPOTENCY: Shape = Shape {
    name: "delete idempotency",
    head: "DELETE FROM idempotency WHERE (partition, namespace, key) IN (SELECT * FROM (VALUES ",
    columns: 3,
    tail: "))",
};

/// Writes lanes, over what was there.
pub(super) static PUT_LANES: Shape = Shape {
    name: "put lanes",
    head: "INSERT OR REPLACE INTO lanes (lane, partition, state, registered_at) SELECT * FROM (VALUES ",
    columns: 4,
    tail: ") WHERE column1 IS NOT NULL",
};

/// Removes lanes.
pub(super) static DELETE_LANES: Shape = Shape {
    name: "delete lanes",
    head: "DELETE FROM lanes WHERE (lane, partition) IN (SELECT * FROM (VALUES ",
    columns: 2,
    tail: "))",
};

pub(super) fn put_attempts(writer: &mut Writer, rows: Vec<InPartition<(AttemptKey, Vec<u8>)>>) -> Vec<Trip> {
    writer.trips(&PUT_ATTEMPTS, rows, RowCount::Any, |(partition, (key, record)), binds| {
        binds.uuid(key.execution);
        binds.partition(partition);
        binds.int(i64::from(key.index.0));
        binds.bytes(record);
    })
}

pub(super) fn delete_attempts(writer: &mut Writer, rows: Vec<InPartition<AttemptKey>>) -> Vec<Trip> {
    writer.trips(&DELETE_ATTEMPTS, rows, RowCount::Any, |(partition, key), binds| {
        binds.uuid(key.execution);
        binds.partition(partition);
        binds.int(i64::from(key.index.0));
    })
}

pub(super) fn put_idempotency(writer: &mut Writer, rows: Vec<InPartition<Arc<Idempotency>>>) -> Vec<Trip> {
    writer.trips(&PUT_IDEMPOTENCY, rows, RowCount::Any, |(partition, idempotency), binds| {
        binds.partition(partition);
        binds.text(idempotency.key.namespace.as_str());
        binds.shared(&idempotency.key.key);
        binds.int(i64::from(idempotency.execution_id.partition()));
        binds.uuid(idempotency.execution_id.uuid());
        binds.int(idempotency.expires_at.0);
    })
}

pub(super) fn delete_idempotency(writer: &mut Writer, rows: Vec<InPartition<IdempotencyKey>>) -> Vec<Trip> {
    writer.trips(&DELETE_IDEMPOTENCY, rows, RowCount::Any, |(partition, key), binds| {
        binds.partition(partition);
        binds.text(key.namespace.as_str());
        binds.shared(&key.key);
    })
}

pub(super) fn put_lanes(writer: &mut Writer, rows: Vec<InPartition<Arc<Lane>>>) -> Vec<Trip> {
    writer.trips(&PUT_LANES, rows, RowCount::Any, |(partition, lane), binds| {
        binds.text(lane.lane_id.as_str());
        binds.partition(partition);
        binds.text(lane.state.as_str());
        binds.int(lane.registered_at.0);
    })
}

pub(super) fn delete_lanes(writer: &mut Writer, rows: Vec<InPartition<LaneId>>) -> Vec<Trip> {
    writer.trips(&DELETE_LANES, rows, RowCount::Any, |(partition, lane), binds| {
        binds.text(lane.as_str());
        binds.partition(partition);
    })
}
