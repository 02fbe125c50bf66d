//! Checks a subscriber's cursor against the stored logs, to detect that the store was restored from a backup.
//!
//! Each partition has a log, whose entries are identified by the owner's epoch and a number. A cursor holds one *place*
//! for each log, which is compared with that log's [head](crate::shared::logs).
//!
//! A restored store continues in a higher epoch, so comparing a place with the head cannot show that entries were lost.
//! For example, a cursor is at entry 90 of epoch 5, the backup ends at entry 70, and the new head is in epoch 6. A
//! place in an earlier epoch is therefore valid only if the log has its entry, or has trimmed it.
//!
//! For that to work, a cursor must only point at real entries. The head of an epoch without entries is not one, so it
//! is replaced by the last entry before it.

use super::filter;
use crate::engine::EngineHandle;
use crate::shared::logs::READS_MAX;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_contract::{EngineResult, Subscribe};
use leasehold_core::event::EventId;
use leasehold_core::log::{CursorRolledBack, LogStart};
use leasehold_core::partition::Partition;
use std::collections::BTreeMap;

const OP: &str = "subscribe_events";

/// Replaces the head of each relevant log by its last real entry. Rejects a cursor with a place that the log never had.
pub(super) async fn checked_ends(
    engine: &EngineHandle,
    args: &Subscribe,
    mut heads: BTreeMap<Partition, EventId>,
) -> EngineResult<BTreeMap<Partition, EventId>> {
    let wanted = heads.iter().filter(|(partition, _)| filter::concerns(args, **partition));
    let ends = wanted.map(|(&partition, &head)| checked_end(engine, partition, head, args.cursor.reached(partition)));
    let ends = stream::iter(ends.collect::<Vec<_>>()).buffered(READS_MAX);
    let ends: Vec<_> = ends.try_collect().await?;
    heads.extend(ends);
    Ok(heads)
}

/// Returns the last real entry of one log. Fails if the log never reached the cursor's `place`.
async fn checked_end(
    engine: &EngineHandle,
    partition: Partition,
    head: EventId,
    place: Option<EventId>,
) -> EngineResult<(Partition, EventId)> {
    let end = last_entry(engine, partition, head).await?;
    let is_held = match place {
        Some(place) if place.epoch < end.epoch => {
            let _turn = engine.env.log.reads.acquire().await;
            last_before(engine, partition, place.epoch + 1).await? >= Some(place)
        }
        place => place <= Some(end),
    };
    if is_held { Ok((partition, end)) } else { Err(CursorRolledBack::default().into()) }
}

/// Returns the last entry up to a head. The result is cached, so a node's subscribers read it once for each epoch.
async fn last_entry(engine: &EngineHandle, partition: Partition, head: EventId) -> EngineResult<EventId> {
    let log = &engine.env.log;
    if let Some(last) = log.last_entry(partition, head) {
        return Ok(last);
    }
    let _turn = log.reads.acquire().await;
    // Another subscriber may have read it while this one waited for the permit.
    if let Some(last) = log.last_entry(partition, head) {
        return Ok(last);
    }
    let last = last_before(engine, partition, head.epoch).await?.map_or(head, |last| last.min(head));
    log.note_last_entry(partition, head, last);
    Ok(last)
}

/// Returns the last entry before an epoch, or the last removed one if that is later.
async fn last_before(engine: &EngineHandle, partition: Partition, epoch: u64) -> EngineResult<Option<EventId>> {
    let stored = engine.env.backend.last_event_before(partition, epoch).await.map_err(engine.store_failed(OP))?;
    // This follows the read, so it covers a trim in between.
    let start = engine.load_named::<LogStart>(OP, partition, LogStart::only_key()).await?;
    Ok(stored.max(start.map(|start| start.removed_through)))
}
