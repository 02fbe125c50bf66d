//! Keeps a schedule's overdue times when its timing changes or it resumes, and counts the times that it drops.
//!
//! A scheduled time is owed from when it is due until it is handled, which moves the schedule's cursor past it. An owed
//! time is kept if the new timing has it too, and the cursor stays before the oldest kept time. The new timing may have
//! other past times after that cursor, which were never owed. *Holes* are the stored ranges that exclude them.
//!
//! ```text
//! owed          10        20        30   │ the change
//! new timing         15   20   25   30   │  35
//!             missed     kept hole kept
//! ```
//!
//! The other cases:
//!
//! - Times that fall due while a schedule is paused or no longer declared count as `skipped`.
//! - An edit starts no runs for past times that only the new timing has.
//! - A rollback to an earlier declaration catches up as after an outage. It does not if the change that it undoes is
//!   over seven days old, if the schedule has run since, or if it was only renamed.
//! - A forward jump of the clock also acts as an outage.

use super::log_dropped;
use crate::calendar::COUNT_MAX;
use crate::error::EngineError;
use crate::record::schedule::{CatchUp, Holes, RestsSince, Schedule};
use crate::schedule::Times;
use crate::time::TimestampMs;
use crate::view::View;

/// The maximum number of holes, bounded because every firing rewrites them. Older times count as missed.
const HOLES_MAX: usize = 1000;

/// Redeploying an earlier set of declared schedules is a rollback (see `set.rs`). After this long it counts as a new
/// release instead, and does not catch up on the times in between.
const ROLLBACK_AGE_MS_MAX: u64 = 7 * 86_400_000;

/// Returns when a rollback takes effect: at the change that it undoes if nothing ran since, and otherwise now.
pub(super) fn rolled_back_to(stored: &Schedule, now: TimestampMs) -> TimestampMs {
    let changed_at = stored.updated_at.min(now);
    let is_unused = stored.is_retired || stored.cursor <= changed_at;
    if is_unused && now.since(changed_at) <= ROLLBACK_AGE_MS_MAX { changed_at } else { now }
}

/// Records since when a schedule is paused or retired. Clears that time on an active schedule.
pub(super) fn mark_inactive(schedule: &mut Schedule, since: TimestampMs) -> Result<(), EngineError> {
    // `keep` stores the extension for `Some`, and removes it for `None`.
    schedule.extensions.keep((!schedule.is_active()).then_some(&RestsSince(since)))
}

/// Moves the cursor over the holes that it has reached, and removes them.
pub(super) fn trim(schedule: &mut Schedule) -> Result<(), EngineError> {
    let Some(Holes(mut holes)) = schedule.extensions.get()? else { return Ok(()) };
    let reached = holes.partition_point(|(after, _)| *after <= schedule.cursor);
    schedule.cursor = holes.drain(..reached).fold(schedule.cursor, |cursor, (_, until)| cursor.max(until));
    set_holes(schedule, holes)
}

fn set_holes(schedule: &mut Schedule, holes: Vec<(TimestampMs, TimestampMs)>) -> Result<(), EngineError> {
    schedule.extensions.keep((!holes.is_empty()).then_some(&Holes(holes)))
}

/// Makes `next` take effect at `from`, keeping the earlier times that `stored` still owes.
pub(super) fn carry(
    view: &mut View<'_>,
    stored: &Schedule,
    next: &mut Schedule,
    from: TimestampMs,
    now: TimestampMs,
) -> Result<(), EngineError> {
    // Start no earlier than the cursor or the last hole, so that no time fires twice. The exception is a backward clock
    // jump, which `ahead` detects: the schedule last acted well after `now`, so it restarts from `now`.
    let counted_until =
        stored.extensions.get()?.and_then(|Holes(holes)| Some(holes.last()?.1)).unwrap_or(stored.cursor);
    let from = if stored.ahead(now).is_some() { now } else { from.max(counted_until) };

    // An inactive schedule owes only the times before it was paused or retired. The later ones are skipped.
    let old = Times::of(stored)?;
    let new = Times::of(next)?.without_holes();
    let owed_until = if stored.is_active() { from } else { stored.rests_since()?.min(from) };
    let skipped = old.count(owed_until, from);

    // With `CatchUp::Latest`, a time skipped during the pause supersedes all earlier ones.
    let kept_max = if skipped > 0 && next.conduct.catch_up == CatchUp::Latest { 0 } else { COUNT_MAX };

    // Move the cursor back over the owed times. A hole covers any times of the new timing between two kept ones.
    let newest_first = std::iter::successors(old.latest(owed_until), |time| old.latest(time.minus(1)));
    let mut kept = 0;
    let mut holes = Vec::new();
    let mut last_missed = None;
    next.cursor = from;
    for time in newest_first.take_while(|time| *time > stored.cursor).take(kept_max) {
        // `latest(t)` is the last time at or before `t`. A hole is needed unless the new timing leads straight back to
        // `time`. If no hole is left, or the new timing does not have `time` at all, it is missed.
        let needs_hole = new.latest(next.cursor) != Some(time);
        if needs_hole && (holes.len() == HOLES_MAX || new.latest(time) != Some(time)) {
            last_missed.get_or_insert(time);
            continue;
        }
        // A hole excludes its start and includes its end.
        holes.extend(needs_hole.then_some((time, next.cursor)));
        next.cursor = time.minus(1);
        kept += 1;
    }
    holes.reverse();
    set_holes(next, holes)?;

    let missed = old.count(stored.cursor, owed_until).saturating_sub(kept);
    next.counts.missed += missed;
    next.counts.skipped += skipped;
    // Each entry is (reason, count, upper bound). The log shows the last old time at or before that bound.
    let dropped = [
        ("missed", missed, last_missed.unwrap_or(next.cursor.min(owed_until))),
        (if stored.is_paused { "paused" } else { "retired" }, skipped, from),
    ];
    log_dropped(view, &stored.address, &old, &dropped, now);
    mark_inactive(next, from)
}
