//! Lets a replayed parent reuse an earlier child or undo, which keeps its finished steps and idempotency keys.
//!
//! A `spawn` entry *adopts* the earlier child with the same name, kind and payload. A failed or cancelled child
//! resumes. For any other, the parent uses or awaits the result.
//!
//! A new child with new keys starts instead in these cases:
//!
//! - The parent had completed, or the child was spawned at or after the `--from` step.
//! - The payload has changed.
//! - The earlier child was deleted, or its data was [erased](crate::erasure) after it failed. If it was erased after it
//!   completed, the parent's step fails with the category `result_erased`.
//! - The child has stored no step, and an option that cannot be updated has changed (see `full_policy/adopt.rs`). A
//!   child with stored steps keeps the old values of such options.
//!
//! A parent cannot read a [posted](super::posted) child. The parent knows it only by the `PostedSpawn` that is stored
//! with the entry (see `posted.rs`). `Remains` says what is left of an earlier child.

use super::follow;
use super::writer::JournalWriter;
use crate::command::controls::replay_choice::{Selection, StepChoice};
use crate::command::finish::groups;
use crate::command::{CreateExecution, ReplayExecution, mailbox};
use crate::decision::{Context, Rejection};
use crate::envelope::{PayloadComparison, compare};
use crate::error::EngineError;
use crate::full_policy::Policy;
use crate::ids::ExecutionId;
use crate::record::{BlobKey, BlobKind, Execution, Extension, Tag};
use crate::state::PublicState;
use crate::steps::{ChildRole, EntryKind, Parent, PostedSpawn, Remains, StepEntry, StoredStep};
use crate::time::TimestampMs;
use crate::view::View;
use bincode::{Decode, Encode};
use std::sync::Arc;

/// Returns the reason why an ended child, local or posted, must be replaced instead of resumed.
const fn why_replace_ended(remains: Remains, failed_with_other_options: bool) -> Option<&'static str> {
    match remains {
        Remains::Nothing => Some("could not be started"),
        Remains::Erased => Some("was erased"),
        // A corrected lane, quota or time limit must take effect, unless that would repeat finished steps.
        Remains::Execution if failed_with_other_options => Some("had other options"),
        Remains::Execution | Remains::Steps => None,
    }
}

/// Returns the reason why a spawn cannot adopt the posted child of an earlier one.
fn why_replace(earlier: &PostedSpawn, wanted: &PostedSpawn, likeness: PayloadComparison) -> Option<&'static str> {
    match earlier.end {
        _ if earlier.is_superseded => Some("was undone or has a later spawn"),
        _ if likeness == PayloadComparison::Different => Some("had another kind, payload or mailbox"),
        Some((outcome, remains)) => {
            why_replace_ended(remains, outcome != PublicState::Completed && earlier.options != wanted.options)
        }
        None => None,
    }
}

/// The posted undos that have failed and were then erased. The step of a failed undo is called *kept*.
#[derive(Default, Encode, Decode)]
struct ErasedUndos(Vec<ExecutionId>);

impl Extension for ErasedUndos {
    const TAG: u16 = Tag::ErasedUndos as u16;
}

/// Tells the parent of a posted child that it can no longer resume that child, since it cannot read the child itself.
pub(in crate::command) fn report_erasure(
    view: &mut View<'_>,
    id: ExecutionId,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let child = view.execution(id)?;
    if child.is_posted()
        && Remains::of(&child)? == Remains::Erased
        && let Some(link) = child.parent()?
    {
        follow::post_end(view, &child, link, now)?;
    }
    Ok(())
}

impl JournalWriter {
    /// Returns a child or an undo of this execution, if it is still stored.
    pub(super) fn own(&self, view: &mut View<'_>, id: ExecutionId) -> Result<Option<Arc<Execution>>, EngineError> {
        let Ok(child) = view.execution(id) else { return Ok(None) };
        let is_own = |link: Parent| link.id == self.execution.id && link.is_heard_by(&self.execution, &self.journal);
        Ok(child.parent()?.is_some_and(is_own).then_some(child))
    }

    /// Stores what [`report_erasure`] has sent.
    pub(super) fn note_erasure(&mut self, view: &mut View<'_>, spawn: &StoredStep) -> Result<(), EngineError> {
        // When the parent retries a failed undo, it knows only that undo's id and not its spawn entry. So an erased
        // undo is also listed by id.
        let is_kept = |id: &ExecutionId| self.marks.kept.iter().any(|kept| kept.undo_id == *id);
        if let Some(undo) = spawn.entry.child_id.filter(is_kept) {
            let mut erased = self.execution.extension::<ErasedUndos>()?.unwrap_or_default();
            erased.0.retain(|id| *id != undo && is_kept(id));
            erased.0.push(undo);
            self.execution.set_extension(&erased)?;
        }
        self.retag(view, spawn, |tag| tag.end = tag.end.map(|(outcome, _)| (outcome, Remains::Erased)))
    }

