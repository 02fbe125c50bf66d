//! Does a journal's background work: deletes obsolete entries, cancels children and starts undos.
//!
//! A timer runs [`AdvanceJournal`] repeatedly. Each run of the command is a *turn*. It handles only a few entries,
//! which keeps its commit small.
//!
//! When an execution ends without success, it shows its final state at once, and then *unwinds*:
//!
//! 1. It cancels its children, and waits until they have unwound. It also waits until its worker has stopped the
//!    running steps, or its lease has expired. A worker can take a third of the lease to learn of a cancellation.
//! 2. It searches the journal from the newest entry to the oldest, and runs the undo of each step that is not
//!    *forgotten*. A step is forgotten if a later entry lists it in `names` or covers it with `from`.
//! 3. It retries up to 1,024 undos that failed in an earlier unwinding, whose steps are called *kept*. Any others must
//!    be replayed by hand.
//!
//! `journal.spawns` and `journal.undos` are the ranges of entries that are still to be searched for children and undos.
//! A restart of the workflow raises the journal's `floor`, and the entries below it are obsolete.

use super::writer::{self, JournalWriter};
use super::{AdvanceJournal, adopt};
use crate::command::flow::{FlowView, Halt, On, member_rule};
use crate::command::mailbox::give_way;
use crate::command::{CancelExecution, CommandSource, FenceTriple, PartitionRule, Subject};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::partition::fnv1a64;
use crate::record::{Kinded, Named, PostBody, RecordKey};
use crate::steps::{ChildRole, EntryKind, Parent, Span, StepEntry, StoredStep, Unwinding};
use crate::view::{Need, View};
use sha1::{Digest, Sha1};
use std::sync::Arc;
use uuid::Uuid;

/// The most entries that one turn reads.
const TURN_ENTRIES: usize = 64;

/// The most forgotten step names that the search for undos tracks. Beyond that, a forgotten step's undo still runs.
const FORGOTTEN_MAX: usize = 1024;

/// Stops the turn until all of these are in memory.
fn require_loaded(view: &mut View<'_>, needs: impl IntoIterator<Item = Need>) -> Result<(), Halt> {
    view.expect(needs);
    if view.is_missing_something() { Err(Halt::Missing) } else { Ok(()) }
}

/// Reads the entries with these sequence numbers, up to [`TURN_ENTRIES`] of them.
fn page(view: &mut View<'_>, id: ExecutionId, seqs: impl Iterator<Item = u64>) -> Result<Vec<Arc<StoredStep>>, Halt> {
    let seqs: Vec<_> = seqs.take(TURN_ENTRIES).collect();
    require_loaded(view, seqs.iter().map(|seq| Need::Record(StoredStep::key_of(id, *seq))))?;
    seqs.into_iter().map(|seq| Ok(writer::read(view, id, seq)?)).collect()
}

/// Deletes the next entries below the journal's floor.
fn trim(view: &mut View<'_>, on: &On<'_>, writer: &mut JournalWriter) -> Result<(), Halt> {
    let journal = &mut writer.journal;
    for stored in page(view, writer.execution.id, journal.trimmed + 1..journal.floor)? {
        // A large entry continues in further records, which are deleted by key without loading them.
        stored.hollow_parts().for_each(|part| view.delete_unread(Arc::new(part).into_record()));
        view.set(stored.key(), None);
        journal.trimmed = stored.seq();
        if view.staged_set().rows() >= on.limits.rows {
            break;
        }
    }
    Ok(())
}

/// Cancels a child if it is open and attached to this spawn. Returns true if that has ended a member of a flow.
pub(in crate::command) fn cancel_child(
    view: &mut FlowView<'_>,
    on: &On<'_>,
    execution_id: ExecutionId,
    (parent, seq): (ExecutionId, u64),
    reason: &str,
) -> Result<bool, Halt> {
    let child = view.view.find_execution(execution_id);
    let Some(child) = child.filter(|child| !child.vector().is_terminal()) else { return Ok(false) };
    let is_own = |link: &Parent| (link.id, link.seq, link.role) == (parent, seq, ChildRole::Attached);
    let Some(link) = child.parent()?.filter(is_own) else { return Ok(false) };

    let mut marked = (*child).clone();
    marked.set_extension(&Parent { by_parent: true, ..link })?;
    view.view.put_execution(Arc::new(marked));

    let reason = reason.to_owned();
    let source = CommandSource::Custom("parent".to_owned());
    member_rule::decide(
        &CancelExecution { execution_id, reason, source, fence: FenceTriple::NONE, if_replays: None },
        view,
        on,
    )?;
    Ok(child.flow_id.is_some())
}

