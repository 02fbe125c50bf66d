//! `write_steps`: a worker appends entries to an execution's journal, and may park it, which gives up the lease.
//!
//! The writes under one lease are numbered. The journal remembers the last one, so a retried write appends nothing.
//!
//! A write's `seen` is the last journal entry that its worker has read. A restart runs the workflow again from nothing,
//! by raising the journal's `floor` past the earlier entries. After a cancel or timeout the lease lingers (see
//! `linger.rs`), so that the handler can still store the outcomes of its running steps.

use super::writer::{self, JournalWriter};
use super::{NOTICE_REASON_BYTES, check, linger, spawn};
use crate::command::create::seeds;
use crate::command::leases::fencing::{self, OnExpiry, Source};
use crate::command::leases::leasing;
use crate::command::lost_work::losses;
use crate::command::waits::{postponed_waits, retried_waits};
use crate::command::{ExecutionRule, fitted};
use crate::decision::{Context, Rejection};
use crate::envelope::readable;
use crate::error::{EngineError, RefusalCause};
use crate::ids::ExecutionId;
use crate::log::Notice;
use crate::partition::fnv1a64;
use crate::record::{AttemptTimeout, Execution, LossCause, RecordKey};
use crate::state::{DelayReason, Park};
use crate::steps::{
    CLOSED_MAX, EntryKind, Journal, LastWrite, NEVER, NewEntry, STEP_REFUSED, STEPS_2_CAPABILITY, STEPS_CAPABILITY,
    StepEntry, StepPark, StepsWritten, WriteOutcome, WriteSteps, is_of_version_2, items,
};
use crate::time::TimestampMs;
use crate::view::View;
use uuid::Uuid;

/// A write with the ids of its children.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AppendSteps {
    /// The write.
    pub write: WriteSteps,
    /// A fresh uuid for each spawn, in order. A retry may carry different ones.
    pub child_ids: Vec<Uuid>,
}

/// Returns the time that an entry waits for.
fn wake_at(new: &NewEntry, now: TimestampMs) -> Option<TimestampMs> {
    new.wake_at.or(new.sleep_ms.map(|ms| now.plus(ms)))
}

impl AppendSteps {
    /// Returns the command.
    pub const fn new(write: WriteSteps, child_ids: Vec<Uuid>) -> Self {
        Self { write, child_ids }
    }

    /// Hashes enough of the write to tell a retry from a different write that reuses its sequence number.
    fn digest(&self) -> u64 {
        let words = self.write.entries.iter().flat_map(|new| [new.kind.as_str(), new.name.as_deref().unwrap_or("")]);
        words.fold(self.write.seen, |sum, word| fnv1a64(&(sum ^ fnv1a64(word.as_bytes())).to_be_bytes()))
    }

    /// Returns true if this write has parked the execution, and no claim has followed.
    fn has_parked(&self, execution: &Execution, journal: &Journal) -> bool {
        let WriteSteps { fence, sequence, .. } = self.write;
        let this = LastWrite { lease_epoch: fence.lease_epoch, sequence, digest: self.digest(), has_parked: true };
        journal.last_write == Some(this)
            && execution.lease_epoch == fence.lease_epoch
            && execution.attempt.as_ref().is_some_and(|attempt| attempt.lease_id == fence.lease_id)
    }

    /// Validates the lease. If it is lingering, extends it and returns true.
    fn check_lease(
        &self,
        view: &mut View<'_>,
        context: &Context,
        execution: &mut Execution,
    ) -> Result<bool, Rejection> {
        let WriteSteps { execution_id, fence, linger_ms, .. } = self.write;
        if let Some(ms) = linger_ms
            && linger::is_of(execution, fence)?
        {
            linger::keep(view, execution, fence, context.now.plus(ms))?;
            return Ok(true);
        }

        fencing::validate(view, context, execution_id, &fence.into(), &Source::LeaseHolder, OnExpiry::Report)?;
        if linger_ms.is_some() {
            return Err(EngineError::invalid_input(
                "linger_ms: not allowed while the execution is still running; leave it out",
            )
            .into());
        }
        Ok(false)
    }

