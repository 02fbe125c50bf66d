//! `decline_task`: takes a task back from a worker that has no handler for it.
//!
//! This is normal during a deploy, so the task is offered again with exponential backoff. It fails after a time limit
//! only if all of these hold:
//!
//! * No live worker has a handler for its kind.
//! * No worker has declared the kind in the catalogue of tasks.
//! * A failure would undo no work.
//!
//! See `is_skipped` for the one case that fails at once.
//!
//! The time limit is ten minutes from the first decline, and the failure is the transient error `runtime_no_handler`.
//! The execution's deadline applies throughout.
//!
//! The execution stores the state of its wait as `Unhandled`.

use super::fencing::Source;
use super::{give_back, leasing};
use crate::backoff::FailureClass;
use crate::catalogue::{DeclineOutcome, DeclineTask, Handlers, TaskDeclined, Unhandled};
use crate::command::{ExecutionRule, FailExecution, mailbox};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::log::Notice;
use crate::mailbox::OnFailure;
use crate::record::{Attempt, Execution};
use crate::state::{DelayReason, Park};
use crate::steps::ChildRole;
use crate::time::{Rfc3339, TimestampMs};
use crate::view::View;
use std::sync::Arc;

/// The default time for which a task of an unknown kind waits for a handler before it fails.
pub(crate) const PATIENCE_MS: u64 = 600_000;
/// The backoff after the first decline. It doubles with each further one, up to `PAUSE_MS_MAX`.
const FIRST_PAUSE_MS: u64 = 1000;
const PAUSE_MS_MAX: u64 = 60_000;

/// The longest backoff while some live worker has the handler, since that worker may make the next claim.
const SERVED_PAUSE_MS_MAX: u64 = 5000;

/// A worker's `decline_task` call, together with the handler information from the system partition.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AwaitHandler {
    /// The worker's call.
    pub call: DeclineTask,
    /// The handlers of the execution's kind.
    pub handlers: Handlers,
}

impl ExecutionRule for AwaitHandler {
    fn execution_id(&self) -> ExecutionId {
        self.call.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<TaskDeclined, Rejection> {
        let execution_id = self.call.execution_id;
        let now = context.now;
        let mut next = Arc::unwrap_or_clone(give_back::held(view, context, execution_id, self.call.fence)?.execution);

        // Update the wait. If no live worker has the handler, report that once in the event log.
        let mut wait = self.wait(view, &next, now)?;
        if !self.handlers.is_served && !wait.is_reported {
            wait.is_reported = true;
            let lane_id = next.lane_id.clone();
            let execution_kind = next.spec.kind.to_string();
            view.notify_of(execution_id, now, Notice::HandlerMissing { lane_id, execution_kind });
        }
        next.set_extension(&wait)?;

        let is_first = wait.count == 1;
        let reason = wait.reason;
        if wait.fails_at.is_some_and(|at| at <= now) {
            let class = if self.is_skipped(view, &next)? { FailureClass::Permanent } else { FailureClass::Transient };
            view.put_execution(Arc::new(next));
            self.failure(reason.clone(), class).decide(view, context)?;
            return Ok(TaskDeclined { outcome: DeclineOutcome::Failed, is_first, reason, delay_until: None });
        }

        let backoff_until = now.plus(self.backoff_ms(wait.count));
        let until = wait.fails_at.map_or(backoff_until, |at| at.min(backoff_until));
        // End this run like a give-back, so that it uses neither a retry nor any of the attempt's time.
        leasing::cut_off(view, &mut next, Attempt::GIVEN_BACK, Park::Until(DelayReason::Requested), now);
        next.delay_until = Some(until);
        view.put_execution(Arc::new(next));
        Ok(TaskDeclined { outcome: DeclineOutcome::Waits, is_first, reason, delay_until: Some(Rfc3339(until)) })
    }
}

impl AwaitHandler {
    /// Returns the updated state of the wait for a handler. The wait starts over unless the previous lease was
    /// declined too.
    fn wait(&self, view: &mut View<'_>, execution: &Execution, now: TimestampMs) -> Result<Unhandled, EngineError> {
        let last = execution.last_decline()?.filter(|last| last.lease_epoch.next() == execution.lease_epoch);
        let (since, count, is_reported) =
            last.map_or((now, 0, false), |last| (last.since, last.count, last.is_reported));

        let link = execution.parent()?;
        // An undo or a workflow must not fail here. The undo would be lost, and the workflow would undo steps that have
        // succeeded.
        let has_effects = execution.has_journal() || link.as_ref().is_some_and(|link| link.role == ChildRole::Undo);
        let may_fail = !(has_effects || self.handlers.is_declared || self.handlers.is_served);
        let patience_ms = self.call.patience_ms.unwrap_or(PATIENCE_MS);
        let is_skipped = self.is_skipped(view, execution)?;
        let parent = link.and_then(|link| view.find_execution(link.id));

        Ok(Unhandled {
            since,
            count: count.saturating_add(1),
            fails_at: if is_skipped { Some(now) } else { may_fail.then(|| since.plus(patience_ms)) },
            reason: self.reason(execution, parent.is_some_and(|parent| parent.lane_id == execution.lane_id)),
            is_reported,
            lease_epoch: execution.lease_epoch,
            replay_count: execution.replay_count,
        })
    }

