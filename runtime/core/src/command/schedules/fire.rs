//! `fire_schedule`: starts the runs for a schedule's due times, and sets its next timer.
//!
//! A *time* is one instant of the schedule, such as today's 03:00 of a daily one, and the schedule's cursor is the last
//! time that was handled. `Due::of` picks the later times that the catch-up policy keeps, and `Due::stage` starts,
//! skips or queues each one according to the overlap policy. A queued time waits for the previous run to finish.
//!
//! Each run is an execution or a flow, created from the schedule's target. The catch-up policy applies after an outage,
//! and the overlap policy while the previous run is unfinished. Both are in `conduct`.

use super::overlap::LastRun;
use super::runs::{self, Run};
use super::{find, home, loaded, log_dropped, overdue};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::timers::deferred::is_fault;
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::record::schedule::{Address, CatchUp, DroppedInARow, Overlap, RunCause, Schedule, ScheduleCounts};
use crate::record::{RecordKey, StoredCommand, Timer};
use crate::schedule::Times;
use crate::text;
use crate::time::TimestampMs;
use crate::view::View;

/// The initial and the maximum delay before a queued time checks the previous run again.
/// The schedule also fires when that run finishes.
const QUEUED_MS_MIN: u64 = 1_000;
const QUEUED_MS_MAX: u64 = 60_000;

/// The command of a schedule's timer. It is idempotent: a second call finds nothing due.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct FireSchedule {
    /// The schedule.
    pub address: Address,
}

/// Answer of `fire_schedule`, for the metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ScheduleFired {
    /// The times that this commit has dealt with.
    pub counts: ScheduleCounts,
    /// The lateness of each run.
    pub lags_ms: Vec<u64>,
}

/// Returns when the schedule must fire next, or `None` if it is inactive or has no time after its cursor.
pub(super) fn next_due(schedule: &Schedule, times: &Times) -> Option<TimestampMs> {
    times.next_after(schedule.cursor).filter(|_| schedule.is_active()).map(|time| times.due_at(time))
}

/// Gives a schedule one timer at this time, or none.
pub(super) fn arm(view: &mut View<'_>, schedule: &mut Schedule, at: Option<TimestampMs>) -> Result<(), EngineError> {
    let name = schedule.address.timer_name();
    let old = std::mem::replace(&mut schedule.timer_at, at);
    if let Some(old) = old {
        if at == Some(old) && view.get(&Timer::key_of(old, &name)).is_some() {
            return Ok(());
        }
        view.cancel_timer(old, &name);
    }
    if let Some(at) = at {
        view.set_timer(Timer::new(at, &name, StoredCommand::of(&FireSchedule { address: schedule.address.clone() })?));
    }
    Ok(())
}

/// The due times of a schedule at one instant.
struct Due {
    times: Times,
    /// The times after the cursor, up to this instant, are counted as missed and get no run.
    dropped_until: TimestampMs,
    /// The runs for the oldest remaining times, as many as fit in one commit.
    runs: Vec<Run>,
}

impl Due {
    /// Finds the due times that get a run. It does not visit the dropped ones, so a long outage costs no more.
    fn of(view: &mut View<'_>, schedule: &Schedule, now: TimestampMs) -> Result<Self, Halt> {
        let times = Times::of(schedule)?;
        let conduct = schedule.conduct;
        let Some(newest) = times.newest_due(now).filter(|time| *time > schedule.cursor && schedule.is_active()) else {
            return Ok(Self { times, dropped_until: schedule.cursor, runs: Vec::new() });
        };

        // `Latest` drops every time before the newest, and a catch-up window drops those that are too old.
        let outdated = (conduct.catch_up == CatchUp::Latest).then(|| newest.minus(1));
        let stale = conduct.catch_up_window_ms.and_then(|window| times.newest_due(now.minus(window).minus(1)));
        let dropped_until = outdated.into_iter().chain(stale).fold(schedule.cursor, TimestampMs::max);

        let target = runs::target(view, schedule)?;
        let runs_max = if conduct.overlap == Overlap::Allow { runs::per_commit(&target) } else { 1 };
        let kept = times.after(dropped_until).take_while(|time| *time <= newest).take(runs_max);
        let runs = kept.map(|time| Run::of_time(schedule, &target, time)).collect::<Result<Vec<_>, _>>()?;
        for run in &runs {
            run.expect(view);
        }
        Ok(Self { times, dropped_until, runs })
    }

