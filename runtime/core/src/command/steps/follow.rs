//! Updates journals and parents after a command has changed executions.
//!
//! It looks at the staged states and not at the command, so individual commands do not have to wake a waiting
//! execution, cancel the children and start the undos of one that did not succeed, or report a child's end.
//!
//! That cancelling and undoing is called *unwinding*. This file only sets its timer, and `advance.rs` does the work.
//!
//! `succession.rs` handles successors, which wait for another execution to settle. `posted.rs` handles children in
//! other partitions, and `linger.rs` leases whose handler may still run after the attempt has ended.

use super::writer::{self, JournalWriter};
use super::{AdvanceJournal, NOTICE_REASON_BYTES, linger, succession};
use crate::command::create::occurrences;
use crate::command::finish::groups;
use crate::command::fitted;
use crate::command::mailbox::yields;
use crate::command::timers::promote_delayed;
use crate::decision::Context;
use crate::envelope::readable;
use crate::error::{EngineError, RefusalCause};
use crate::ids::ExecutionId;
use crate::log::Notice;
use crate::mailbox::DEADLOCK;
use crate::record::{AT_ONCE, BlobKey, BlobKind, Execution, PostBody, Record, ResultRef, StoredCommand, Timer};
use crate::search::last_error;
use crate::state::{EligibilityState, PublicState};
use crate::steps::{
    Awaiting, ChildRole, EntryKind, Linger, Parent, Predecessor, Remains, STEPS_2_CAPABILITY, StepEntry, timer_name,
};
use crate::time::TimestampMs;
use crate::view::View;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns the old and new versions of the changed executions that may need a follow-up.
fn changed_executions(view: &View<'_>) -> Vec<(Option<Arc<Execution>>, Arc<Execution>)> {
    let changed = view.staged().filter_map(|change| Some((&change.old, change.new.as_ref()?.as_execution()?)));
    let relevant = changed.filter(|(old, new)| {
        let had_quota_slot = || old.as_ref().and_then(Record::as_execution).is_some_and(|old| old.admission().seated);
        new.has_journal()
            || (new.is_lost() && had_quota_slot())
            || new.has_parent()
            || new.is_message()
            || new.has_extension::<Predecessor>()
            || new.has_extension::<Awaiting>()
            || new.has_extension::<Linger>()
    });
    relevant.map(|(old, new)| (old.as_ref().and_then(Record::as_execution).cloned(), Arc::clone(new))).collect()
}

/// Stages all consequences of a decision, and logs a notice for each execution that ends with unread messages.
pub(in crate::command) fn follow(view: &mut View<'_>, context: &Context) -> Result<(), EngineError> {
    for (old, new) in changed_executions(view) {
        if new.vector().is_terminal()
            && old.is_some_and(|old| !old.vector().is_terminal())
            && let count @ 1.. = new.untaken_messages()?
        {
            view.notify_of(new.id, context.now, Notice::MessagesUntaken { count });
        }
    }
    settle_all(view, context)
}

/// Ends parks, begins and ends unwindings, sets their timers, passes the ends of children on, and frees successors.
///
/// A rule may call it early, to answer with the final state. A second call changes nothing.
pub(in crate::command) fn settle_all(view: &mut View<'_>, context: &Context) -> Result<(), EngineError> {
    let now = context.now;
    let mut pending = BTreeSet::new();
    for (old, new) in changed_executions(view) {
        if let Some(old) = old {
            linger::begin(view, context, &old, &new)?;
        }
        linger::end_at_claim(view, &new)?;
        pending.insert(new.id);
    }

    // A settled execution can change its successor and its parent, which then need the same checks.
    while let Some(id) = pending.pop_first() {
        succession::follow(view, id, now)?;
        update_journal(view, id, now)?;
        if let Some(execution) = view.find_execution(id)
            && execution.is_settled()?
        {
            pending.extend(succession::release(view, &execution)?);
            pending.extend(report_end(view, id, now)?);
        }
    }
    Ok(())
}

/// Updates a journal's park, unwinding and timer to match the state of its execution.
fn update_journal(view: &mut View<'_>, id: ExecutionId, now: TimestampMs) -> Result<(), EngineError> {
    let Some(execution) = view.find_execution(id).filter(|found| found.has_journal()) else { return Ok(()) };
    let mut writer = JournalWriter::open(execution)?;
    let journal_before = writer.journal.clone();
    let marks_before = writer.marks.clone();
    let wakes = end_park(view, &mut writer, now);

    let JournalWriter { execution, journal, marks } = &mut writer;
    // Once the execution runs again, its failed undos become due for its next unwinding.
    for kept in &mut marks.kept {
        kept.is_due |= !execution.vector().is_terminal();
    }
    let unwinds = execution.must_unwind(journal, marks);
    journal.unwinding = unwinds.then(|| journal.unwinding.take().unwrap_or_default());
    if execution.has_work(journal) && !journal.has_timer {
        journal.has_timer = true;
        view.set_timer(Timer::new(AT_ONCE, &timer_name(id), StoredCommand::of(&AdvanceJournal { execution_id: id })?));
    }

    if *journal != journal_before || *marks != marks_before {
        writer.close(view)?;
    }
    if wakes {
        let execution = view.execution(id)?;
        promote_delayed::promote(view, &execution, now);
    }
    Ok(())
}

