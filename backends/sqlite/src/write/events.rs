//! Appends to and trims the table `events`, which holds each partition's event log.
//!
//! A row holds up to 64 events of one commit, and its columns describe the last of them.
//!
//! Each function returns [`Trip`]s: statements with their bound values, for the caller to run. A statement is padded to
//! a standard size with rows of `NULL`, which it skips.

use crate::texts::Shape;
use crate::writer::{RowCount, Trip, Writer};
use leasehold_backend::sql::rows::{InPartition, LogRow};

/// Appends events.
pub(super) static APPEND: Shape = Shape {
    name: "append events",
    head: "INSERT OR ROLLBACK INTO events (partition, epoch, number, execution, at, record) SELECT * FROM (VALUES ",
    columns: 6,
    tail: ") WHERE column1 IS NOT NULL",
};

pub(super) fn append(writer: &mut Writer, rows: Vec<InPartition<LogRow>>) -> Vec<Trip> {
    writer.trips(&APPEND, rows, RowCount::Any, |(partition, event), binds| {
        binds.partition(partition);
        binds.int(event.epoch);
        binds.int(event.number);
        binds.uuid(event.execution);
        binds.int(event.at);
        binds.bytes(event.record);
    })
}

/// Deletes each given partition's events up to an epoch and number.
pub(super) static TRIM: Shape = Shape {
    name: "trim events",
    head: "DELETE FROM events WHERE rowid IN (SELECT e.rowid FROM (VALUES ",
    columns: 3,
    tail: ") AS v CROSS JOIN events AS e ON e.partition = v.column1 \
        AND (e.epoch, e.number) <= (+v.column2, +v.column3))",
};

pub(super) fn trim(writer: &mut Writer, rows: Vec<InPartition<(i64, i64)>>) -> Vec<Trip> {
    writer.trips(&TRIM, rows, RowCount::Any, |(partition, (epoch, number)), binds| {
        binds.partition(partition);
        binds.int(epoch);
        binds.int(number);
    })
}
