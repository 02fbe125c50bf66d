//! Applies a schedule's overlap policy when a time is due and the previous run has not settled.
//!
//! Unless overlap is allowed, no run starts before the previous one has finished its undos. If both runs are single
//! executions, the new one is created at once and waits as the successor. An execution can wait for only one
//! predecessor, so if either run is a flow, creating the new run is postponed instead.
//!
//! With `skip`, an unfinished run blocks later runs even if no worker claims it. But once workers have declined it for
//! ten minutes because they have no handler for it, the next run cancels and replaces it.

use super::loaded;
use super::runs::{self, Run};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::leases::decline_task::PATIENCE_MS;
use crate::command::steps::succession;
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::schedule::{Overlap, RunId, Schedule};
use crate::record::{Execution, StoredCommand};
use crate::schedule::{SCHEDULE_FLOW_ITEMS_MAX, member_id};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// The state of the previous run when the next time is due.
pub(super) struct LastRun {
    id: RunId,
    /// The overlap policy that applies to it; `None` once it has finished.
    pub rule: Option<Overlap>,
    /// Its executions that are unfinished or still unwinding.
    unsettled: Vec<Arc<Execution>>,
}

/// Reads the executions of a run. `expected` is the likely number of a flow's members, used until the flow is loaded.
fn executions(view: &mut View<'_>, schedule: &Schedule, id: RunId, expected: usize) -> Vec<Arc<Execution>> {
    let flow = match id {
        RunId::Execution(id) => return view.find_execution(id).into_iter().collect(),
        RunId::Flow(id) => id,
    };
    let member =
        |index| ExecutionId::from_parts(schedule.address.partition, member_id(flow.as_uuid(), &schedule.salt, index));
    // Guessing the count lets the members load together with the flow, unless the schedule's flow has shrunk since.
    let count = runs::counts(view, flow).map_or(expected, |counts| counts.total() as usize);
    (0..count.min(SCHEDULE_FLOW_ITEMS_MAX)).filter_map(|index| view.find_execution(member(index))).collect()
}

impl LastRun {
    /// Reads the run before `next`. Returns `None` if there is none, or if runs may overlap.
    pub fn of(view: &mut View<'_>, schedule: &Schedule, next: &Run, now: TimestampMs) -> Result<Option<Self>, Halt> {
        let overlap = schedule.conduct.overlap;
        let Some(id) = schedule.last_run.filter(|_| overlap != Overlap::Allow) else { return Ok(None) };
        let is_open = runs::is_open(view, id) == Some(true);
        let executions = executions(view, schedule, id, next.members().unwrap_or(0));
        loaded(view)?;

        let mut is_unclaimed = true;
        let mut lacks_handler = false;
        let mut unsettled = Vec::new();
        for execution in executions {
            // A run still counts as unclaimed if workers have only declined its first attempt, for lack of a handler.
            let has_done_nothing = execution.total_attempt_count == 1 && !execution.has_journal();
            let declined = execution.unhandled()?.filter(|_| has_done_nothing);
            let has_started = execution.total_attempt_count > 0 && declined.is_none();
            is_unclaimed &= !has_started && execution.live_grant(now).is_none();
            lacks_handler |= declined.is_some_and(|wait| now.since(wait.since) >= PATIENCE_MS);
            if !execution.is_settled()? {
                unsettled.push(execution);
            }
        }

        // A deploy may have renamed the task. A run that no worker can handle would then skip every later time.
        let is_replaceable =
            is_unclaimed && (schedule.replaces_unclaimed() || (lacks_handler && overlap == Overlap::Skip));
        let rule = is_open.then_some(if is_replaceable { Overlap::Replace } else { overlap });
        Ok(Some(Self { id, rule, unsettled }))
    }

    /// Cancels the previous run if the policy is `replace`. Returns true if `next` may be created in this commit.
    pub fn make_way(&self, view: &mut FlowView<'_>, on: &On<'_>, next: &Run) -> Result<bool, Halt> {
        match self.rule {
            Some(Overlap::Replace) => runs::cancel(view, on, self.id)?,
            Some(_) => return Ok(false),
            None => {}
        }

        let involves_flow = matches!(self.id, RunId::Flow(_)) || next.members().is_some();
        if involves_flow {
            for execution in &self.unsettled {
                // Such an execution may have undos to run, or may itself wait for an earlier run's undos.
                if execution.has_journal() || execution.predecessor()?.is_some() {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Makes the schedule fire again when the last execution in `unsettled` settles. It then checks the others too.
    pub fn fire_afterwards(&self, view: &mut View<'_>, fire: StoredCommand) -> Result<(), EngineError> {
        let Some(execution) = self.unsettled.last() else { return Ok(()) };
        succession::when_settled(view, execution.id, fire)
    }

    /// Makes a new run wait until this one has finished its undos. Does nothing if either run is a flow.
    pub fn precede(&self, view: &mut View<'_>, next: RunId) -> Result<(), EngineError> {
        match (self.id, next) {
            (RunId::Execution(last), RunId::Execution(next)) => succession::start_after(view, last, next),
            _ => Ok(()),
        }
    }
}
