//! Handles *posted* children, which may be in another partition than their parent. The two communicate through posts.
//!
//! ```text
//! parent ── Spawn, Cancel, GrantReplay ──▶ child
//!        ◀── Ended, AskReplay, Detach ────
//! ```
//!
//! Posts keep their order, so a cancel never overtakes its spawn. Posts in opposite directions may cross, so each names
//! the `spawn` entry that started the child. The parent checks a post against that entry's tag ([`PostedSpawn`]), and
//! the child checks it against its link to the parent ([`Parent`]).
//!
//! A [`Tie`] is that link together with what the child inherits.
//!
//! A replayed parent may reuse, or *adopt*, an earlier child under a new entry that supersedes the old one (see
//! `adopt.rs`). It cannot read the child, so it compares the tag's `identity`, a digest of the child's kind, mailbox
//! and payload. A payload's `Form` says how its digest was made, which depends on its codec.

use super::writer::{self, JournalWriter};
use super::{adopt, follow, spawn};
use crate::command::controls::replay_choice::Selection;
use crate::command::create::seeds;
use crate::command::lost_work::losses;
use crate::command::{CreateExecution, CreateOutcome, ReplayExecution, mailbox, posts};
use crate::decision::{Context, Rejection};
use crate::envelope::{Fingerprint, Form, MARK, PayloadComparison};
use crate::error::EngineError;
use crate::full_policy::Policy;
use crate::ids::ExecutionId;
use crate::mailbox::{RepeatOf, digest};
use crate::record::{BlobKey, BlobKind, LossCause, PostBody, RecordKey, Replay, Seed};
use crate::state::PublicState;
use crate::steps::{ChildRole, EntryKind, NOT_STARTED, Parent, PostedSpawn, Remains, StepEntry, StoredStep, Tie};
use crate::time::TimestampMs;
use crate::view::View;
use serde_json::Value;
use std::sync::Arc;

/// The low 64 bits of a spawn's identity, which hold a digest of the payload.
const PAYLOAD_MASK: u128 = u64::MAX as u128;

/// Returns the high 64 bits of an identity: a digest of the child's kind, mailbox and payload form.
fn target_bits(wanted: &CreateExecution, form: Form) -> Result<u128, EngineError> {
    let (name, key) = wanted.mailbox()?.map_or_default(|mailbox| (mailbox.name, mailbox.key));
    let form = (form != Form::Empty).then_some(form as u8);
    Ok(digest(&[wanted.execution_kind.as_bytes(), name.as_bytes(), key.as_bytes(), form.as_slice()]).as_u128()
        & !PAYLOAD_MASK)
}

fn payload_bits(data: &[u8]) -> u128 {
    digest(&[data]).as_u128() & PAYLOAD_MASK
}

/// Returns the payload bits as store format 5 computes them for a payload without keyed digests.
fn payload_bits_in_format_5(payload: &[u8]) -> u128 {
    let json = serde_json::from_slice::<Value>(payload).map(|value| value.to_string());
    payload_bits(json.as_ref().map_or(payload, String::as_bytes))
}

impl PostedSpawn {
    /// Compares the kind, the mailbox and the payload of a request with those of this spawn.
    pub(super) fn likeness(&self, wanted: &CreateExecution) -> Result<PayloadComparison, EngineError> {
        let payload = &wanted.input_payload;
        let own = self.identity & PAYLOAD_MASK;
        // The earlier payload's form is stored only inside the digest, so try each one.
        for form in [Form::Plain, Form::Keyed, Form::Opaque, Form::Empty] {
            if target_bits(wanted, form)? != self.identity & !PAYLOAD_MASK {
                continue;
            }
            if payload_bits_in_format_5(payload) == own {
                return Ok(PayloadComparison::Same);
            }
            // A spawn from format 5 has the form `Opaque` even for a plain payload. `MARK` starts every codec's
            // envelope.
            let form = if form == Form::Opaque && !payload.starts_with(MARK) { Form::Plain } else { form };
            return Ok(Fingerprint::of(payload).likeness(form, &|digest| payload_bits(digest.as_bytes()) == own));
        }
        Ok(PayloadComparison::Different)
    }

    /// Builds the status that is stored with a new spawn entry. Its digests let a replay recognise the same child.
    pub(super) fn of(wanted: &CreateExecution, role: ChildRole, now: TimestampMs) -> Result<Self, EngineError> {
        let Fingerprint { form, digests } = Fingerprint::of(&wanted.input_payload);
        let identity = target_bits(wanted, form)? | payload_bits(digests[0].as_bytes());

        let child = wanted.preview(now)?;
        let options = Policy::of(&child)?.fixed_digest(&child.lane_id);
        Ok(Self { role, identity, options, end: None, is_superseded: false })
    }
}

