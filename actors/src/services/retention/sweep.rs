//! Runs one *turn* of the retention sweep: a bounded piece of its work, such as one page.
//!
//! The sweep walks the index of finished executions, whose entries are called *ends*. [`Plan`] holds the state of each
//! [class](crate::services::retention) between turns.
//!
//! The sweep works in *passes*, and each turn does the first of these that applies:
//!
//! 1. If no pass is running, it counts the new ends for the rules with a `max_count` (the *tally*). It then begins a
//!    pass by fixing each class's *cut*, the last end that may be deleted.
//! 2. It handles the due *cleanup markers*, which schedule the deletions that the index does not show, such as that of
//!    an execution with its own retention period. The store, the commands and the `Plan` call them reminders.
//! 3. It reads a page of ends for the class that is furthest behind, and deletes the executions up to the cut.
//! 4. In a store from before format 3, it frees old idempotency keys.
//! 5. It ends the pass.
//!
//! The `Plan` advances only after the work is done, so a turn may safely fail or be dropped.

use super::removal::{self, AT_ONCE, OP, STEP, Work};
use crate::engine::EngineHandle;
use crate::repairs::idempotency_keys;
use crate::shared::retention::{COUNT_LAG_MS, Plan};
use futures::future::join_all;
use leasehold_backend::{Ended, PAGE_MAX};
use leasehold_contract::EngineResult;
use leasehold_core::command::{DismissReminders, SaveSweep};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Record, RecordKey, RecordKind};
use leasehold_core::retention::{CleanupMarker, Cutoffs, RetentionRules, SweepProgress};
use leasehold_core::search::SearchCursor;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The entries of a turn that must keep pace with new ends.
const TURN: usize = PAGE + 3 * PAGE_MAX;

/// The entries of a turn while the tally is behind. A turn takes a fixed number of commits, whatever its size.
const LONG_TURN: usize = 3 * TURN;

/// The entries of a turn on a backlog, which is whatever was already due when the sweep last read the rules anew.
pub(super) const PAGE: usize = 512;

/// The wait of a partition's cleanup markers after one of them met a corrupt record.
const STUCK_PAUSE_MS: u64 = 60_000;

/// Progress is stored once a restart would have to read this many entries again.
const UNSAVED_MAX: usize = 2 * PAGE;

pub(super) async fn stored_rules(engine: &EngineHandle, op: &'static str) -> EngineResult<Arc<RetentionRules>> {
    let stored = engine.load_named(op, Partition::SYSTEM, RetentionRules::record_key()).await?;
    Ok(stored.unwrap_or_else(|| Arc::new(RetentionRules::initial(engine.env.retention.born_format()))))
}

/// Applies the reports to the plan, and returns the rules. Fails unless this node owns the system partition, because
/// only that owner hears of every change.
pub(super) async fn rules(engine: &EngineHandle, plan: &mut Plan) -> EngineResult<Arc<RetentionRules>> {
    engine.router.handle(Partition::SYSTEM)?;
    let shared = &engine.env.retention;
    shared.inform(plan, engine.env.time.now());
    if plan.stored && plan.rules.is_none() {
        // A plan without cursors is new, so it continues from the stored progress.
        if plan.progress.judged.is_empty() {
            let saved = engine.load_named::<SweepProgress>(OP, Partition::SYSTEM, SweepProgress::record_key()).await?;
            plan.progress = saved.map_or_default(Arc::unwrap_or_clone);
        }
        plan.rules = Some(stored_rules(engine, OP).await?);
    }
    Ok(plan.rules.get_or_insert_with(|| Arc::new(RetentionRules::initial(shared.born_format()))).clone())
}

/// Takes a turn. Returns false once nothing more is due.
pub(super) async fn turn(
    engine: &EngineHandle,
    plan: &mut Plan,
    rules: &Arc<RetentionRules>,
    work: &mut Work,
) -> EngineResult<bool> {
    let now = engine.env.time.now();
    plan.note_end(engine.env.retention.first_end(true));
    // The cuts are outdated if the rules have changed, or the clock has gone back.
    if plan.progress.adapt(rules, now) || plan.pass.as_ref().is_some_and(|cuts| now < cuts.at) {
        plan.abandon();
    }

    let Some(cuts) = plan.pass.clone() else {
        count_and_begin_pass(engine, plan, rules, now, work).await?;
        save_if_due(engine, plan, now).await;
        return Ok(true);
    };

    if plan.reminders.values().any(|at| *at <= cuts.at) {
        process_markers(engine, plan, &cuts, work).await?;
    } else if let Some(class) = plan.hindmost() {
        // `judged` is the class's cursor: its ends up to there have been examined.
        let enough = if plan.backlog { PAGE } else { pace(plan) + PAGE };
        let (ends, is_last) = read_ends(engine, plan.progress.judged[class], cuts.places[class], enough).await?;
        let ids: Vec<_> = ends.iter().filter(|place| plan.wants(&cuts, **place)).map(|place| place.1).collect();

        let wanted = ids.len();
        let deleted_before = work.executions;
        removal::remove_due(engine, &cuts, ids, BTreeSet::new(), work).await?;
        plan.advance(&cuts, &ends, is_last);
        // Deleted executions leave the index, so a restart would read only the others again.
        plan.unsaved += wanted.saturating_sub((work.executions - deleted_before) as usize);
    } else if idempotency_keys::are_left(engine, plan, rules) {
        let keys = idempotency_keys::free_page(engine, plan, OP, 4 * STEP).await?;
        work.entries += keys;
        plan.unsaved += keys;
        // Store the end of this repair at once, so that a restart does not repeat it.
        if !idempotency_keys::are_left(engine, plan, rules) {
            save(engine, plan, now).await;
        }
    } else {
        plan.pass = None;
        // The backlog is what was already due at the time `since`. It is gone at the end of a pass, unless the tally is
        // behind (`counting`) and has not reached that time yet.
        let has_uncounted_backlog = plan.counting && plan.progress.counted < Some(SearchCursor::behind(plan.since));
        plan.backlog &= has_uncounted_backlog;
    }

    save_if_due(engine, plan, now).await;
    // If the tally is still behind, the next pass follows at once.
    Ok(plan.pass.is_some() || plan.counting)
}