/// Cancels the children of the next page of `spawns`, and records how far it got.
fn cancel_children(view: &mut FlowView<'_>, on: &On<'_>, writer: &mut JournalWriter, spawns: Span) -> Result<(), Halt> {
    let parent = writer.execution.id;
    let page = page(&mut view.view, parent, spawns.first..=spawns.last)?;
    let spawned = |stored: &Arc<StoredStep>| stored.entry.child_id.filter(|_| stored.kind() == EntryKind::Spawn);
    let local = page.iter().filter_map(spawned).filter(|child| child.home() == parent.home());
    require_loaded(&mut view.view, local.map(Need::execution))?;

    let reason = format!("its parent {parent} ended as {}", writer.execution.vector().public_state());
    for stored in &page {
        let seq = stored.seq();
        writer.journal.spawns = Span::of(seq + 1, spawns.last);
        let Some(child) = spawned(stored) else { continue };
        // A posted child may be in another partition, so its status is stored with its spawn entry.
        let posted = stored.posted()?;
        if posted.is_some_and(|status| status.is_awaited()) {
            view.view.post(child, on.context.now, PostBody::Cancel { parent, seq, reason: reason.clone() });
        }
        // Each cancel starts a cascade for all flow members that this decision has finished so far. So stop after one
        // member, or the next cancel would repeat its cascade.
        let ends_member = posted.is_none() && cancel_child(view, on, child, (parent, seq), &reason)?;
        if ends_member || view.view.staged_set().rows() >= on.limits.rows {
            break;
        }
    }
    Ok(())
}

impl Unwinding {
    /// Advances the backward search by one entry, and returns true if that entry is forgotten.
    ///
    /// `self.from` and `self.names` collect what the newer entries have forgotten: all entries from a sequence number
    /// on, and single steps by name. For example, in `result a, forget [a], result a`, only the first is forgotten.
    fn visit_entry(&mut self, entry: &StepEntry) -> bool {
        let hash = |name: &String| fnv1a64(name.as_bytes());
        let is_in_range = self.from.is_some_and(|from| entry.seq >= from);
        self.from = self.from.into_iter().chain(entry.from).min();

        // A listed name applies to one step, so remove it at the first match. A still older step of that name is
        // followed by another `forget`, which lists it again. An undo's spawn and a `GaveUp` (the handler stopped
        // waiting for the step) only refer to the step by its name, so they do not match.
        let names_before = self.names.len();
        let name = entry.name.as_ref().map(hash);
        if entry.undoes.is_none() && entry.kind != EntryKind::GaveUp {
            self.names.retain(|forgotten| Some(*forgotten) != name);
        }
        let is_forgotten = is_in_range || self.names.len() < names_before;

        // A result's `names` are the steps that it reversed. Ignore them if that result is itself forgotten.
        if entry.kind == EntryKind::Forget || !is_forgotten {
            let room = FORGOTTEN_MAX.saturating_sub(self.names.len());
            self.names.extend(entry.names.iter().flatten().take(room).map(hash));
        }
        is_forgotten
    }
}

/// Derives an unused id for an undo. It is deterministic, because a timer has no source of random ids.
fn undo_id(view: &mut View<'_>, writer: &JournalWriter, seq: u64) -> Uuid {
    let parent = writer.execution.id.uuid();
    let created_at = writer.execution.spec.created_at.0;
    let mut seed = [parent.as_bytes(), &created_at.to_be_bytes()[..], &seq.to_be_bytes()].concat();
    loop {
        seed = Sha1::digest(&seed).to_vec();
        let uuid = uuid::Builder::from_sha1_bytes(std::array::from_fn(|at| seed[at])).into_uuid();
        if view.get(&RecordKey::Execution(uuid)).is_none() {
            return uuid;
        }
    }
}