/// Removes a park (a wait for new entries or a time) that is over. Returns true if the execution must be woken.
fn end_park(view: &mut View<'_>, writer: &mut JournalWriter, now: TimestampMs) -> bool {
    let vector = *writer.execution.vector();
    let length = writer.journal.length;
    let is_delayed = vector.eligibility_state() == EligibilityState::NotEligibleUntilTime;
    let is_blocked = succession::is_covered(&writer.execution);
    // The park is over if its delay has ended or enough entries have arrived, but not during a hold or dependency wait.
    let Some(park) = writer.journal.park.take_if(|park| !is_blocked && (!is_delayed || length >= park.until_length))
    else {
        return false;
    };

    // If the park has ended without the entries that it waited for, the journal records the wake-up.
    if length < park.until_length && !vector.is_terminal() {
        writer.append(view, StepEntry { until: park.wake_at, ..StepEntry::new(EntryKind::Woke) }, now);
    }
    is_delayed
}

/// Passes the end of a settled child to the journal of its parent. Returns the parent if it has changed.
fn report_end(view: &mut View<'_>, id: ExecutionId, now: TimestampMs) -> Result<Option<ExecutionId>, EngineError> {
    let Some(child) = view.find_execution(id) else { return Ok(None) };
    let Some(link) = child.parent()?.filter(|link| !link.is_reported) else { return Ok(None) };
    let mut reported = (*child).clone();
    reported.set_extension(&Parent { is_reported: true, ..link })?;
    view.put_execution(Arc::new(reported));

    if child.is_posted() {
        post_end(view, &child, link, now)?;
        return Ok(None);
    }

    let Some(mut parent) = JournalWriter::of_parent(view, &link)? else { return Ok(None) };
    let entry = outcome_entry(view, &child, &link);
    append_end(view, &mut parent, &entry, link.role, now)?;
    if link.role != ChildRole::Detached {
        parent.close_child();
    }
    parent.close(view)?;
    Ok(Some(link.id))
}

/// Posts the end of a settled child to its parent.
pub(super) fn post_end(
    view: &mut View<'_>,
    child: &Execution,
    link: Parent,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let remains = Remains::of(child)?;
    let entry = Box::new(outcome_entry(view, child, &link));
    view.post(link.id, now, PostBody::Ended { link, entry, remains });
    Ok(())
}

/// Appends a child's outcome to its parent's journal. If the child is a failed undo, also marks its step as kept: the
/// step's effect remains, so a replay must not repeat it.
///
/// `last_mutation_at` is left unchanged, because it tells which clock jumps the parent's timers have yet to follow.
pub(super) fn append_end(
    view: &mut View<'_>,
    writer: &mut JournalWriter,
    end: &StepEntry,
    role: ChildRole,
    now: TimestampMs,
) -> Result<(), EngineError> {
    // `by_parent` makes a replay of the parent resume the child. Set it also if the child was cancelled along with its
    // parent's group, unless the parent's handler is still running and must see the error.
    let is_cancelled_along = end.outcome == Some(PublicState::Cancelled)
        && role != ChildRole::Undo
        && !writer.execution.vector().is_active()
        && groups::cancel_of(view, &writer.execution)?.is_some();
    let by_parent = end.by_parent || is_cancelled_along;
    writer.append(view, StepEntry { by_parent, ..end.clone() }, now);

    // `end.of` is the number of the child's `spawn` entry.
    if let Some(spawn) = end.of.filter(|_| by_parent) {
        occurrences::note_cancelled_child(view, &mut writer.execution, spawn)?;
    }
    if role == ChildRole::Attached && end.category.as_deref() == Some(DEADLOCK) {
        yields::note_deadlock(view, &mut writer.execution)?;
    }

    let is_failed_undo = role == ChildRole::Undo && end.outcome != Some(PublicState::Completed);
    if !is_failed_undo {
        return Ok(());
    }

    let Some((spawn, undo_id)) = end.of.zip(end.child_id) else { return Ok(()) };
    let spawn = writer::read(view, writer.execution.id, spawn)?.entry.clone();
    let reason = fitted(end.reason.as_deref().map_or("", readable), NOTICE_REASON_BYTES);
    let name = spawn.name.clone().unwrap_or_default();
    let outcome = end.outcome;
    view.notify_of(writer.execution.id, now, Notice::UndoFailed { name, undo_id, reason: reason.clone() });

    // Only workers with this capability understand a `Kept` entry. If the execution cannot require one more capability,
    // leave the entry out, so that the undo can still end. A replay then runs the step again.
    if writer.require(STEPS_2_CAPABILITY).is_ok() {
        writer.append(view, StepEntry { kind: EntryKind::Kept, reason: Some(reason), outcome, ..spawn }, now);
    }
    Ok(())
}

/// Builds the entry that records a child's outcome in its parent's journal.
fn outcome_entry(view: &mut View<'_>, child: &Execution, link: &Parent) -> StepEntry {
    let outcome = child.vector().public_state();
    let failed = child.attempt.as_ref().filter(|_| matches!(outcome, PublicState::Failed | PublicState::Expired));
    let entry = StepEntry {
        of: Some(link.seq),
        child_id: Some(child.id),
        outcome: Some(outcome),
        reason: last_error(child).map(str::to_owned),
        category: failed.and_then(|attempt| attempt.failure_category.clone()),
        by_parent: link.by_parent,
        ..StepEntry::new(EntryKind::Ended)
    };

    // An erased result must not look like an empty one, so report a failure. Nobody reads the result of an undo.
    if child.is_result_erased() && link.role != ChildRole::Undo {
        return StepEntry {
            outcome: Some(PublicState::Failed),
            reason: Some(format!("the result of {} was erased; replay with --from to run a new child", child.id)),
            category: Some(RefusalCause::ResultErased.as_str().to_owned()),
            ..entry
        };
    }

    let result = match &child.result {
        Some(ResultRef::Inline(bytes)) => Some(bytes.clone().into()),
        Some(ResultRef::Stored(_)) => view.blob(BlobKey { execution: child.id.uuid(), kind: BlobKind::Result }),
        None => None,
    };
    if let Some(bytes) = result { entry.with_value(bytes) } else { entry }
}
