//! Appends entries to an execution's journal, and updates the journal's head: the summary stored on the execution.
//!
//! All writers go through this type, so that the head's counters always match the entries. A `seq` is an entry's
//! position in the journal, counted from 1.

use crate::capability::CapabilitySet;
use crate::command::create::occurrences;
use crate::error::{EngineError, ValidationKind};
use crate::ids::ExecutionId;
use crate::record::{Execution, Kinded};
use crate::steps::{EntryKind, JOURNAL_BYTES_MAX, JOURNAL_ENTRIES_MAX, Journal, Marks, Parent, StepEntry, StoredStep};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// A working copy of an execution and its journal's head. [`JournalWriter::close`] stages the changes.
pub(super) struct JournalWriter {
    pub execution: Execution,
    pub journal: Journal,
    /// Further counters and lists, such as unread messages, closed topics and the steps whose undo has failed.
    pub marks: Marks,
}

impl JournalWriter {
    pub fn open(execution: Arc<Execution>) -> Result<Self, EngineError> {
        let journal = execution.journal()?.unwrap_or_else(Journal::empty);
        Ok(Self { marks: execution.marks()?, execution: Arc::unwrap_or_clone(execution), journal })
    }

    /// Opens the parent of a child, if it is in this partition and still accepts the child's outcome.
    pub fn of_parent(view: &mut View<'_>, link: &Parent) -> Result<Option<Self>, EngineError> {
        let parent = view.find_execution(link.id).map(Self::open).transpose()?;
        Ok(parent.filter(|parent| link.is_heard_by(&parent.execution, &parent.journal)))
    }

    /// Stops waiting for one child or undo.
    pub fn close_child(&mut self) {
        let journal = &mut self.journal;
        // With no open child left, there is no range of spawns to cancel either.
        journal.open_children = journal.open_children.saturating_sub(1);
        journal.spawns = journal.spawns.filter(|_| journal.open_children > 0);
    }

    /// Stages an entry with the next sequence number and the time `now`. Returns its `seq`.
    pub fn append(&mut self, view: &mut View<'_>, entry: StepEntry, now: TimestampMs) -> u64 {
        let entry = StepEntry { seq: self.journal.length + 1, at: now, ..entry };
        let before = self.journal.sums();
        self.journal.count(&entry);
        self.marks.count(&entry);

        let (first, parts) = StoredStep::split(self.execution.id, entry, before);
        view.put_new(Arc::new(first).into_record());
        for part in parts {
            view.put_new(Arc::new(part).into_record());
        }
        self.journal.length
    }

    /// Keeps workers without a capability from running the execution. Returns true if that is new.
    pub fn require(&mut self, capability: &'static str) -> Result<bool, EngineError> {
        let required = &self.execution.spec.requirements;
        if required.contains(capability) {
            return Ok(false);
        }
        let required = CapabilitySet::parse_required(required.iter().chain([capability]))?;
        Arc::make_mut(&mut self.execution.spec).requirements = required;
        Ok(true)
    }

    /// Refuses a journal that has outgrown its limits.
    pub fn check_room(&self) -> Result<(), EngineError> {
        if self.journal.entries() <= JOURNAL_ENTRIES_MAX && self.journal.bytes <= JOURNAL_BYTES_MAX {
            return Ok(());
        }
        let detail = format!(
            "the journal is limited to {JOURNAL_ENTRIES_MAX} entries and {JOURNAL_BYTES_MAX} bytes; \
             restart the workflow before it grows that large, or move steps into children"
        );
        Err(EngineError::validation(ValidationKind::RetentionLimitExceeded, detail))
    }

    /// Stages the execution with its head.
    pub fn close(mut self, view: &mut View<'_>) -> Result<(), EngineError> {
        self.execution.set_extension(&self.journal)?;
        if self.marks == Marks::default() {
            self.execution.remove_extension::<Marks>();
        } else {
            self.execution.set_extension(&self.marks)?;
        }
        view.put_execution(Arc::new(self.execution));
        Ok(())
    }
}

/// Reads an entry that must exist according to the journal's head.
pub(super) fn read(view: &mut View<'_>, id: ExecutionId, seq: u64) -> Result<Arc<StoredStep>, EngineError> {
    let lacks = || EngineError::corruption("step", "record", &format!("{id} lacks entry {seq}"));
    view.named(&StoredStep::key_of(id, seq)).ok_or_else(lacks)
}

/// Makes the steps of a replayed execution run again from a `seq` on, if it has any.
pub(in crate::command) fn forget_from(
    view: &mut View<'_>,
    id: ExecutionId,
    from: u64,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let execution = view.execution(id)?;
    if !execution.journal()?.is_some_and(|journal| journal.has_steps) {
        return Ok(());
    }

    let mut writer = JournalWriter::open(execution)?;
    let forgotten = from.max(writer.journal.restarted_at + 1)..=writer.journal.length;
    occurrences::note_forgotten_range(view, &mut writer.execution, forgotten)?;
    writer.append(view, StepEntry { from: Some(from), ..StepEntry::new(EntryKind::Forget) }, now);
    writer.close(view)
}
