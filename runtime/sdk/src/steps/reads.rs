//! Reads journals and times from the engine. Of a journal it reads only the entries that the worker lacks.
//!
//! A run first calls [`load`]. While it waits and cannot park, it polls with [`event`] for *news*: the entries that can
//! arrive while a worker runs, namely a message, the end of a child or the end of a sleep.
//!
//! Entries are numbered from 1 by their `seq`. A workflow that restarts deletes its older entries, and the journal's
//! *floor* is the lowest `seq` that still counts.

use super::cache::{Cache, Key};
use super::journal::Journal;
use crate::worker::Coded;
use leasehold_contract::{EngineError, EngineResult, Task};
use leasehold_core::steps::{NewEntry, StepEntry};
use leasehold_core::time::TimestampMs;
use std::borrow::Cow;
use std::time::Duration;

/// The time between two looks for news while a body runs.
const NEWS_PAUSE_MAX: Duration = Duration::from_millis(500);

/// The shortest time between two looks. It applies when the worker's clock says that a sleep is over.
const NEWS_PAUSE_MIN: Duration = Duration::from_millis(50);

/// The longest wait for the journal of a run that is still parking.
const HANDOVER_MAX: Duration = Duration::from_secs(1);

/// Returns the journal as of the claim.
pub(super) async fn load(context: &Coded, cache: &Cache, key: Key) -> EngineResult<Journal> {
    let steps = context.steps().ok_or_else(|| EngineError::invalid_input("the task came without its journal"))?;
    let items = steps.items.as_deref().unwrap_or_default();
    // The previous run may still be parking on this worker. Wait for it to put its journal into the cache.
    if let Some(parking) = cache.announced(key) {
        parking.run_until_cancelled(context.engine().clock().sleep(HANDOVER_MAX)).await;
    }

    // A cached journal counts only if the engine still has its last entry.
    let mut journal = Journal::from_floor(steps.floor);
    if let Some(cached) = cache.take(key).filter(|cached| (steps.floor..=steps.length).contains(&cached.length)) {
        let claim_has_last_entry = items.iter().any(|entry| entry.seq == cached.length);
        let read = if claim_has_last_entry {
            claimed_from(context, items, cached.length).await?
        } else {
            read_entries(context, cached.length - 1).await?
        };
        // After a restored backup, the same numbers may stand for other entries.
        if cached.is_continued_by(&read) {
            journal = cached;
            journal.extend(&read);
        }
    }

    // The claim brings the newest entries, and reads fill any gap before them.
    let items = &claimed_from(context, items, journal.length + 1).await?;
    journal.extend(items);
    while journal.length < steps.length {
        journal.extend(&next_page(context, journal.length).await?);
        journal.extend(items);
    }

    // The reads have outlasted the lease, so another worker may have the task.
    if context.is_lease_presumed_lost() {
        match context.leave().await {}
    }
    Ok(journal)
}

/// Returns the entries of a claim from `seq` on. Only those pass through the codec, because each may be a large value.
async fn claimed_from(context: &Coded, items: &[StepEntry], seq: u64) -> EngineResult<Vec<StepEntry>> {
    let mut items = items[items.partition_point(|entry| entry.seq < seq)..].to_vec();
    context.while_leased(|| context.codec.open_entries(&mut items)).await?;
    Ok(items)
}

/// Reads one page of the entries that follow the position `after`.
async fn read_entries(context: &Coded, after: u64) -> EngineResult<Vec<StepEntry>> {
    let items = context.list_steps(after).await?.items;
    // A restart after the claim was written by another worker. The steps after it derive their idempotency keys from a
    // seed that this lease does not have, so stop there.
    let length_at_claim = context.steps().map_or(0, |steps| steps.length);
    // Only a restart sets a new floor.
    let is_later_restart = |entry: &StepEntry| entry.floor.is_some() && entry.seq > length_at_claim;
    Ok(items.into_iter().take_while(|entry| !is_later_restart(entry)).collect())
}

/// Reads entries that are known to follow `after`.
pub(super) async fn next_page(context: &Coded, after: u64) -> EngineResult<Vec<StepEntry>> {
    let items = read_entries(context, after).await?;
    if items.first().is_none_or(|first| first.seq != after + 1) {
        let detail = format!("cannot read the workflow's steps: the journal has no entry {}", after + 1);
        return Err(EngineError::invalid_input(detail));
    }
    Ok(items)
}

/// Turns the delays of children into times on the engine's clock. A queued spawn has its delay in `sleep_ms`.
pub(super) async fn date_delays(context: &Coded, entries: &mut Cow<'_, [NewEntry]>) -> EngineResult<()> {
    if !entries.iter().any(|entry| entry.child.is_some() && entry.sleep_ms.is_some()) {
        return Ok(());
    }
    let now = context.repeat(|| context.engine().engine().server_time_ms()).await?;
    for entry in entries.to_mut() {
        if let Some(child) = &mut entry.child {
            child.delay_until = entry.sleep_ms.take().map(|ms| now.plus(ms));
        }
    }
    Ok(())
}

/// Puts the values of a write into its answer, which omits them. Apart from news, the answer has exactly the entries
/// of this write, in order.
pub(super) fn restore_values(items: &mut [StepEntry], written: Vec<NewEntry>) {
    let own = items.iter_mut().filter(|item| !item.kind.is_news());
    for (item, entry) in own.zip(written.into_iter().filter(|entry| !entry.kind.is_news())) {
        item.value = entry.value;
        item.value_base64 = entry.value_base64;
        item.undo = entry.undo;
    }
}

/// The result of one look for news.
pub(super) enum Event {
    Entries(Vec<StepEntry>),
    /// The engine's clock has reached a sleep's time. The run must now store an entry, because later runs know that a
    /// sleep is over only from the time of a later entry.
    Due,
}

/// Looks for entries after `after`, for a run that waits but cannot park.
pub(super) async fn event(context: &Coded, after: u64, wake_at: Option<TimestampMs>) -> EngineResult<Event> {
    let host = context.engine();
    // This worker's clock only chooses the moment to ask.
    let left = wake_at.map_or(NEWS_PAUSE_MAX, |at| Duration::from_millis(at.since(host.now())));
    host.clock().sleep(left.clamp(NEWS_PAUSE_MIN, NEWS_PAUSE_MAX)).await;

    if let Some(wake_at) = wake_at
        && context.repeat(|| host.engine().server_time_ms()).await? >= wake_at
    {
        return Ok(Event::Due);
    }
    Ok(Event::Entries(read_entries(context, after).await?))
}

/// Returns the engine's time of the claim or the last renewal. A remote worker's own clock may differ by any amount.
pub(super) fn engine_time(context: &Coded, task: &Task) -> TimestampMs {
    context.lease_expires_at().minus(task.claimed.lease_ttl_ms)
}

/// Returns the time at which a run that starts now has used half of its attempt timeout, on the monotonic
/// clock. Without a timeout, that is `Duration::MAX`.
pub(super) fn half_time(context: &Coded, task: &Task) -> Duration {
    let Some(end) = context.terms().and_then(|terms| terms.attempt_timeout_at) else { return Duration::MAX };
    let left_ms = end.since(engine_time(context, task));
    context.engine().clock().monotonic() + Duration::from_millis(left_ms / 2)
}