    /// Stages the runs, the schedule and its timer.
    ///
    /// `refusal` is the error of a first call. With it, the times are counted as refused, and no run is created.
    fn stage(
        &self,
        view: &mut FlowView<'_>,
        on: &On<'_>,
        stored: &Schedule,
        refusal: Option<&EngineError>,
    ) -> Result<ScheduleFired, Halt> {
        let now = on.context.now;
        let last = self.runs.first().map_or(Ok(None), |next| LastRun::of(&mut view.view, stored, next, now))?;
        // The overlap policy to apply, or `None` if no unfinished run is in the way.
        let rule = last.as_ref().and_then(|last| last.rule);
        loaded(&view.view)?;

        let mut schedule = Schedule { cursor: self.dropped_until, queued_ms: 0, ..stored.clone() };
        let mut fired = ScheduleFired::default();
        for run in &self.runs {
            // The run may already be stored, because the same time can come due twice after a clock jump.
            if rule == Some(Overlap::Skip) || run.stored(&mut view.view).is_some() {
                fired.counts.skipped += 1;
            } else if let Some(error) = refusal {
                schedule.refusal = Some(text::fitted(&error.to_string(), text::KIND_BYTES_MAX));
                fired.counts.refused += 1;
            } else if let Some(last) = &last
                && !last.make_way(view, on, run)?
            {
                // Queue this time: leave the cursor before it, and fire again later.
                let fire = StoredCommand::of(&FireSchedule { address: stored.address.clone() })?;
                last.fire_afterwards(&mut view.view, fire)?;
                schedule.queued_ms = (stored.queued_ms * 2).clamp(QUEUED_MS_MIN, QUEUED_MS_MAX);
                break;
            } else {
                let id = run.create(view, on, &mut schedule, RunCause::Time)?;
                if let Some(last) = &last {
                    last.precede(&mut view.view, id)?;
                }
                schedule.last_run = Some(id);
                schedule.refusal = None;
                fired.counts.started += 1;
                fired.lags_ms.push(now.since(self.times.due_at(run.time)));
            }
            schedule.cursor = run.time;
        }

        // Set the timer: to check on a queued time, or else for the next time.
        let view = &mut view.view;
        let at =
            if schedule.queued_ms > 0 { Some(now.plus(schedule.queued_ms)) } else { next_due(&schedule, &self.times) };
        arm(view, &mut schedule, at)?;

        // Counting may take milliseconds, so skip it if the rule must rerun after a load anyway.
        loaded(view)?;
        fired.counts.missed = self.times.count(stored.cursor, self.dropped_until);
        self.log_times_without_run(view, &schedule, fired.counts, now);

        let new = fired.counts;
        schedule.counts.started += new.started;
        schedule.counts.skipped += new.skipped;
        schedule.counts.missed += new.missed;
        schedule.counts.refused += new.refused;

        // Count the consecutive times that the previous run has kept from starting.
        let is_held_up = rule == Some(Overlap::Skip) || schedule.queued_ms > 0;
        if new.started > 0 {
            schedule.extensions.remove::<DroppedInARow>();
        } else if is_held_up {
            schedule.extensions.set(&DroppedInARow(stored.dropped_in_a_row()? + new.skipped + new.missed))?;
        }

        overdue::trim(&mut schedule)?;
        if schedule != *stored {
            view.put_named(schedule);
        }
        Ok(fired)
    }

    /// Logs the times that were missed, skipped because of an overlap, or refused.
    fn log_times_without_run(
        &self,
        view: &mut View<'_>,
        schedule: &Schedule,
        counts: ScheduleCounts,
        now: TimestampMs,
    ) {
        let dropped = [
            ("missed", counts.missed, self.dropped_until),
            ("overlap", counts.skipped, schedule.cursor),
            ("refused", counts.refused, schedule.cursor),
        ];
        log_dropped(view, &schedule.address, &self.times, &dropped, now);
    }
}

impl PartitionRule for FireSchedule {
    fn subject(&self) -> Subject {
        home(&self.address)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![self.address.key(), self.address.target_key()]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<ScheduleFired, Halt> {
        let Some(schedule) = find(&mut view.view, &self.address)? else { return Ok(ScheduleFired::default()) };
        let due = Due::of(&mut view.view, &schedule, on.context.now)?;
        match due.stage(view, on, &schedule, None) {
            // A run was refused. Passing that error on would delete the timer, and the schedule would never fire again.
            // So discard the changes, and only record the refusal.
            Err(Halt::Refused(rejection)) if !is_fault(&rejection.error) => {
                view.view.take_back();
                due.stage(view, on, &schedule, Some(&rejection.error))
            }
            staged => staged,
        }
    }
}
