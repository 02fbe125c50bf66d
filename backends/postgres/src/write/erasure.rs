//! Removes the reasons from one stored event, when an execution's personal data is erased.
//!
//! It uses a reader's connection and needs no ownership, because commits only append and trim events. A row holds
//! several events, and is stored under the number of its last one.

use super::number;
use crate::PostgresBackend;
use crate::binds::Binds;
use leasehold_backend::sql::{Column, parse};
use leasehold_backend::{StoreResult, log};
use leasehold_core::event::EventId;
use leasehold_core::partition::Partition;

/// The row that holds an event, unless that was trimmed.
const ROW: &str = "SELECT epoch, number, record FROM @events \
    WHERE partition = ? AND epoch = ? AND number >= ? ORDER BY number LIMIT 1";

/// Replaces a row's bytes if they are still as they were read.
const REPLACE: &str = "UPDATE @events SET record = $4 \
    WHERE partition = $1 AND epoch = $2 AND number = $3 AND record = $5 RETURNING 1";

/// Rewrites the row that holds the event. Other events share that row, so this compares and swaps, and retries on a
/// conflict.
pub(super) async fn blank_event(store: &PostgresBackend, partition: Partition, id: EventId) -> StoreResult<()> {
    let epoch = number("ownership epoch", id.epoch)?;
    let event = number("event number", id.number)?;
    let place = |number: i64| Binds::of(&[&partition, &epoch, &number]);
    for _ in 0..log::BLANK_TRIES {
        let Some(row) = store.read(ROW, || place(event)).await?.pop() else { return Ok(()) };
        let last = parse::event_id(&row, partition)?;
        let old = Column::of(&row, "events", &partition).bytes(2, "record")?.to_vec();
        let Some(new) = log::blanked(log::numbered(last, &old)?, id)? else { return Ok(()) };
        let mut binds = place(number("event number", last.number)?);
        binds.bytes(&new);
        binds.bytes(&old);
        if !store.pools.readers.write(store.texts().get(REPLACE), binds).await?.is_empty() {
            return Ok(());
        }
    }
    Err(log::contended())
}
