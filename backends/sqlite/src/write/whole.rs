//! Commits a small batch as one statement.
//!
//! A round trip to the connection's thread costs about a tenth of a durable commit. The thread also reports each
//! statement separately, which costs as much as a row. A recurring kind of batch therefore gets a
//! [program](crate::programs): a trigger, run by inserting all values into a view. Two batches are of one kind if they
//! have the same number of partitions, and the same number of rows for each statement.
//!
//! The trigger checks the node's commit count, the ownership and the row counts itself. A mismatch rolls back the whole
//! batch. The batch is then sent statement by statement, which identifies the cause.

use super::head;
use super::rows::Rows;
use crate::binds::Binds;
use crate::programs::Kind;
use crate::texts::size_for;
use crate::writer::{Trip, Writer};
use leasehold_backend::{Batch, StoreResult};

/// The most parts of a batch that goes in one trip. With more of them hardly
/// two batches are of the same kind, and each kind has its own text.
const PARTS_MAX: usize = 4;

/// The most rows of a batch that goes in one trip.
const ROWS_MAX: usize = 64;

/// Fails the program unless the previous statement has changed the bound number of rows.
const EXPECT_CHANGES: &str = concat!("; ", unexpected!(), " WHERE changes() <> ?");

/// Applies the batch if it is small and of a recurring kind. Returns false, having written nothing, if it must be sent
/// statement by statement. `rows` may have been taken even then.
pub(super) async fn commit(writer: &mut Writer, batch: &Batch, rows: &mut Option<Rows>) -> StoreResult<bool> {
    let Some(kind) = rows.as_ref().and_then(|rows| kind(batch, rows)) else { return Ok(false) };
    if !writer.programs.note(&kind) {
        return Ok(false);
    }

    let Some(rows) = rows.take() else { return Ok(false) };
    let trips = rows.into_trips(writer);
    let sql = match writer.programs.text(&kind) {
        Some(sql) => sql,
        None => match writer.create_program(kind, &text(batch, &trips)).await {
            Ok(sql) => sql,
            Err(error) => {
                // If the store itself is at fault, the separate statements will report it.
                tracing::debug!(
                    %error,
                    "could not prepare a single statement for a small batch; using separate statements"
                );
                return Ok(false);
            }
        },
    };

    let mut binds = Binds::with_capacity(trips.len() * 16);
    head::bind_expected(batch, &mut binds)?;
    for trip in trips {
        binds.append(trip.binds);
        if let Some(expected) = trip.expect_changes {
            binds.int(super::number("number of rows", expected)?);
        }
    }
    writer.run_program(Trip::new(sql, binds)).await
}

/// Returns the batch's kind, or `None` if it is not small.
fn kind(batch: &Batch, rows: &Rows) -> Option<Kind> {
    let counts = rows.counts();
    let small = (1..=PARTS_MAX).contains(&batch.parts.len()) && counts.clone().sum::<usize>() <= ROWS_MAX;
    // Row counts are rounded up to the statements' standard sizes, so that similar batches share a program.
    let size = |count: usize| if count == 0 { 0 } else { size_for(count) };
    small.then(|| std::iter::once(batch.parts.len()).chain(counts.map(size)).collect())
}

/// Returns the statements of the program, each followed by the check of its row count if it has one.
fn text(batch: &Batch, trips: &[Trip]) -> String {
    let mut text = head::expected_text(batch.parts.len());
    for trip in trips {
        text.push_str("; ");
        text.push_str(&trip.sql);
        if trip.expect_changes.is_some() {
            text.push_str(EXPECT_CHANGES);
        }
    }
    text
}