    /// Returns true for a retry of the last write. Refuses a write that is out of order, or has not seen the last step.
    fn check_order(&self, journal: &Journal) -> Result<bool, EngineError> {
        let WriteSteps { fence, sequence, seen, .. } = self.write;
        let detail = match journal.last_write.filter(|last| last.lease_epoch == fence.lease_epoch) {
            Some(last) if sequence == last.sequence && self.digest() == last.digest => return Ok(true),
            Some(last) if sequence == last.sequence => {
                let detail = format!("sequence: {sequence} was used for another write; give each a higher number");
                return Err(RefusalCause::SequenceUsed.of("sequence").error(detail));
            }
            Some(last) if sequence < last.sequence => format!(
                "sequence: {sequence} is lower than the previous number, {}; give each write a higher number",
                last.sequence
            ),
            // A lingering handler only reports outcomes, and need not have read the journal.
            _ if self.write.linger_ms.is_some() => return Ok(false),
            _ if seen > journal.length => {
                format!("seen: {seen} is too high, because the journal ends at entry {}", journal.length)
            }
            _ if seen < journal.last_step => {
                format!(
                    "seen: {seen} is too low, because a later step is stored at entry {}; \
                     read the journal before writing",
                    journal.last_step
                )
            }
            _ => return Ok(false),
        };
        Err(EngineError::invalid_input(detail))
    }

    /// Builds the response, which includes entries that the worker has not seen.
    fn answer(&self, view: &View<'_>, outcome: WriteOutcome, length: u64) -> StepsWritten {
        let after_seen = self.write.seen.saturating_add(1)..=length;
        StepsWritten::new(outcome, length, items(self.write.execution_id, after_seen, false, &|key| view.peek(key)))
    }

    /// Appends the write's entries in order, and starts the child of each spawn.
    fn append_all(&self, view: &mut View<'_>, context: &Context, writer: &mut JournalWriter) -> Result<(), Rejection> {
        let mut child_ids = self.child_ids.iter();
        for (index, new) in self.write.entries.iter().enumerate() {
            let appended = match &new.child {
                Some(child) => {
                    let uuid = child_ids
                        .next()
                        .ok_or_else(|| EngineError::invalid_input("child_ids: too few ids; each child needs one"))?;
                    let name = new.name.clone();
                    let undo = new.undo.clone();
                    let entry = StepEntry { name, undo, of: new.of, ..StepEntry::new(new.kind) };
                    writer.spawn(view, context, entry, (child, *uuid))
                }
                None => append(view, writer, new, context.now).map_err(Rejection::from),
            };
            appended.map_err(|rejection| check::at_entry(index, rejection.error))?;
        }

        // A write that only records a wake-up is accepted even if the journal is full.
        if self.write.entries.iter().any(|new| new.kind != EntryKind::Woke) {
            writer.check_room()?;
        }
        Ok(())
    }

    /// Parks the execution, unless it has nothing to wait for. Returns true if the lease has ended.
    fn park(&self, view: &mut View<'_>, writer: &mut JournalWriter, now: TimestampMs) -> bool {
        let JournalWriter { execution, journal, .. } = writer;
        let entries = &self.write.entries;
        let parked_as = match &self.write.park {
            // An entry with a floor restarts the handler, which can run again at once.
            _ if entries.last().is_some_and(|last| last.floor.is_some()) => Park::Eligible,
            Some(park) if journal.length < park.until_length => {
                let wake_at = entries.iter().filter_map(|new| wake_at(new, now)).chain(park.wake_at).min();
                execution.delay_until = Some(wake_at.unwrap_or(NEVER).min(NEVER).max(now));
                journal.park = Some(StepPark { wake_at, ..park.clone() });
                Park::Until(DelayReason::Requested)
            }
            _ => return false,
        };

        journal.parked_at = journal.length;
        // Give the next run the full attempt timeout. A run before a suspension may have used part of it.
        match leasing::policy_attempt_timeout_ms(execution) {
            Some(ms) => execution.attempt_timeout = Some(AttemptTimeout::Remaining(ms)),
            None => leasing::restore_time(execution),
        }
        // The allowance, the extra time that an attempt gets for slow calls, starts again with the timeout.
        execution.reset_allowance();
        leasing::interrupt(view, execution, "parked", parked_as, now);
        true
    }
}