impl JournalWriter {
    /// Appends a spawn, and posts its child.
    pub(super) fn post_child(
        &mut self,
        view: &mut View<'_>,
        entry: StepEntry,
        (wanted, tag): (&CreateExecution, PostedSpawn),
        seed: Option<Seed>,
        now: TimestampMs,
    ) -> Result<(), EngineError> {
        let create = posts::encode(wanted, seed)?;
        let id = wanted.execution_id;
        let tie = self.tie_posted(view, entry, (id, tag), now)?;
        view.post(id, now, PostBody::Spawn { create, tie, keeps_steps: self.execution.keeps_steps() });
        Ok(())
    }

    /// Appends a spawn entry with its [`PostedSpawn`], and returns the parent link to send to the child.
    fn tie_posted(
        &mut self,
        view: &mut View<'_>,
        entry: StepEntry,
        (id, tag): (ExecutionId, PostedSpawn),
        now: TimestampMs,
    ) -> Result<Tie, EngineError> {
        let tie = self.tie(view, entry, (id, tag.role), now)?;
        let spawn = writer::read(view, self.execution.id, tie.link.seq)?;
        view.put_named(spawn.with_posted(&tag)?);
        Ok(Tie { is_posted: true, ..tie })
    }

    /// Changes the [`PostedSpawn`] of a spawn entry, if it has one, and updates the count of open children.
    pub(super) fn retag(
        &mut self,
        view: &mut View<'_>,
        spawn: &StoredStep,
        change: impl FnOnce(&mut PostedSpawn),
    ) -> Result<(), EngineError> {
        let Some(mut tag) = spawn.posted()? else { return Ok(()) };
        let was_awaited = tag.is_awaited();
        change(&mut tag);
        if was_awaited && !tag.is_awaited() {
            self.close_child();
        }
        view.put_named(spawn.with_posted(&tag)?);
        Ok(())
    }
}

/// Returns the parent, the spawn and its tag, unless the parent is gone or has restarted.
fn spawn_of(
    view: &mut View<'_>,
    link: &Parent,
) -> Result<Option<(JournalWriter, Arc<StoredStep>, PostedSpawn)>, EngineError> {
    let Some(parent) = JournalWriter::of_parent(view, link)? else { return Ok(None) };
    let spawn = writer::read(view, link.id, link.seq)?;
    Ok(spawn.posted()?.map(|tag| (parent, spawn, tag)))
}

/// Handles a `Spawn` post: creates or adopts the child. If retention has removed the child, it starts from the
/// beginning and its steps get new keys.
pub(in crate::command) fn land(
    view: &mut View<'_>,
    context: &Context,
    wanted: &CreateExecution,
    seed: Option<Seed>,
    tie: &Tie,
    keeps_steps: bool,
) -> Result<(), Rejection> {
    let id = wanted.execution_id;
    let is_own = |link: Parent| (link.id, link.created_at) == (tie.link.id, tie.link.created_at);
    match view.execution(id) {
        // An earlier child of this parent is adopted. It runs again if it has ended without success.
        Ok(child) if child.flow_id.is_none() && child.parent()?.is_some_and(is_own) => {
            if child.is_lost() && child.is_settled()? {
                let child = adopt::renewed(view, &child, &wanted.preview(context.now)?)?;
                adopt::resume(view, context, &child, tie.link.id, keeps_steps)?;
            }
        }
        _ if wanted.idempotency_key.is_some() => create_keyed(view, context, wanted, seed)?,
        _ => spawn::create_new(view, context, wanted, seed)?,
    }
    Ok(tie.apply(view, id)?)
}

/// Creates a message with an idempotency key. A duplicate also gets an execution, so that its parent sees an outcome.
fn create_keyed(
    view: &mut View<'_>,
    context: &Context,
    wanted: &CreateExecution,
    seed: Option<Seed>,
) -> Result<(), Rejection> {
    let CreateOutcome::Duplicate { execution_id: first } = wanted.create_seeded(view, context, seed)? else {
        return Ok(());
    };

    // The duplicate joins the mailbox, and gets the first message's outcome without running (see `mailbox/unrun.rs`).
    let repeat = CreateExecution { idempotency_key: None, ..wanted.clone() };
    let mut repeat = repeat.preview(context.now)?;
    repeat.set_extension(&RepeatOf(first))?;
    let payload = BlobKey { execution: repeat.id.uuid(), kind: BlobKind::Payload };
    if view.get(&RecordKey::Execution(repeat.id.uuid())).is_some() {
        return Err(EngineError::invalid_input(format!("the id {} is taken", repeat.id)).into());
    }

    view.put_blob(payload, Some(wanted.input_payload.clone()));
    mailbox::join(view, repeat, context.now)?;
    Ok(seeds::assign(view, wanted.execution_id, seed)?)
}