/// Starts the undo of a step. `earlier` has failed in an earlier unwinding, and runs again if it is still stored.
fn start_undo(
    view: &mut View<'_>,
    on: &On<'_>,
    writer: &mut JournalWriter,
    result: &StepEntry,
    earlier: Option<ExecutionId>,
) -> Result<(), Halt> {
    // The undo was validated when it was stored, so report a failure as corruption. An ordinary rejection would delete
    // the timer, and the unwinding would never finish.
    let fault = |why: &str| EngineError::corruption("step", "undo", why);
    let undo = result.undo.as_deref().ok_or_else(|| fault("missing on a kept step"))?;
    let entry = StepEntry { name: result.name.clone(), undoes: Some(result.seq), ..StepEntry::new(EntryKind::Spawn) };
    let is_posted = undo.routing().is_ok_and(|routing| routing.is_posted());

    let earlier = match earlier {
        Some(id) if writer.is_undo_erased(view, id, is_posted)? => None,
        other => other,
    };

    // Resume the earlier undo if it is a stored local child that has not joined a flow. Otherwise spawn one.
    let local = if let (Some(id), false) = (earlier, is_posted) { writer.own(view, id)? } else { None };
    let started = if let Some(local) = local.filter(|local| local.flow_id.is_none()) {
        let id = writer.execution.id;
        let keeps_steps = writer.execution.keeps_steps();
        let resumed =
            if local.is_settled()? { adopt::resume(view, on.context, &local, id, keeps_steps) } else { Ok(()) };
        resumed.and_then(|()| Ok(writer.link(view, entry, (local.id, ChildRole::Undo), on.context.now)?))
    } else {
        // An earlier posted undo keeps its id, so that the receiving partition finds and resumes it.
        let uuid = earlier.filter(|_| is_posted).map_or_else(|| undo_id(view, writer, result.seq), |id| id.uuid());
        writer.spawn(view, on.context, entry, (undo, uuid))
    };
    Ok(started.map_err(|refused| fault(&refused.error.to_string()))?)
}

/// Starts the next undo, newest step first. Kept steps, whose undo failed earlier, are the oldest and come last.
fn next_undo(view: &mut View<'_>, on: &On<'_>, writer: &mut JournalWriter) -> Result<(), Halt> {
    let Some(undos) = writer.journal.undos else {
        let Some(kept) = writer.marks.next_due() else { return Ok(()) };
        let stored = writer::read(view, writer.execution.id, kept.seq)?;
        return start_undo(view, on, writer, &stored.entry, Some(kept.undo_id));
    };

    for stored in page(view, writer.execution.id, (undos.first..=undos.last).rev())? {
        let entry = &stored.entry;
        let journal = &mut writer.journal;
        journal.undos = Span::of(undos.first, entry.seq - 1);
        let is_forgotten = journal.unwinding.as_mut().is_some_and(|unwinding| unwinding.visit_entry(entry));
        // If the step is a posted child, there is something to reverse only if that child completed.
        if entry.undo.is_some() && !is_forgotten && stored.posted()?.is_none_or(|status| status.has_effect()) {
            // A replay must not adopt the child whose effect is undone.
            writer.retag(view, &stored, |status| status.is_superseded = true)?;
            return start_undo(view, on, writer, entry, None);
        }
    }
    Ok(())
}

impl PartitionRule for AdvanceJournal {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let execution = view.view.execution(self.execution_id)?;
        let mut writer = JournalWriter::open(execution)?;
        // The timer has fired. If work remains after this turn, `follow` sets it again.
        if !std::mem::take(&mut writer.journal.has_timer) {
            return Ok(());
        }

        // A turn does one kind of work: children come first, then undos, and then obsolete entries.
        let has_undos = writer.journal.undos.is_some() || writer.marks.next_due().is_some();
        match writer.journal.spawns {
            Some(spawns) if writer.journal.is_unwinding() => cancel_children(view, on, &mut writer, spawns)?,
            // An actor's deadlocked message has run all its undos, and can now let the blocked messages go first (see
            // `mailbox/yields.rs`).
            _ if writer.execution.may_undo(&writer.journal) && writer.execution.must_yield() && !has_undos => {
                writer.journal.unwinding = None;
                writer.close(&mut view.view)?;
                return Ok(give_way(&mut view.view, on.context, self.execution_id)?);
            }
            _ if writer.execution.may_undo(&writer.journal) => next_undo(&mut view.view, on, &mut writer)?,
            _ => trim(&mut view.view, on, &mut writer)?,
        }
        Ok(writer.close(&mut view.view)?)
    }
}