    /// Returns true for a periodic reminder's message that no live worker can run. Such a message fails at once,
    /// because waiting would block its actor on every tick.
    fn is_skipped(&self, view: &mut View<'_>, execution: &Execution) -> Result<bool, EngineError> {
        let Some(message) = execution.message()? else { return Ok(false) };
        let is_skippable =
            !self.handlers.is_served && !execution.has_journal() && message.on_failure == OnFailure::Skip;
        Ok(is_skippable && mailbox::open(view, &message.address).is_periodic_reminder(execution.id))
    }

    fn backoff_ms(&self, count: u32) -> u64 {
        let longest = if self.handlers.is_served { SERVED_PAUSE_MS_MAX } else { PAUSE_MS_MAX };
        FIRST_PAUSE_MS.saturating_mul(2_u64.saturating_pow(count - 1)).min(longest)
    }

    /// Explains why the task cannot run, and what the user can do about it.
    fn reason(&self, execution: &Execution, has_parents_lane: bool) -> String {
        let kind = &execution.spec.kind;
        let lane = &execution.lane_id;
        if self.handlers.is_served {
            return format!(
                "no handler for {kind:?} on some workers of the lane `{lane}`; give all of them the same handlers, \
                 or give the task its own lane"
            );
        }
        if matches!(execution.message(), Ok(Some(message)) if message.is_actor) {
            return format!(
                "no handler for {kind:?} on any live worker of the lane `{lane}`; deploy that method, \
                 or drop its message with `actor resume --skip` and its reminder with `actor forget`"
            );
        }

        let origin = if has_parents_lane { ", which it inherited from its parent" } else { "" };
        let lanes: Vec<_> = self.handlers.elsewhere.iter().map(|lane| format!("`{lane}`")).collect();
        let other = if lanes.is_empty() { "that serves it".to_owned() } else { lanes.join(" or ") };
        format!(
            "no handler for {kind:?} in the lane `{lane}`{origin}; start a worker for it there, \
             or give the task the lane {other}"
        )
    }

    /// Builds the command that fails the attempt, as if the worker had reported the failure.
    fn failure(&self, failure_reason: String, class: FailureClass) -> FailExecution {
        FailExecution {
            execution_id: self.call.execution_id,
            fence: self.call.fence.into(),
            attempt_index: None,
            failure_reason,
            failure_category: "runtime_no_handler".to_owned(),
            failure_class: Some(class),
            retry_policy_json: None,
            source: Source::LeaseHolder,
        }
    }
}