/// Returns how many ends one turn should read.
fn pace(plan: &Plan) -> usize {
    if plan.counting && !plan.backlog { LONG_TURN } else { TURN }
}

async fn save_if_due(engine: &EngineHandle, plan: &mut Plan, now: TimestampMs) {
    if plan.unsaved >= UNSAVED_MAX {
        save(engine, plan, now).await;
    }
}

/// Stores the progress. A failure is only logged, because deletion must continue on a full store.
async fn save(engine: &EngineHandle, plan: &mut Plan, now: TimestampMs) {
    plan.unsaved = 0;
    if let Err(error) = engine.router.submit(SaveSweep(plan.to_save(now))).await {
        tracing::warn!(
            %error,
            "could not store the progress of retention; it will scan some records again after a restart"
        );
    }
}

/// Counts one page of new ends, and begins a pass. It does not wait until the tally has caught up, which might never
/// happen under steady load.
async fn count_and_begin_pass(
    engine: &EngineHandle,
    plan: &mut Plan,
    rules: &Arc<RetentionRules>,
    now: TimestampMs,
    work: &mut Work,
) -> EngineResult<()> {
    let until = Some(SearchCursor::behind(now.minus(COUNT_LAG_MS)));
    let from = plan.progress.counted;
    let (page, is_last) =
        if rules.counts() { read_ends(engine, from, until, pace(plan)).await? } else { (Vec::new(), true) };
    // The youngest ends are left for later, because a commit with an earlier time may still arrive.
    let (countable, young) = page.split_at(page.partition_point(|place| place.0 <= now.minus(COUNT_LAG_MS)));

    // The index does not say which class an end belongs to, so load the executions.
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for SearchCursor(_, id) in countable {
        keys.entry(id.home()).or_default().push(RecordKey::Execution(id.uuid()));
    }
    let keys = Vec::from_iter(keys);
    let mut found = BTreeMap::new();
    for keys in keys.chunks(4 * AT_ONCE) {
        let records = join_all(keys.iter().map(|(home, keys)| engine.read(OP, *home, keys))).await;
        let records = records.into_iter().map(removal::unless_corrupt).collect::<EngineResult<Vec<_>>>()?;
        for execution in records.iter().flatten().flatten().filter_map(Record::as_execution) {
            found.extend(execution.ended_at().map(|at| (SearchCursor(at, execution.id), execution.clone())));
        }
    }

    for place in countable {
        plan.progress.counted = Some(*place);
        if let Some(execution) = found.get(place) {
            plan.progress.count(rules, execution);
        }
    }
    plan.unsaved += countable.len();
    work.entries += countable.len();

    // The tally has caught up if it has reached the end of the index, or an end that is too young.
    plan.counting = !is_last && young.is_empty();
    // The place at which it stopped, if more ends follow, sets the time of the next pass.
    let stopped_at = if plan.counting { countable.last() } else { young.first() };
    plan.begin(rules, now, stopped_at.map(|place| place.0));
    Ok(())
}

/// Handles one page of due cleanup markers in each of up to eight partitions.
async fn process_markers(
    engine: &EngineHandle,
    plan: &mut Plan,
    cuts: &Arc<Cutoffs>,
    work: &mut Work,
) -> EngineResult<()> {
    let homes: Vec<_> =
        plan.reminders.iter().filter(|(_, at)| **at <= cuts.at).map(|(home, _)| *home).take(8).collect();
    let mut due = Vec::new();
    for partition in homes {
        let mut markers =
            engine.scan_named::<CleanupMarker>(OP, partition, RecordKind::Reminder.into(), None, STEP).await?;
        match markers.first() {
            Some(first) => plan.reminders.insert(partition, first.due_at),
            None => plan.reminders.remove(&partition),
        };
        markers.retain(|marker| marker.due_at <= cuts.at);
        if !markers.is_empty() {
            due.push(DismissReminders { partition, reminders: markers });
        }
    }

    removal::handle_markers(engine, cuts, due, work).await?;
    // Cleanup markers go before all else, so one that stays due would stop the sweep.
    let later = engine.env.time.now().max(cuts.at).plus(STUCK_PAUSE_MS);
    plan.reminders.extend(std::mem::take(&mut work.stuck).into_iter().map(|partition| (partition, later)));
    Ok(())
}

/// Reads ends until one is beyond `until`, or there are `enough`. The flag is true if the index has no more.
async fn read_ends(
    engine: &EngineHandle,
    after: Option<SearchCursor>,
    until: Option<SearchCursor>,
    enough: usize,
) -> EngineResult<(Vec<SearchCursor>, bool)> {
    let mut places = Vec::<SearchCursor>::new();
    let mut size = PAGE;
    loop {
        let from = places
            .last()
            .copied()
            .or(after)
            .map(|SearchCursor(completed_at, execution_id)| Ended { completed_at, execution_id });
        let page = engine.env.backend.list_ended(from, size).await.map_err(engine.store_failed(OP))?;
        places.extend(page.iter().map(|entry| SearchCursor(entry.completed_at, entry.execution_id)));
        if page.len() < size || places.len() >= enough || places.last().copied() > until {
            return Ok((places, page.len() < size));
        }
        size = PAGE_MAX;
    }
}
