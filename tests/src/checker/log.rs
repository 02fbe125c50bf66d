//! Checks that a log has no gaps, and that a subscriber has received all of it.

use super::{Report, Rule};
use leasehold_backend::{Backend, LoggedEvent, PAGE_MAX, StoreResult};
use leasehold_core::event::EventId;
use leasehold_core::log::{EventFamily, EventKey, LogStart};
use leasehold_core::partition::{Partition, PartitionConfig};

/// Loads the start of a log that was trimmed.
pub async fn start(backend: &dyn Backend, partition: Partition) -> StoreResult<Option<LogStart>> {
    let loaded = backend.load(partition, &[LogStart::only_key()], &[]).await?;
    Ok(loaded.records.iter().flatten().find_map(|record| record.named::<LogStart>().map(|start| *start)))
}

/// Returns the entries behind the start, and reports a gap among them.
pub fn kept(mut log: Vec<LoggedEvent>, start: Option<LogStart>, report: &mut Report) -> Vec<LoggedEvent> {
    let after = start.map(|start| start.removed_through);
    log.retain(|logged| Some(logged.id) > after);
    if let Some(id) = gap(after, log.iter().map(|logged| logged.id)) {
        report.add(None, Rule::EventOrder, format!("the entry before {id:?} is missing"));
    }
    log
}

fn gap(mut last: Option<EventId>, mut ids: impl Iterator<Item = EventId>) -> Option<EventId> {
    ids.find(|id| {
        id.number != last.replace(*id).filter(|last| last.epoch == id.epoch).map_or(1, |last| last.number + 1)
    })
}

/// Compares the ids that a subscriber has received with the stored logs. Returns the first difference.
pub async fn undelivered(
    backend: &dyn Backend,
    partitions: PartitionConfig,
    family: Option<EventFamily>,
    mut received: Vec<EventKey>,
) -> StoreResult<Option<String>> {
    // The sort is stable, so the order within each partition is compared too.
    received.sort_by_key(|key| key.partition);
    let mut received = received.into_iter();
    for partition in partitions.all() {
        let mut page = backend.read_events(partition, None, PAGE_MAX).await?;
        while let Some(last) = page.last().map(|logged| logged.id) {
            for logged in &page {
                let count = logged.event.all_notices().count();
                let wanted = logged.event.all_notices().enumerate().filter(|(_, notice)| {
                    family.map_or(notice.family() != EventFamily::Audit, |one| one == notice.family())
                });
                for (index, _) in wanted {
                    let (key, got) = (EventKey::new(partition, logged.id, index, count), received.next());
                    if got != Some(key) {
                        return Ok(Some(format!("the log has event {key} where the subscriber got {got:?}")));
                    }
                }
            }
            page = backend.read_events(partition, Some(last), PAGE_MAX).await?;
        }
    }
    Ok(received.next().map(|key| format!("the subscriber got event {key}, which the log lacks")))
}

#[test]
fn a_gap_is_found_within_an_epoch_and_at_its_start() {
    let id = |(epoch, number)| EventId { epoch, number };
    for (ids, found) in [([(1, 5), (2, 1)], None), ([(1, 6), (1, 7)], Some((1, 6))), ([(1, 5), (2, 2)], Some((2, 2)))] {
        assert_eq!(gap(Some(id((1, 4))), ids.into_iter().map(id)), found.map(id));
    }
}
