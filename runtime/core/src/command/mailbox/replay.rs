//! Checks the replay of a message, so that it neither changes an actor twice nor silently reuses step results that were
//! computed from an older state.
//!
//! `check_replay` refuses these replays:
//!
//! - That of an actor's completed message.
//! - That of a message sent with `steps.ask`, unless it has paused its mailbox. Replay the caller instead.
//! - That of a message which its method has rejected with an error, unless the replay names it by id. A rejection is
//!   the method's answer, so it is not reported to operators as a finding, and a bulk replay skips it.
//!
//! A failed message's `version` is that of the actor's state which its steps saw. If the state has changed since, the
//! replay needs a `StepChoice`, which says whether to keep the finished steps or to run them again.

use super::{fail_unrun, is_poison, open};
use crate::command::controls::replay_choice::{Selection, StepChoice};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::mailbox::{KeepsSteps, Message, OnFailure, STATE_CHANGED};
use crate::record::Execution;
use crate::steps::ChildRole;
use crate::view::View;
use std::sync::Arc;

/// Refuses a replay whose effect the sender of a message does not expect.
pub(in crate::command) fn check_replay(
    view: &mut View<'_>,
    ended: &Execution,
    selection: Selection,
) -> Result<(), EngineError> {
    let Some(Message { address, is_actor, on_failure, .. }) = ended.message()? else { return Ok(()) };
    super::open(view, &address).check_durable("durable messages")?;

    // A deadlock error normally counts as a rejection. But `Pause` is the default of messages whose sender does not
    // wait, so no caller has received this error, and a bulk replay includes the message.
    let is_dropped = ended.is_stopped_by_cycle() && on_failure == OnFailure::Pause;
    // `is_lost` means that it has ended without success.
    let detail = if is_actor && !ended.is_lost() {
        format!("has completed, and a replay would change {address} a second time; send a new message instead")
    } else if ended.is_rejected() && !is_dropped && selection == Selection::Included {
        format!(
            "was rejected by {address}, which does not count as a failure; to run it again anyway, replay it by its id"
        )
    } else if let Some(link) = ended.parent()?.filter(|link| is_actor && link.role == ChildRole::Attached)
        && !is_poison(view, ended)?
    {
        format!(
            "was sent with `ask`, and nothing could undo it if it were replayed alone; replay its parent {} instead",
            link.id
        )
    } else {
        return Ok(());
    };
    Err(EngineError::invalid_input(format!("{} {detail}", ended.id)))
}

/// Records whether the replay keeps finished steps. Returns an error text if the state changed and no choice was made.
fn apply_step_choice(view: &mut View<'_>, id: ExecutionId, choice: StepChoice) -> Result<Option<String>, EngineError> {
    let mut next = Arc::unwrap_or_clone(view.execution(id)?);
    if let Some(message) = next.message()?
        && let Some(version) = message.version
    {
        let mailbox = open(view, &message.address);
        // A message ahead of it may still change the state.
        let has_changed = mailbox.version(view) != version || mailbox.front() != Some(id);
        if has_changed && choice == StepChoice::Unchosen && next.journal()?.is_some_and(|journal| journal.has_steps) {
            return Ok(Some(format!(
                "the steps of {id} rest on an earlier state of {}; replay with --keep-steps, or with --from to repeat them",
                message.address
            )));
        }
        next.set_extension(&Message { version: None, ..message })?;
    }

    if choice == StepChoice::Keep {
        next.set_extension(&KeepsSteps)?;
    } else {
        next.remove_extension::<KeepsSteps>();
    }
    view.put_execution(Arc::new(next));
    Ok(None)
}

/// Refuses an operator's replay that must say whether to keep finished steps, but does not.
pub(in crate::command) fn after_replay(
    view: &mut View<'_>,
    id: ExecutionId,
    choice: StepChoice,
) -> Result<(), EngineError> {
    apply_step_choice(view, id, choice)?.map_or(Ok(()), |objection| Err(EngineError::invalid_input(objection)))
}

/// Fails a child replayed with its parent, if that replay had to say whether to keep finished steps but did not.
pub(in crate::command) fn after_adoption(
    view: &mut View<'_>,
    context: &Context,
    id: ExecutionId,
    choice: StepChoice,
) -> Result<(), Rejection> {
    apply_step_choice(view, id, choice)?
        .map_or(Ok(()), |objection| fail_unrun(view, context, id, STATE_CHANGED, objection))
}
