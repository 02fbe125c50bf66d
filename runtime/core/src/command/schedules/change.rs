//! `put_schedule` stores a definition. `change_schedule` pauses, resumes, retires, deletes or checks a schedule.
//!
//! An application can also declare its schedules in code, as a *set* with a version number (see `set.rs`). A schedule
//! that the set no longer has is *retired*: it stays stored, but does not fire.
//!
//! A schedule has two records. `ScheduleTarget` holds the task or flow to submit, and `Schedule` the rest. Its `cursor`
//! is the last scheduled time that it has handled, and `conduct` holds its overlap and catch-up policies. The ids of
//! its runs derive from its random salt.

use super::fire::{arm, next_due};
use super::{find, home, loaded, overdue};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::log::Notice;
use crate::record::schedule::{Address, ReplaceUnclaimed, Schedule, ScheduleCounts, ScheduleTarget};
use crate::record::{RecordKey, Timer};
use crate::schedule::{Definition, ScheduleOutcome, Times};
use crate::text::quoted;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;
use uuid::Uuid;

/// Arguments of `put_schedule`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StoreSchedule {
    /// The schedule.
    pub address: Address,
    /// Its definition.
    pub definition: Definition,
    /// A random value. A new schedule keeps it.
    pub salt: Uuid,
    /// The version number of the set that declares it. The command is ignored unless it is the highest so far.
    pub set_number: Option<u64>,
    /// True if that set was in force before. The schedule may then catch up on the times in between (see `overdue.rs`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_rollback: Option<bool>,
    /// The [version](Schedule::version) that the stored schedule must have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub if_version: Option<Uuid>,
}

/// A change that leaves the definition as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum ScheduleChange {
    /// Skips all scheduled times until a resume.
    Pause,
    /// Ends a pause, or the wait of a schedule whose cursor is in the future after a clock jump.
    Resume,
    /// Deletes the schedule, unless a set declares it.
    Delete,
    /// Retires the schedule, because the set with this number no longer declares it.
    Retire(u64),
    /// Returns `updated` if the schedule's timer is missing.
    Check {
        /// True to set the missing timer.
        mend: bool,
    },
}

/// Arguments of `change_schedule`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ChangeSchedule {
    /// The schedule.
    pub address: Address,
    /// The change.
    pub change: ScheduleChange,
}

/// Answer of `put_schedule` and `change_schedule`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ScheduleKept {
    /// The result.
    pub outcome: ScheduleOutcome,
    /// The schedule afterwards.
    pub schedule: Option<Arc<Schedule>>,
}

const fn response(outcome: ScheduleOutcome, schedule: Option<Arc<Schedule>>) -> ScheduleKept {
    ScheduleKept { outcome, schedule }
}

fn find_target(view: &mut View<'_>, address: &Address) -> Result<Option<Arc<ScheduleTarget>>, Halt> {
    let found = view.named(&address.target_key());
    loaded(view).map(|()| found)
}

fn notify_change(view: &mut View<'_>, address: &Address, change: &str, now: TimestampMs) {
    let Address { namespace, name, .. } = address.clone();
    view.notify(now, Notice::ScheduleChanged { namespace, name, change: change.to_owned() });
}

/// Stages a changed schedule with its timer and its event.
fn save(view: &mut View<'_>, mut schedule: Schedule, change: &str, now: TimestampMs) -> Result<Arc<Schedule>, Halt> {
    let at = if schedule.is_active() { next_due(&schedule, &Times::of(&schedule)?) } else { None };
    schedule.queued_ms = 0;
    schedule.updated_at = now;
    arm(view, &mut schedule, at)?;
    notify_change(view, &schedule.address, change, now);
    view.put_named(schedule.clone());
    Ok(Arc::new(schedule))
}

impl StoreSchedule {
    /// Refuses to replace a schedule that has been changed or deleted since the caller read it.
    fn check_version(&self, stored: Option<&Schedule>, target: Option<&ScheduleTarget>) -> Result<(), EngineError> {
        let Some(expected) = self.if_version else { return Ok(()) };
        let change = match stored.zip(target) {
            Some((stored, target)) if stored.version(target) == expected => return Ok(()),
            Some(_) => "changed",
            None => "deleted",
        };
        let name = quoted(&self.address.name);
        Err(EngineError::invalid_input(format!(
            "if_version: the schedule {name} has been {change} since the version {expected}; read it again"
        )))
    }

    fn new_schedule(&self, now: TimestampMs) -> Schedule {
        Schedule {
            address: self.address.clone(),
            salt: self.salt.into_bytes(),
            timing: self.definition.timing.clone(),
            conduct: self.definition.conduct,
            is_paused: false,
            is_retired: false,
            cursor: now,
            timer_at: None,
            queued_ms: 0,
            last_run: None,
            runs: Vec::new(),
            counts: ScheduleCounts::default(),
            refusal: None,
            created_at: now,
            updated_at: now,
            extensions: self.definition.extensions.clone(),
        }
    }
}

