//! `trigger_schedule` and `backfill_schedule`: create runs on demand, ignoring any pause and the overlap policy.
//!
//! A trigger starts one execution or flow now, and a backfill starts one for each scheduled time in a past range. The
//! schedule's `cursor` is the last time that its timer has handled. The *horizon* is the latest finish time of anything
//! that retention has removed from the partition.

use super::runs::{self, Run};
use super::{find, home, loaded};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::record::RecordKey;
use crate::record::schedule::{Address, RunCause, RunId};
use crate::retention::Horizon;
use crate::schedule::{ScheduleOutcome, Times};
use crate::text;
use crate::time::{Rfc3339, TimestampMs};
use crate::trace::TraceContext;
use std::sync::Arc;

/// Arguments of `trigger_schedule`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct TriggerRun {
    /// The schedule.
    pub address: Address,
    /// The caller's idempotency key, or a random text.
    pub key: String,
    /// The time of the call, if the caller gave no key. The run's id then sorts among the other runs of that time.
    pub minted_at: Option<TimestampMs>,
    /// The span of the caller.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<TraceContext>,
}

impl PartitionRule for TriggerRun {
    fn subject(&self) -> Subject {
        home(&self.address)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![self.address.key(), self.address.target_key()]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(ScheduleOutcome, Option<RunId>), Halt> {
        text::name("idempotency_key", &self.key)?;
        let Some(schedule) = find(&mut view.view, &self.address)? else { return Ok((ScheduleOutcome::NotFound, None)) };

        let target = runs::target(&mut view.view, &schedule)?;
        // With a caller's key, the id must not depend on the time, so that a retry finds the first run.
        let order = self.minted_at.unwrap_or(schedule.created_at);
        let mut run = Run::new(&schedule, &target, on.context.now, order, Some(&self.key))?;
        if let Some(trace) = &self.trace {
            run.attach(trace);
        }

        run.expect(&mut view.view);
        loaded(&view.view)?;
        if let Some(id) = run.stored(&mut view.view) {
            return Ok((ScheduleOutcome::Duplicate, Some(id)));
        }

        let mut schedule = Arc::unwrap_or_clone(schedule);
        let id = run.create(view, on, &mut schedule, RunCause::Trigger)?;
        view.view.put_named(schedule);
        Ok((ScheduleOutcome::Started, Some(id)))
    }
}

/// Arguments of one commit of `backfill_schedule`. Returns `None` for an unknown schedule.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct BackfillRuns {
    /// The schedule.
    pub address: Address,
    /// The start of the range.
    pub from_at: TimestampMs,
    /// The end of the range, which is not part of it.
    pub until_at: TimestampMs,
    /// Also creates runs that retention may have removed.
    pub again: bool,
    /// The maximum number of scheduled times to handle.
    pub limit: u32,
}

/// The progress of a backfill.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct RunsBackfilled {
    /// The runs that were created.
    pub created: u32,
    /// The times that had a stored run.
    pub existing: u32,
    /// The first time that is left.
    pub next: Option<TimestampMs>,
}

impl PartitionRule for BackfillRuns {
    fn subject(&self) -> Subject {
        home(&self.address)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![self.address.key(), self.address.target_key(), Horizon::record_key()]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Option<RunsBackfilled>, Halt> {
        if self.until_at <= self.from_at {
            return Err(EngineError::invalid_input("until_at: give a time after from_at").into());
        }
        let Some(schedule) = find(&mut view.view, &self.address)? else { return Ok(None) };
        let times = Times::of(&schedule)?.without_holes();
        let target = runs::target(&mut view.view, &schedule)?;

        // Take the past times of the range, except the overdue ones between the cursor and `owed_until`. The timer will
        // start those, and would run one a second time if retention had removed the backfilled run by then.
        let after = self.from_at.minus(1);
        let now = on.context.now;
        let owed_until = if schedule.is_active() { now } else { schedule.rests_since()? };
        let cursor = schedule.cursor;
        let past = times.after(after).take_while(|time| *time <= cursor).chain(times.after(after.max(owed_until)));
        let mut remaining = past.take_while(|time| *time < self.until_at && *time <= now);

        // Prepare as many runs as fit into one commit, and load all their records at once.
        let taken = remaining.by_ref().take(runs::per_commit(&target).min(self.limit as usize));
        let runs = taken.map(|time| Run::of_time(&schedule, &target, time)).collect::<Result<Vec<_>, _>>()?;
        for run in &runs {
            run.expect(&mut view.view);
        }
        let horizon = view.view.named::<Horizon>(&Horizon::record_key()).filter(|_| !self.again);
        loaded(&view.view)?;

        let mut schedule = Arc::unwrap_or_clone(schedule);
        let mut done = RunsBackfilled { next: remaining.next(), ..RunsBackfilled::default() };
        for mut run in runs {
            if run.stored(&mut view.view).is_some() {
                done.existing += 1;
                continue;
            }
            if let Some(horizon) = horizon.as_ref().filter(|horizon| run.time <= horizon.up_to) {
                let time = Rfc3339(run.time);
                let up_to = Rfc3339(horizon.up_to);
                let remedy = format!("begin after {up_to}, or set `again` to run it anyway");
                let detail = format!(
                    "from_at: the schedule may already have run at {time}, and retention may have removed that run; \
                     {remedy}"
                );
                return Err(EngineError::invalid_input(detail).into());
            }

            run.is_repeat = self.again;
            run.create(view, on, &mut schedule, RunCause::Backfill)?;
            done.created += 1;
        }

        if done.created > 0 {
            view.view.put_named(schedule);
        }
        Ok(Some(done))
    }
}
