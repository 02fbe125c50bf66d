//! Chooses calls on schedules. Every schedule soon ends, or has no time while a program runs.

use super::{Batches, Chooser};
use crate::call::Call;
use leasehold_contract as c;
use leasehold_core::time::Rfc3339;

const PERIOD_MS: u64 = 1000;

impl Chooser<'_> {
    /// Chooses a definition or a declaration, and a few calls on that schedule.
    pub(super) fn scheduling(&self) -> Vec<Call> {
        let dice = self.dice;
        let (first, name) = if dice.one_in(3) {
            let names = dice.pick(&[&["a"][..], &["a", "b"], &["b"]]);
            (c::DeclareSchedules::new("app", names.iter().map(|name| yearly(name)).collect()).into(), "app:a")
        } else {
            let name = dice.pick(&["a", "a", "größe/ b"]);
            (self.definition(name).into(), name)
        };
        std::iter::once(first).chain((0..3).map(|_| self.schedule_call(name))).collect()
    }

    /// Chooses a schedule with some past times.
    ///
    /// Unless the profile admits races, only its last time is still to come, and that within the step.
    fn definition(&self, name: &str) -> c::PutSchedule {
        let (dice, mut args, first) = (self.dice, c::PutSchedule::new(name), self.now.plus(1));
        let races = self.profile.batches == Batches::Any;
        args.every_ms = Some(if dice.one_in(12) { 5 } else { PERIOD_MS });
        args.starts_at = Some(Rfc3339(first.minus(3 * PERIOD_MS)));
        args.ends_at = Some(Rfc3339(first.plus(if races { dice.below(4) * PERIOD_MS } else { 0 })));
        args.overlap = dice.pick(&[c::Overlap::Skip, c::Overlap::Allow, c::Overlap::Replace]);
        if races {
            args.jitter_ms = dice.pick(&[0, 700]);
            args.catch_up_window_ms = dice.pick(&[None, None, Some(1500)]);
            if dice.one_in(2) {
                (args.overlap, args.catch_up) = (dice.pick(&[c::Overlap::Allow, c::Overlap::Queue]), c::CatchUp::All);
            }
        }
        let mut execution = c::ScheduledExecution::new("work");
        execution.lane_id = Some(self.lane());
        if dice.one_in(3) {
            let mut members = ["n0", "n1"].map(|name| c::ScheduledMember::new(name, execution.clone()));
            members[1].after.push("n0".to_owned());
            args.flow = Some(c::ScheduledFlow::new("chain", members.into()));
        } else {
            args.execution = Some(execution);
        }
        args
    }

    fn schedule_call(&self, name: &str) -> Call {
        let dice = self.dice;
        match dice.below(10) {
            0 => c::GetSchedule::new(name).into(),
            1 => c::PauseSchedule::new(name).into(),
            2 | 3 => c::ResumeSchedule::new(name).into(),
            4 => c::DeleteSchedule::new(name).into(),
            5 => c::BackfillSchedule::new(name, self.now.minus(dice.below(4) * PERIOD_MS), self.now).into(),
            6 => {
                let mut args = c::ListSchedules::default();
                (args.owner, args.limit) = (dice.one_in(3).then(|| "app".to_owned()), Some(dice.pick(&[1, 9])));
                args.into()
            }
            7 => c::ReconcileSchedules::default().into(),
            _ => {
                let mut args = c::TriggerSchedule::new(name);
                args.idempotency_key = dice.one_in(2).then(|| "once".to_owned());
                args.into()
            }
        }
    }
}

/// Returns the same definition each time, so that a set may come again.
fn yearly(name: &str) -> c::PutSchedule {
    let (mut args, mut execution) = (c::PutSchedule::new(name), c::ScheduledExecution::new("work"));
    execution.lane_id = Some(leasehold_core::ids::LaneId::new(crate::arguments::LANES[0]));
    (args.cron, args.time_zone) = (Some("30 2 1 7 *".to_owned()), Some("Europe/Berlin".to_owned()));
    args.execution = Some(execution);
    args
}
