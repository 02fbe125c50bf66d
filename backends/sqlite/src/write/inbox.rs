//! Deletes rows from the inbox, the table into which applications insert submits.
//!
//! The commit that creates an entry's execution also deletes the entry, so each takes effect once. Commits never insert
//! there.

use crate::texts::Shape;
use crate::writer::{RowCount, Trip, Writer};
use leasehold_backend::sql::rows::InPartition;

/// Deletes entries. A missing one is not an error.
pub(super) static LEAVE: Shape = Shape {
    name: "leave inbox",
    head: "DELETE FROM inbox WHERE number IN (SELECT * FROM (VALUES ",
    columns: 1,
    tail: "))",
};

pub(super) fn leave(writer: &mut Writer, rows: Vec<InPartition<i64>>) -> Vec<Trip> {
    writer.trips(&LEAVE, rows, RowCount::Any, |(_, number), binds| binds.int(number))
}
