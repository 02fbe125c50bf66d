//! Advances the commit count in the node's row, and checks that the node owns a batch's partitions.
//!
//! This is the first step of every commit, and keeps a former owner from writing. The node's row is called its *head*.
//! A batch has one [`Part`] for each partition, and each partition's row is only compared with the [epoch and random
//! nonce](leasehold_backend::Expected) that its part expects. The check thus writes one row, however many partitions
//! the batch covers.
//!
//! A small commit can run as one trigger, a [*program*](crate::programs). That cannot leave out a refused partition, so
//! it rolls back instead.

use super::number;
use crate::binds::Binds;
use crate::texts::{Shape, size_for};
use crate::writer::{Trip, Writer};
use leasehold_backend::sql::Column;
use leasehold_backend::{Batch, Part, StoreResult};
use leasehold_core::partition::Partition;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Advances the node's head if the node is alive and has the expected sequence number.
macro_rules! head {
    () => {
        "UPDATE nodes SET commit_seq = commit_seq + 1, time = max(time, ?), refused = NULL \
         WHERE node = ? AND commit_seq = ? AND dead = 0"
    };
}

/// Begins a transaction and advances the head.
macro_rules! advance {
    () => {
        concat!("BEGIN IMMEDIATE; ", head!())
    };
}

/// Starts the query for the refused parts. Their rows follow, and then `elsewhere!`.
macro_rules! refused {
    () => {
        "SELECT v.column1 FROM (VALUES "
    };
}

/// Keeps only the parts whose epoch or nonce does not match their partition's.
macro_rules! elsewhere {
    () => {
        ") AS v LEFT JOIN partitions AS p \
         ON p.partition = v.column1 AND p.epoch = v.column2 AND p.nonce = v.column3 \
         WHERE p.partition IS NULL AND v.column1 IS NOT NULL"
    };
}

/// Begins the transaction, advances the head, and lists the parts whose partition has another owner.
pub(super) static ADVANCE: Shape =
    Shape { name: "advance", head: concat!(advance!(), "; ", refused!()), columns: 3, tail: elsewhere!() };

/// Opens the transaction and advances the head for a batch without parts.
const ADVANCE_ONLY: &str = advance!();

/// Rolls a program back if any part's partition has another owner.
static NONE_ELSEWHERE: Shape =
    Shape { name: "none elsewhere", head: concat!(unexpected!(), " FROM (VALUES "), columns: 3, tail: elsewhere!() };

/// Lists the refused parts beyond the first [`PARTS_MAX`].
pub(super) static COMPARE: Shape = Shape { name: "compare", head: refused!(), columns: 3, tail: elsewhere!() };

/// Records which parts the commit leaves out. If its outcome is unknown, `landed.rs` reads this to tell which were
/// applied.
const NOTE_REFUSED: &str = "UPDATE nodes SET refused = ? WHERE node = ?";

/// The most parts one statement compares.
const PARTS_MAX: usize = crate::texts::ROWS_MAX;

/// Begins the transaction and advances the head. Returns the partitions whose parts are refused, or `None` if the node
/// is dead, unknown or out of sequence.
pub(super) async fn advance(writer: &mut Writer, batch: &Batch) -> StoreResult<Option<BTreeSet<Partition>>> {
    // The first round trip also compares as many parts as fit into one statement.
    let (first, rest) = batch.parts.split_at(batch.parts.len().min(PARTS_MAX));
    let size = size_for(first.len());
    let mut binds = Binds::with_capacity(3 + 3 * size);
    bind_node(batch, &mut binds)?;
    let sql: Arc<str> = if first.is_empty() {
        ADVANCE_ONLY.into()
    } else {
        bind_parts(first, size, &mut binds)?;
        writer.texts.get(&ADVANCE, size, "")
    };

    // The first answer is that of `BEGIN`, and the second that of the update.
    let answers = writer.run(Trip::new(sql, binds)).await?;
    if answers.get(1).is_none_or(|advance| advance.changes == 0) {
        return Ok(None);
    }

    // Collect the refused parts. Those that did not fit into the first statement need further ones.
    let mut refused = BTreeSet::new();
    collect(answers, &mut refused)?;
    for parts in rest.chunks(PARTS_MAX) {
        let size = size_for(parts.len());
        let mut binds = Binds::with_capacity(3 * size);
        bind_parts(parts, size, &mut binds)?;
        let sql = writer.texts.get(&COMPARE, size, "");
        collect(writer.run(Trip::new(sql, binds)).await?, &mut refused)?;
    }
    Ok(Some(refused))
}

/// Binds the values of `head!`: the batch's latest time, the node, and its expected commit count.
fn bind_node(batch: &Batch, binds: &mut Binds) -> StoreResult<()> {
    binds.int(batch.parts.iter().map(|part| part.time.0).max().unwrap_or(0));
    binds.uuid(batch.node.as_uuid());
    binds.int(number("commit sequence", batch.seq)?);
    Ok(())
}

/// Returns the start of a program: SQL that advances the head, and rolls back if any of the parts would be refused.
pub(super) fn expected_text(parts: usize) -> String {
    let none_elsewhere = NONE_ELSEWHERE.text(size_for(parts), "");
    format!("{}; {} WHERE changes() <> 1; {none_elsewhere}", head!(), unexpected!())
}

/// The values of [`expected_text`].
pub(super) fn bind_expected(batch: &Batch, binds: &mut Binds) -> StoreResult<()> {
    bind_node(batch, binds)?;
    bind_parts(&batch.parts, size_for(batch.parts.len()), binds)
}

/// Binds each part's partition, epoch and nonce, and pads the rows to `size`.
fn bind_parts(parts: &[Part], size: usize, binds: &mut Binds) -> StoreResult<()> {
    for part in parts {
        binds.partition(part.expected.partition);
        binds.int(number("ownership epoch", part.expected.epoch)?);
        binds.int(part.expected.nonce.cast_signed());
    }
    binds.pad((size - parts.len()) * 3);
    Ok(())
}

/// Adds the partitions that the answers list to `refused`.
fn collect(answers: Vec<crate::writer::Answer>, refused: &mut BTreeSet<Partition>) -> StoreResult<()> {
    for row in answers.into_iter().flat_map(|answer| answer.rows) {
        refused.insert(Column::of(&row, "partitions", &"refused").partition(0, "partition")?);
    }
    Ok(())
}

/// Notes which parts are left out.
pub(super) async fn note_refused(writer: &mut Writer, batch: &Batch, refused: &BTreeSet<Partition>) -> StoreResult<()> {
    let list: Vec<String> = refused.iter().map(|partition| partition.number().to_string()).collect();
    let mut binds = Binds::with_capacity(2);
    binds.text(&list.join(","));
    binds.uuid(batch.node.as_uuid());
    writer.run(Trip::new(NOTE_REFUSED, binds)).await?;
    Ok(())
}