impl PartitionRule for StoreSchedule {
    fn subject(&self) -> Subject {
        home(&self.address)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![self.address.key(), self.address.target_key()]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<ScheduleKept, Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let Self { address, definition, set_number, .. } = self;
        let stored = find(view, address)?;
        let old_target = find_target(view, address)?;
        // A set's commands are intents, which may be repeated or arrive late. Ignore any but the newest.
        if set_number.is_some() && *set_number <= old_target.as_ref().and_then(|old| old.set_number) {
            return Ok(response(ScheduleOutcome::Unchanged, stored));
        }
        self.check_version(stored.as_deref(), old_target.as_deref())?;

        let target =
            ScheduleTarget { address: address.clone(), set_number: *set_number, json: definition.target.clone() };
        let has_same_target = old_target.as_deref() == Some(&target);
        if !has_same_target {
            view.put_named(target);
        }
        let Some(stored) = stored else {
            return Ok(response(ScheduleOutcome::Created, Some(save(view, self.new_schedule(now), "created", now)?)));
        };

        // Update the existing schedule, which keeps its pause and its history.
        let mut next = Schedule {
            timing: definition.timing.clone(),
            conduct: definition.conduct,
            is_retired: false,
            ..(*stored).clone()
        };
        next.extensions.keep(definition.extensions.get::<ReplaceUnclaimed>()?.as_ref())?;
        if has_same_target && next == *stored {
            return Ok(response(ScheduleOutcome::Unchanged, Some(stored)));
        }

        // Decide which overdue times of the old timing still get a run.
        if next.timing != stored.timing || stored.is_retired {
            let from = if self.is_rollback == Some(true) { overdue::rolled_back_to(&stored, now) } else { now };
            overdue::carry(view, &stored, &mut next, from, now)?;
        }
        Ok(response(ScheduleOutcome::Updated, Some(save(view, next, "updated", now)?)))
    }
}

fn delete(view: &mut View<'_>, mut schedule: Schedule, now: TimestampMs) -> Result<ScheduleKept, Halt> {
    let address = schedule.address.clone();
    if let Some(owner) = address.owner().filter(|_| !schedule.is_retired) {
        let detail = format!(
            "name: this schedule is declared by {owner} and cannot be deleted; \
             pause it, or remove it from the declared schedules first"
        );
        return Err(EngineError::invalid_input(detail).into());
    }

    // Keep the set number as a tombstone, so that a late command from an old set cannot recreate the schedule.
    match find_target(view, &address)?.and_then(|target| target.set_number) {
        None => view.set(address.target_key(), None),
        set_number => view.put_named(ScheduleTarget { address: address.clone(), set_number, json: String::new() }),
    }

    arm(view, &mut schedule, None)?;
    view.set(address.key(), None);
    notify_change(view, &address, "deleted", now);
    Ok(response(ScheduleOutcome::Deleted, None))
}

/// Looks for an active schedule whose timer is missing, and sets that timer again if `repair` is true.
fn check(view: &mut View<'_>, mut schedule: Schedule, repair: bool) -> Result<ScheduleKept, Halt> {
    let due_at = next_due(&schedule, &Times::of(&schedule)?);
    let timer = schedule.timer_at.and_then(|at| view.get(&Timer::key_of(at, &schedule.address.timer_name())));
    if timer.is_some() || due_at.is_none() {
        return Ok(response(ScheduleOutcome::Unchanged, None));
    }

    if repair {
        schedule.queued_ms = 0;
        arm(view, &mut schedule, due_at)?;
        view.put_named(schedule);
    }
    Ok(response(ScheduleOutcome::Updated, None))
}

impl PartitionRule for ChangeSchedule {
    fn subject(&self) -> Subject {
        home(&self.address)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![self.address.key()]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<ScheduleKept, Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let Some(stored) = find(view, &self.address)? else { return Ok(response(ScheduleOutcome::NotFound, None)) };

        let mut next = (*stored).clone();
        let (outcome, change) = match self.change {
            ScheduleChange::Delete => return delete(view, next, now),
            ScheduleChange::Check { mend } => return check(view, next, mend),
            ScheduleChange::Pause if !stored.is_paused => {
                next.is_paused = true;
                (ScheduleOutcome::Paused, "paused")
            }
            ScheduleChange::Resume if stored.is_paused || stored.ahead(now).is_some() => {
                next.is_paused = false;
                overdue::carry(view, &stored, &mut next, now, now)?;
                (ScheduleOutcome::Resumed, "resumed")
            }
            ScheduleChange::Retire(number) => {
                let target = find_target(view, &self.address)?.filter(|target| target.set_number < Some(number));
                let Some(target) = target else { return Ok(response(ScheduleOutcome::Unchanged, Some(stored))) };
                view.put_named(ScheduleTarget { set_number: Some(number), ..(*target).clone() });
                next.is_retired = true;
                (ScheduleOutcome::Updated, "retired")
            }
            ScheduleChange::Pause | ScheduleChange::Resume => {
                return Ok(response(ScheduleOutcome::Unchanged, Some(stored)));
            }
        };

        if stored.is_active() {
            overdue::mark_inactive(&mut next, now)?;
        }
        Ok(response(outcome, Some(save(view, next, change, now)?)))
    }
}