    /// Returns true if a new undo must replace the failed undo of a kept step.
    pub(super) fn is_undo_erased(
        &self,
        view: &mut View<'_>,
        id: ExecutionId,
        is_posted: bool,
    ) -> Result<bool, EngineError> {
        if is_posted {
            return Ok(self.execution.extension::<ErasedUndos>()?.is_some_and(|erased| erased.0.contains(&id)));
        }
        self.own(view, id)?.map_or(Ok(false), |undo| Ok(Remains::of(&undo)? == Remains::Erased))
    }

    /// Resumes the child of the spawn entry numbered `of`, and returns its id. The inner error says why `wanted` must
    /// be created instead.
    ///
    /// A posted child may be in another partition. It is checked against the [`PostedSpawn`] stored with its spawn, and
    /// resumed when the post is delivered.
    pub(super) fn adopt(
        &mut self,
        view: &mut View<'_>,
        context: &Context,
        (name, of): (Option<&str>, u64),
        (wanted, posted): (&CreateExecution, Option<&PostedSpawn>),
    ) -> Result<Result<ExecutionId, String>, Rejection> {
        // Do not fail on a record that is not loaded yet, so that one load fetches the spawns of the whole write.
        let spawn = view.named::<StoredStep>(&StoredStep::key_of(self.execution.id, of));
        let is_same_spawn =
            |entry: &&StepEntry| (entry.kind, entry.name.as_deref(), entry.undoes) == (EntryKind::Spawn, name, None);
        let id = spawn.as_ref().map(|spawn| &spawn.entry).filter(is_same_spawn).and_then(|entry| entry.child_id);
        let Some((spawn, id)) = spawn.zip(id) else {
            return Ok(Err(format!("entry {of} is no earlier spawn of this name")));
        };

        let replace = |why: &str| Ok(Err(format!("its earlier child {id} {why}, so a new one runs under new keys")));
        match (spawn.posted()?, posted) {
            // Neither child is posted, so the checks below can read the earlier one directly.
            (None, None) => {}
            (Some(_), Some(_)) if of <= self.journal.restarted_at => return replace("is from before a restart"),
            (Some(earlier), Some(posted)) => {
                if let Some(why) = why_replace(&earlier, posted, earlier.likeness(wanted)?) {
                    return replace(why);
                }
                self.retag(view, &spawn, |tag| tag.is_superseded = true)?;
                return Ok(Ok(id));
            }
            // Only one of the two is posted.
            _ => return replace("had other options"),
        }

        // A local child must still belong to the earlier spawn, and must be the same work.
        let Some(child) = self.own(view, id)? else { return replace("was removed") };
        let Some(link) = child.parent()?.filter(|link| link.seq == of) else { return replace("has a later spawn") };
        let payload = view.blob(BlobKey { execution: id.uuid(), kind: BlobKind::Payload }).unwrap_or_default();
        // Payloads that cannot be compared pass, because a new child would repeat the effects of the earlier one.
        let has_other_payload =
            !child.is_erased() && compare(&payload, &wanted.input_payload) == PayloadComparison::Different;
        if child.spec.kind != wanted.execution_kind || has_other_payload {
            return replace("had another kind or payload");
        }

        // A child that ended without success runs again, unless it has to be replaced.
        if child.is_lost() && child.is_settled()? {
            let wanted = wanted.preview(context.now)?;
            if let Some(why) = why_replace_ended(Remains::of(&child)?, Policy::replaces_local(&child, &wanted)?) {
                return replace(why);
            }
            if child.flow_id.is_some() {
                return replace("has joined a flow");
            }
            let child = renewed(view, &child, &wanted)?;
            resume(view, context, &child, self.execution.id, self.execution.keeps_steps())?;
        }

        // The new spawn will add the child to `open_children`, so avoid counting it twice.
        self.journal.open_children -= u64::from(!link.is_reported && link.role == ChildRole::Attached);
        Ok(Ok(id))
    }
}

/// Returns a child with the options of the spawn that resumes it, as far as they can change.
pub(super) fn renewed(view: &mut View<'_>, child: &Execution, wanted: &Execution) -> Result<Execution, EngineError> {
    let mut next = child.clone();
    Policy::update_adopted(&mut next, wanted)?;
    groups::rejoin(view, &mut next, wanted)?;
    Ok(next)
}

/// Replays a settled child or undo, whatever its own limit of replays.
pub(super) fn resume(
    view: &mut View<'_>,
    context: &Context,
    child: &Execution,
    parent: ExecutionId,
    keeps_steps: bool,
) -> Result<(), Rejection> {
    let requested_by = Some(format!("its parent {parent}"));
    let replay = ReplayExecution { requested_by, ..ReplayExecution::new(child.id) };
    replay.reopen(view, context, child, Selection::Included)?;
    let choice = if keeps_steps { StepChoice::Keep } else { StepChoice::Unchosen };
    mailbox::after_adoption(view, context, child.id, choice)
}