/// Posts a failed end for a child that could not be started.
pub(in crate::command) fn report_refusal(
    view: &mut View<'_>,
    id: ExecutionId,
    link: Parent,
    error: &EngineError,
    now: TimestampMs,
) {
    let entry = Box::new(StepEntry {
        of: Some(link.seq),
        child_id: Some(id),
        outcome: Some(PublicState::Failed),
        reason: Some(format!("{NOT_STARTED}{error}")),
        category: Some(error.code().to_owned()),
        ..StepEntry::new(EntryKind::Ended)
    });
    view.post(link.id, now, PostBody::Ended { link, entry, remains: Remains::Nothing });
}

/// Handles an `Ended` post: appends the child's outcome, unless a later spawn has adopted the child. That spawn gets
/// its own post.
pub(in crate::command) fn hear(
    view: &mut View<'_>,
    link: &Parent,
    entry: &StepEntry,
    remains: Remains,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let found = spawn_of(view, link)?.filter(|(_, spawn, _)| spawn.entry.child_id == entry.child_id);
    let Some((mut parent, spawn, tag)) = found else { return Ok(()) };
    // The spawn expects no outcome any more, so the post matters only if it reports an erasure.
    if !tag.is_open() {
        if remains != Remains::Erased {
            return Ok(());
        }
        parent.note_erasure(view, &spawn)?;
        return parent.close(view);
    }

    parent.retag(view, &spawn, |tag| tag.end = entry.outcome.map(|outcome| (outcome, remains)))?;
    follow::append_end(view, &mut parent, entry, tag.role, now)?;
    // The child could not be started, so report it to operators as lost work.
    if remains == Remains::Nothing {
        let name = spawn.entry.name.as_deref().unwrap_or_default();
        let reason = format!("{name:?}: {}", entry.reason.as_deref().unwrap_or_default());
        losses::note(view, LossCause::Step, &parent.execution, &reason, now)?;
    }
    parent.close(view)
}

/// Handles a `Detach` post: the parent stops waiting for an undo that is part of a deadlock (see `probe.rs`).
pub(in crate::command) fn detach(view: &mut View<'_>, link: &Parent) -> Result<(), EngineError> {
    let Some((mut parent, spawn, _)) = spawn_of(view, link)? else { return Ok(()) };
    parent.retag(view, &spawn, |tag| tag.role = ChildRole::Detached)?;
    parent.close(view)
}

/// Handles an `AskReplay` post (see [`super::ask_replay`]), by which a failed undo asks its parent for a replay.
///
/// If the parent still keeps the step that the undo failed to reverse, the undo gets a new spawn entry. The step then
/// counts as reversed once the undo completes.
pub(in crate::command) fn grant_replay(
    view: &mut View<'_>,
    link: &Parent,
    undo: ExecutionId,
    replay: &Replay,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let mut tie = None;
    if let Some((mut parent, spawn, tag)) = spawn_of(view, link)?
        && tag.role == ChildRole::Undo
        && parent.keeps_step_of(undo, !tag.is_superseded, &spawn.entry)?
    {
        parent.retag(view, &spawn, |tag| tag.is_superseded = true)?;
        tie = Some(parent.tie_posted(
            view,
            spawn.entry.clone(),
            (undo, PostedSpawn { end: None, is_superseded: false, ..tag }),
            now,
        )?);
        parent.close(view)?;
    }

    view.post(undo, now, PostBody::GrantReplay { link: *link, tie, replay: replay.clone() });
    Ok(())
}

/// Handles a `GrantReplay` post: replays an undo, unless another spawn has done so since the request.
///
/// `asked` is the undo's link to its parent at the time of the request, and `tie` is its new link, if it got one.
pub(in crate::command) fn replay(
    view: &mut View<'_>,
    context: &Context,
    execution_id: ExecutionId,
    (asked, tie): (&Parent, Option<&Tie>),
    replay: &Replay,
) -> Result<(), Rejection> {
    let undo = view.execution(execution_id)?;
    let is_wanted = tie.is_some() || undo.parent()?.as_ref() == Some(asked);
    if is_wanted && undo.is_lost() && undo.is_settled()? && undo.flow_id.is_none() {
        let Replay { requested_by, reason, from, .. } = replay.clone();
        ReplayExecution { requested_by, reason, ..ReplayExecution::new(execution_id) }.reopen(
            view,
            context,
            &undo,
            Selection::Named,
        )?;
        from.map_or(Ok(()), |from| writer::forget_from(view, execution_id, from, context.now))?;
        mailbox::after_replay(view, execution_id, replay.choice())?;
    }
    Ok(tie.map_or(Ok(()), |tie| tie.apply(view, execution_id))?)
}
