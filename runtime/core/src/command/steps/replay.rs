//! Prepares the replay of an execution that has a parent, a handler that may still be running (see `linger.rs`), or
//! other executions that wait for it to settle (see `succession.rs`).
//!
//! The execution may be a [posted](super::posted) child.
//!
//! If an undo has failed, the effect of its step remains. The parent then *keeps* that step: a replay of the parent
//! uses its stored result. So a replay of the undo has to tell the parent, and is refused if the parent has run again.

use super::writer::{self, JournalWriter};
use super::{linger, succession};
use crate::command::controls::replay_choice::Selection;
use crate::decision::Context;
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::{Execution, PostBody, Replay};
use crate::steps::{ChildRole, Parent, StepEntry};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Checks that an execution may be replayed without its parent, ends its lingering lease and releases its successors.
/// If it is an undo, links it to its parent again.
///
/// A child may run alone only if the replay names it by id. In a bulk replay, its parent may have handled the failure.
pub(in crate::command) fn before_replay(
    view: &mut View<'_>,
    context: &Context,
    execution: &Execution,
    selection: Selection,
) -> Result<(), EngineError> {
    // `is_awaited` is true while the parent may still need the outcome of this execution.
    let (local_parent, is_awaited) = match execution.parent()? {
        None => (None, false),
        // The parent may be in another partition. The service has checked it with `Execution::check_replay_of`.
        Some(link) if execution.is_posted() => (None, !link.is_reported),
        Some(link) => {
            let parent = JournalWriter::of_parent(view, &link)?;
            let is_settled = parent.as_ref().map_or(Ok(true), |parent| parent.execution.is_settled())?;
            (parent.map(|parent| (link, parent)), !is_settled)
        }
    };
    let runs_alone = selection == Selection::Named && !is_awaited;
    if runs_alone { execution.check_unwound() } else { execution.check_replay() }?;

    let mut next = execution.clone();
    linger::end(view, &mut next)?;
    view.put_execution(Arc::new(next.clone()));
    succession::release(view, &next)?;

    match local_parent {
        // Leave flow members out: `undo_again` can reject, and a flow's replay must not fail once it is planned.
        Some((link, parent)) if link.role == ChildRole::Undo && link.is_reported && execution.flow_id.is_none() => {
            undo_again(view, context, execution, &link, parent)
        }
        _ => Ok(()),
    }
}

/// Forwards the replay of a failed undo to its parent's partition, if the undo was posted. Returns true if it did.
///
/// A replayed parent reuses the step that the undo reverses, and only its partition can order the two replays.
pub(in crate::command) fn ask_replay(
    view: &mut View<'_>,
    undo: &Execution,
    replay: Replay,
    now: TimestampMs,
) -> Result<bool, EngineError> {
    let Some(link) = undo.parent()? else { return Ok(false) };
    let is_failed_undo = link.role == ChildRole::Undo && undo.is_lost() && link.is_reported;
    if !is_failed_undo || !undo.is_posted() || undo.flow_id.is_some() {
        return Ok(false);
    }

    view.post(link.id, now, PostBody::AskReplay { link, undo: undo.id, replay });
    Ok(true)
}

/// Adds a new spawn entry for a replayed undo, so that the parent forgets the step once the undo completes.
fn undo_again(
    view: &mut View<'_>,
    context: &Context,
    undo: &Execution,
    link: &Parent,
    mut parent: JournalWriter,
) -> Result<(), EngineError> {
    let spawn = writer::read(view, link.id, link.seq)?.entry.clone();
    if !parent.keeps_step_of(undo.id, undo.is_lost(), &spawn)? {
        return Ok(());
    }
    parent.link(view, spawn, (undo.id, ChildRole::Undo), context.now)?;
    parent.close(view)
}

impl JournalWriter {
    /// Returns true if the parent still keeps the step that `undo` reverses. Refuses if the parent now relies on it.
    pub(super) fn keeps_step_of(
        &self,
        undo: ExecutionId,
        is_lost: bool,
        spawn: &StepEntry,
    ) -> Result<bool, EngineError> {
        // If `kept` has overflowed, any undo that ended without success (`is_lost`) may belong to an unlisted step.
        let keeps = self.marks.kept.iter().any(|kept| kept.undo_id == undo) || (self.marks.keeps_more && is_lost);
        if keeps && !self.execution.is_lost() {
            let step = format!("the step {:?}", spawn.name.as_deref().unwrap_or_default());
            return Err(self.execution.relies_on(&step, undo));
        }
        Ok(keeps)
    }
}
