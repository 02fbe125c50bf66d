//! Writes the table `kept`, which holds all records except executions, attempts, lanes and idempotency keys.
//!
//! Each is stored as opaque bytes under a name, so a new kind of record needs no new table.
//!
//! Each function returns [`Trip`]s: statements with their bound values, for the caller to run. A statement is padded to
//! a standard size with rows of `NULL`, which it skips.

use crate::texts::Shape;
use crate::writer::{RowCount, Trip, Writer};
use leasehold_backend::sql::rows::InPartition;

/// Inserts records, or replaces the existing ones.
pub(super) static PUT: Shape = Shape {
    name: "put kept",
    head: "INSERT OR ROLLBACK INTO kept (partition, name, record) SELECT * FROM (VALUES ",
    columns: 3,
    tail: ") WHERE column1 IS NOT NULL ON CONFLICT (partition, name) DO UPDATE SET record = excluded.record",
};

/// Removes kept records.
pub(super) static DELETE: Shape = Shape {
    name: "delete kept",
    head: "DELETE FROM kept WHERE (partition, name) IN (SELECT * FROM (VALUES ",
    columns: 2,
    tail: "))",
};

pub(super) fn put(writer: &mut Writer, rows: Vec<InPartition<(Vec<u8>, Vec<u8>)>>) -> Vec<Trip> {
    writer.trips(&PUT, rows, RowCount::Any, |(partition, (name, record)), binds| {
        binds.partition(partition);
        binds.bytes(name);
        binds.bytes(record);
    })
}

pub(crate) fn delete(writer: &mut Writer, rows: Vec<InPartition<Vec<u8>>>) -> Vec<Trip> {
    writer.trips(&DELETE, rows, RowCount::Any, |(partition, name), binds| {
        binds.partition(partition);
        binds.bytes(name);
    })
}
