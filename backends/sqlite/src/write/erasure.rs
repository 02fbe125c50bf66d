//! Removes the reasons from one stored event, when an execution's personal data is erased.
//!
//! A row holds several events, and is stored under the number of its last one.

use super::number;
use crate::SqliteBackend;
use crate::binds::Binds;
use crate::writer::Trip;
use leasehold_backend::sql::{Column, parse};
use leasehold_backend::{StoreResult, log};
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;

/// The row that holds an event, unless that was trimmed.
const ROW: &str = "SELECT epoch, number, record FROM events \
    WHERE partition = ? AND epoch = ? AND number >= ? ORDER BY number LIMIT 1";

/// Replaces a row's bytes if they are still as they were read.
const REPLACE: &str =
    "UPDATE events SET record = ?4 WHERE partition = ?1 AND epoch = ?2 AND number = ?3 AND record = ?5";

/// Binds the first three values of both statements: the partition, the epoch and the event's number.
fn place(partition: Partition, id: EventId) -> StoreResult<Binds> {
    let mut binds = Binds::default();
    binds.partition(partition);
    binds.int(number("ownership epoch", id.epoch)?);
    binds.int(number("event number", id.number)?);
    Ok(binds)
}

/// Rewrites the row that holds the event. Other events share that row, so this compares and swaps, and retries on a
/// conflict.
pub(super) async fn blank_event(store: &SqliteBackend, partition: Partition, id: EventId) -> StoreResult<()> {
    for _ in 0..log::BLANK_TRIES {
        let Some(row) = store.read(ROW.into(), place(partition, id)?).await?.pop() else { return Ok(()) };
        let last = parse::event_id(&row, partition)?;
        let old = Column::of(&row, "events", &partition).bytes(2, "record")?.to_vec();
        let Some(new) = log::blanked(log::numbered(last, &old)?, id)? else { return Ok(()) };

        let mut binds = place(partition, last)?;
        binds.bytes(new);
        binds.bytes(old);
        let mut writer = store.writer().await?;
        writer.run_plain("BEGIN IMMEDIATE").await?;
        let changed = writer.run(Trip::new(REPLACE, binds)).await?.first().map_or(0, |answer| answer.changes);
        writer.run_plain("COMMIT").await?;
        store.after_commit(&mut writer, changed).await;
        if changed > 0 {
            return Ok(());
        }
    }
    Err(log::contended())
}
