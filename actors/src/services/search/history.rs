//! Lists the events of one execution.
//!
//! Events are not indexed by execution. So this bisects the partition's log for the execution's creation time, and
//! reads from there until its last change. That relies on the times in a log rising, so a list may lack events if the
//! clock was set back.

use crate::engine::EngineHandle;
use crate::engine::records::FromRecord;
use leasehold_backend::LoggedEvent;
use leasehold_contract::{EngineError, EngineResult, EventView, ExecutionEvents, ListExecutionEvents, SEARCH_READ_MAX};
use leasehold_core::event::EventId;
use leasehold_core::log::{EventKey, LogStart};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, RecordKind, Signal, WaitKey, Waits};
use leasehold_core::state::PublicState;
use leasehold_core::time::{Rfc3339, TimestampMs};

const OP: &str = "list_execution_events";

/// The entries of one read. `seek` ends at most this many entries before its target.
const PAGE: usize = 250;

/// The events after which a page reads no further.
const ITEMS_MAX: usize = 1000;

pub(crate) async fn list_execution_events(
    engine: &EngineHandle,
    args: ListExecutionEvents,
) -> EngineResult<ExecutionEvents> {
    let id = args.execution_id;
    let home = args.execution_id.home();
    let cursor = args.cursor.as_deref().map(|cursor| {
        let key = cursor.trim().parse::<EventKey>().ok().filter(|key| key.partition == home);
        // Reject an id that does not fit a signed 64-bit integer.
        let key = key.filter(|key| i64::try_from(key.entry.epoch.max(key.entry.number)).is_ok());
        key.ok_or_else(|| EngineError::invalid_input("cursor: must be the `next` value of an earlier page"))
    });
    let cursor = cursor.transpose()?;
    let execution = engine.get(OP, id).await?;

    let created_at = execution.spec.created_at;
    let last_change_at = last_change(engine, &execution).await?;
    let mut after = match cursor {
        Some(key) => key.entry,
        None => seek(engine, home, created_at).await?,
    };

    let mut page = ExecutionEvents::default();
    for _ in 0..SEARCH_READ_MAX / PAGE {
        let entries = read(engine, home, after, PAGE).await?;
        // An id can be reused after a removal.
        let own = entries.iter().filter(|logged| logged.event.execution() == Some(id) && logged.event.at >= created_at);
        for LoggedEvent { id: place, event } in own {
            let notices: Vec<_> = event.all_notices().collect();
            let count = notices.len();
            let view = |(index, notice)| EventView::new(EventKey::new(home, *place, index, count), event, notice);
            page.items.extend(notices.into_iter().enumerate().map(view));
        }

        // More events can follow only after a full page that has not passed the execution's last change.
        let last = entries.get(PAGE - 1).filter(|last| last_change_at.is_none_or(|at| last.event.at <= at));
        page.next = last.map(|last| EventKey::new(home, last.id, 0, 1).to_string());
        match last {
            Some(last) if page.items.len() < ITEMS_MAX => after = last.id,
            _ => break,
        }
    }

    // Tell the caller if some of the execution's events may have been trimmed.
    let start = engine.load_named::<LogStart>(OP, home, LogStart::only_key()).await?;
    page.removed_until_at = start.map(|start| start.removed_until).filter(|until| *until >= created_at).map(Rfc3339);
    Ok(page)
}

/// Returns the time after which an execution has no event, if that is known.
async fn last_change(engine: &EngineHandle, execution: &Execution) -> EngineResult<Option<TimestampMs>> {
    let id = execution.id;
    let last_change_at = execution.last_mutation_at;
    if execution.waits.is_none() {
        return Ok(Some(last_change_at));
    }
    // A signal that resumes nothing, a refused token and a new waitpoint may leave the execution's record as it is.
    let waits = engine.read_wait::<Waits>(OP, id.home(), WaitKey::Waits(id.uuid())).await?;
    let signals = engine.env.backend.scan_kept(id.home(), RecordKind::Signal.under(id.uuid()), None, PAGE);
    let signals = engine.env.search.read(signals).await.map_err(engine.store_failed(OP))?;
    // The time is unknown if there may be more signals than were read, or if the execution is running.
    let is_known = signals.len() < PAGE && execution.vector().public_state() != PublicState::Active;
    let accepted = signals.into_iter().filter_map(Signal::of).map(|signal| signal.accepted_at);
    let times = accepted.chain(waits.and_then(|waits| waits.token_refused_at));
    Ok(is_known.then(|| times.fold(last_change_at, Ord::max)))
}

async fn read(engine: &EngineHandle, home: Partition, after: EventId, limit: usize) -> EngineResult<Vec<LoggedEvent>> {
    let read = engine.env.backend.read_events(home, Some(after), limit);
    engine.env.search.read(read).await.map_err(engine.store_failed(OP))
}

/// Returns a position in a partition's log that is shortly before the first entry at or after `time`.
///
/// An entry's id is an epoch and a number within that epoch, so this runs one binary search for each.
pub(crate) async fn seek(engine: &EngineHandle, home: Partition, time: TimestampMs) -> EngineResult<EventId> {
    let mut found = EventId { epoch: 0, number: 0 };
    // The first round finds the epoch, and the second finds the page within that epoch.
    for is_epoch in [true, false] {
        let place = |n: u64| {
            if is_epoch { EventId { epoch: n, ..found } } else { EventId { number: n * PAGE as u64, ..found } }
        };
        // The upper bound is unknown, so double the probe until it is too late, and then bisect.
        let mut early = 0;
        let mut late = None::<u64>;
        while late.is_none_or(|late| late > early + 1) {
            let probe = late.map_or(early * 2 + 1, |late| u64::midpoint(early, late));
            let next = read(engine, home, place(probe), 1).await?;
            if next.first().is_some_and(|logged| logged.event.at < time) {
                early = probe;
            } else {
                late = Some(probe);
            }
        }
        found = place(early);
    }
    Ok(found)
}
