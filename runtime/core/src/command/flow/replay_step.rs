//! Carries out one item of the plan that `replay_flow` has made. A [`ReplayStep`] is such an item, not a workflow step.
//!
//! An item replays a finished member, makes a member wait for its dependencies again, or both. A large plan takes
//! several commits, so a member may have changed by the time its item runs.

use super::parking;
use super::view::{FlowView, Halt};
use crate::command::controls::replay_execution::ReplayAmongMany;
use crate::command::{ExecutionRule, ReplayExecution, steps};
use crate::decision::Context;
use crate::ids::FlowId;
use crate::record::flow::{Member, ReplayStep, Replays, Work};
use crate::state::AttemptState;

/// Applies one item to its member. Returns follow-up work if the member's dependencies must be checked again.
pub(super) fn step(
    view: &mut FlowView<'_>,
    context: &Context,
    flow_id: FlowId,
    replays: &Replays,
    step: ReplayStep,
) -> Result<Option<Work>, Halt> {
    let execution_id = step.execution_id;
    let before = view.execution(execution_id)?;
    if before.vector().is_terminal() {
        // Skip a member that has finished, or was replayed by somebody else, since the plan was made.
        if step.replay_count != Some(before.replay_count) {
            return Ok(None);
        }
        let requested_by = replays.requested_by.clone();
        let reason = replays.reason.clone();
        // Unlike a replay by id, this keeps the member's start date.
        ReplayAmongMany(ReplayExecution { requested_by, reason, ..ReplayExecution::new(execution_id) })
            .decide(&mut view.view, context)?;
    } else if !before.vector().is_runnable() && !view.member(flow_id, execution_id)?.inbound.is_waiting() {
        // The member is running or suspended, and its dependencies are resolved, so leave it alone. With unresolved
        // dependencies it could still wait for them later, and would need the reset below.
        return Ok(None);
    }

    // A member's *join* tracks which of its dependencies are met.
    if step.resets_join {
        let member = view.member(flow_id, execution_id)?;
        reset_join(view, context, &member)?;
    }

    // A finished upstream that is not replayed will not report again, so reread the dependencies from the first on.
    Ok(step.rechecks.then_some(Work::Recheck { downstream: execution_id, next: 0 }))
}

/// Makes a member wait for all its dependencies again.
pub(super) fn reset_join(view: &mut FlowView<'_>, context: &Context, member: &Member) -> Result<(), Halt> {
    let mut member = member.clone();
    member.inbound.reset();
    member.last_dependency_update_at = context.now;

    let execution = view.execution(member.execution_id)?;
    if execution.vector().is_runnable() {
        let detail = "waits for its dependencies after a replay".to_owned();
        // Blocking the member replaces its hold or delay, so save that in `beneath`. If it has neither, keep the one
        // that was saved earlier.
        member.beneath = parking::block(view, &execution, detail, context)?.or(member.beneath);
    }
    if execution.vector().attempt_state() == AttemptState::PendingReplayAttempt {
        // Rerun all its workflow steps, from journal entry 1 on, because they may have used the old upstream results.
        steps::forget_from(&mut view.view, execution.id, 1, context.now)?;
    }
    view.put(member);
    Ok(())
}
