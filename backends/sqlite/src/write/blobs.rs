//! Writes and deletes payloads and results, which are stored apart from their executions.
//!
//! They are written to `blob_rows`. Those from before format 5 are still in `blobs`, so a delete covers both tables.
//!
//! Each function returns [`Trip`]s: statements with their bound values, for the caller to run. A statement is padded to
//! a standard size with rows of `NULL`, which it skips.

use crate::binds::Binds;
use crate::texts::Shape;
use crate::writer::{RowCount, Trip, Writer};
use leasehold_backend::sql::rows::InPartition;
use leasehold_core::record::BlobKey;

/// Inserts blobs, or replaces the existing ones.
pub(super) static PUT: Shape = Shape {
    name: "put blobs",
    head: "INSERT OR REPLACE INTO blob_rows (execution, partition, kind, bytes) SELECT * FROM (VALUES ",
    columns: 4,
    tail: ") WHERE column1 IS NOT NULL",
};

/// Removes blobs.
pub(super) static DELETE: Shape = Shape {
    name: "delete blobs",
    head: "DELETE FROM blob_rows WHERE (execution, partition, kind) IN (SELECT * FROM (VALUES ",
    columns: 3,
    tail: "))",
};

/// Removes blobs from before format 5.
pub(super) static DELETE_OLD: Shape = Shape {
    name: "delete old blobs",
    head: "DELETE FROM blobs WHERE (execution, partition, kind) IN (SELECT * FROM (VALUES ",
    columns: 3,
    tail: "))",
};

pub(super) fn put(writer: &mut Writer, rows: Vec<InPartition<(BlobKey, Vec<u8>)>>) -> Vec<Trip> {
    writer.trips(&PUT, rows, RowCount::Any, |(partition, (key, bytes)), binds| {
        binds.uuid(key.execution);
        binds.partition(partition);
        binds.text(key.kind.as_str());
        binds.bytes(bytes);
    })
}

pub(super) fn delete(writer: &mut Writer, rows: Vec<InPartition<BlobKey>>) -> Vec<Trip> {
    let bind = |(partition, key): InPartition<BlobKey>, binds: &mut Binds| {
        binds.uuid(key.execution);
        binds.partition(partition);
        binds.text(key.kind.as_str());
    };
    let mut trips = writer.trips(&DELETE_OLD, rows.clone(), RowCount::Any, bind);
    trips.extend(writer.trips(&DELETE, rows, RowCount::Any, bind));
    trips
}
