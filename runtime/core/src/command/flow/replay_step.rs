//! Replays one member as a step of `replay_flow`.

use super::parking;
use super::view::{FlowView, Halt};
use crate::command::replay_execution::ReplayAmongMany;
use crate::command::{Decide, ReplayExecution, steps};
use crate::decision::Context;
use crate::ids::FlowId;
use crate::record::flow::{Member, ReplayStep, Replays, Work};
use crate::state::AttemptState;

/// Carries out one step and returns any follow-up work. Skips a member that has changed since the replay was planned.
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
        if step.replay_count != Some(before.replay_count) {
            return Ok(None);
        }
        let requested_by = replays.requested_by.clone();
        let reason = replays.reason.clone();
        ReplayAmongMany(ReplayExecution { execution_id, requested_by, reason }).decide(&mut view.view, context)?;
    } else if !before.vector().is_runnable() && !view.member(flow_id, execution_id)?.inbound.is_waiting() {
        return Ok(None);
    }

    if step.resets_join {
        let member = view.member(flow_id, execution_id)?;
        reset_join(view, context, &member)?;
    }
    Ok(step.rechecks.then_some(Work::Recheck { downstream: execution_id, next: 0 }))
}

/// Makes a member wait for all its dependencies again. Its steps rerun too, as they may have used the old results.
pub(super) fn reset_join(view: &mut FlowView<'_>, context: &Context, member: &Member) -> Result<(), Halt> {
    let mut member = member.clone();
    member.inbound.reset();
    member.last_dependency_update_at = context.now;

    let execution = view.execution(member.execution_id)?;
    if execution.vector().is_runnable() {
        let detail = "waits for its dependencies after a replay".to_owned();
        member.beneath = parking::block(view, &execution, detail, context)?.or(member.beneath);
    }
    if execution.vector().attempt_state() == AttemptState::PendingReplayAttempt {
        steps::forget_from(&mut view.view, execution.id, 1, context.now)?;
    }
    view.put(member);
    Ok(())
}