/// Appends an entry other than a spawn.
fn append(
    view: &mut View<'_>,
    writer: &mut JournalWriter,
    new: &NewEntry,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let wake_at = wake_at(new, now);
    let NewEntry { kind, name, value, value_base64, took_ms, undo, of, reason, category, names, from, floor, .. } =
        new.clone();

    spawn::check_undo(view, &writer.execution, undo.as_deref())?;
    // Older workers do not understand some kinds of entries, and must no longer claim the execution.
    if is_of_version_2(kind, of) {
        writer.require(STEPS_2_CAPABILITY)?;
    }
    if kind == EntryKind::Close && writer.marks.closed.len() >= CLOSED_MAX {
        return Err(EngineError::invalid_input(format!(
            "a workflow can close at most {CLOSED_MAX} topics; restart the workflow before closing more"
        )));
    }

    // A finished step is progress, so earlier lost leases no longer count toward the reclaim limit.
    if kind == EntryKind::Result && writer.execution.vector().is_active() {
        writer.execution.lease_reclaim_count = 0;
    }

    // An entry with a reason is a failed try. Log it, and report a refused step to operators as lost work.
    if let Some(reason) = reason.as_deref().map(|reason| fitted(readable(reason), NOTICE_REASON_BYTES)) {
        if category.as_deref() == Some(STEP_REFUSED) {
            let reason = format!("{:?}: {reason}", name.as_deref().unwrap_or_default());
            losses::note(view, LossCause::Step, &writer.execution, &reason, now)?;
        }
        let notice = Notice::StepFailed { name: name.clone(), reason, category: category.clone(), retry_at: wake_at };
        view.notify_of(writer.execution.id, now, notice);
    }

    // A `forget` makes steps run again. That can outdate the current waits, and affects later idempotency keys.
    if kind == EntryKind::Forget && floor.is_none() {
        retried_waits::mark_outdated(view, &mut writer.execution)?;
    }
    seeds::note_entry(&mut writer.execution, new)?;

    let floor = floor.map(|floor| floor.max(writer.journal.floor));
    // An entry with a floor is a restart, which forgets all steps from entry 1 on.
    let from = floor.map_or(from, |_| Some(1));
    let entry = StepEntry {
        name,
        value,
        value_base64,
        took_ms,
        undo,
        of,
        reason,
        category,
        wake_at,
        names,
        from,
        floor,
        topic: new.topic.clone(),
        ..StepEntry::new(kind)
    };
    writer.append(view, entry, now);
    floor.map_or(Ok(()), |floor| restart(view, writer, floor, now))
}

/// Restarts the handler: discards the entries below `floor`, detaches all children, and resets the retry count.
fn restart(view: &mut View<'_>, writer: &mut JournalWriter, floor: u64, now: TimestampMs) -> Result<(), EngineError> {
    let journal = &mut writer.journal;
    // The journal's size counts only the entries from the floor on. Each entry stores the sums of those before it.
    if floor > journal.floor {
        let all = journal.sums();
        let below = writer::read(view, writer.execution.id, floor)?.before;
        journal.bytes = all.bytes - below.bytes;
        journal.messages = all.messages - below.messages;
        journal.floor = floor;
        journal.below = below;
    }

    journal.restarted_at = journal.length;
    journal.open_children = 0;
    journal.spawns = None;
    writer.marks.untaken = writer.marks.untaken.min(journal.messages);
    writer.execution.retry_count = 0;
    postponed_waits::discard(view, &mut writer.execution, now);
    Ok(())
}

impl ExecutionRule for AppendSteps {
    fn execution_id(&self) -> ExecutionId {
        self.write.execution_id
    }

    fn further_keys(&self) -> Vec<RecordKey> {
        self.minted()
    }

    fn minted(&self) -> Vec<RecordKey> {
        self.child_ids.iter().copied().map(RecordKey::Execution).collect()
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<StepsWritten, Rejection> {
        let &WriteSteps { execution_id, fence, sequence, .. } = &self.write;
        let now = context.now;
        check::write(&self.write)?;

        // Parking ends the lease, so recognise a retry of that write before checking the lease.
        let mut writer = JournalWriter::open(view.execution(execution_id)?)?;
        if self.has_parked(&writer.execution, &writer.journal) {
            return Ok(self.answer(view, WriteOutcome::Parked, writer.journal.length));
        }
        let lingers = self.check_lease(view, context, &mut writer.execution)?;
        if self.check_order(&writer.journal)? || (lingers && self.write.entries.is_empty()) {
            return Ok(self.answer(view, WriteOutcome::Written, writer.journal.length));
        }

        // From the first write on, only workers that support steps may claim the execution.
        let is_first = writer.require(STEPS_CAPABILITY)?;
        self.append_all(view, context, &mut writer)?;
        let has_parked = self.park(view, &mut writer, now);
        let length = writer.journal.length;

        // Unless the write has changed nothing, remember it, so that a retry is recognised.
        if is_first || has_parked || !self.write.entries.is_empty() {
            let lease_epoch = fence.lease_epoch;
            let digest = self.digest();
            writer.journal.last_write = Some(LastWrite { lease_epoch, sequence, digest, has_parked });
            if !lingers {
                writer.execution.last_mutation_at = now;
            }
            writer.close(view)?;
        }
        Ok(self.answer(view, if has_parked { WriteOutcome::Parked } else { WriteOutcome::Written }, length))
    }
}
