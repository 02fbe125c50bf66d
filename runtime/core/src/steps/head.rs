//! Defines the two extensions (optional fields) that tie an execution to its journal and to its parent.
//!
//! `Journal` is the journal's *head*: its summary in the execution's record, which lets rules decide without reading
//! entries. [`crate::steps`] explains the entries, the floor that a restart raises, and how a failed workflow unwinds.

use super::{EntryKind, StepEntry, StepPark};
use crate::error::{EngineError, RefusalCause, StateKind};
use crate::ids::{ExecutionId, LeaseEpoch};
use crate::record::{AT_ONCE, Execution, Extension, RecordKey, Tag, Timer};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The wake time of a park that has no time of its own: the start of the year 9999.
pub const NEVER: TimestampMs = TimestampMs(253_370_764_800_000);

/// The head of a journal. It holds all that a write needs, so a write reads no entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Journal {
    /// The `seq` of the last entry.
    pub length: u64,
    /// The lowest `seq` that counts.
    pub floor: u64,
    /// The bytes of the entries from the floor on.
    pub bytes: u64,
    /// The children and undos that an unwinding waits for.
    pub open_children: u64,
    /// The conditions that resume a parked execution, with the earliest wake time. It is cleared when the execution can
    /// be claimed again.
    pub park: Option<StepPark>,
    /// The messages from the floor on.
    pub(crate) messages: u64,
    /// The total bytes and messages of the entries below the floor.
    pub(crate) below: Sums,
    /// The number of entries below the floor that are deleted.
    pub(crate) trimmed: u64,
    /// The `seq` of the last entry that a worker must have seen before it writes (see `EntryKind::is_news`).
    pub(crate) last_step: u64,
    /// True if the journal has a step, which is false at first and after a `forget` of all steps.
    pub(crate) has_steps: bool,
    /// The last write of a worker, by which a retry of it is recognised.
    pub(crate) last_write: Option<LastWrite>,
    /// The length at the last park or restart.
    pub(crate) parked_at: u64,
    /// The `seq` of the last restart.
    pub(crate) restarted_at: u64,
    /// The range of entries in which an unwinding looks for open children to cancel.
    pub(crate) spawns: Option<Span>,
    /// The range of entries in which an unwinding looks for undos. It includes later entries that forget or reverse
    /// steps.
    pub(crate) undos: Option<Span>,
    /// Set while the execution unwinds.
    pub(crate) unwinding: Option<Unwinding>,
    /// True while the timer that trims the journal and continues the unwinding is stored.
    pub(crate) has_timer: bool,
}

/// The total bytes and the number of messages of all entries before some position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Sums {
    pub bytes: u64,
    pub messages: u64,
}

/// The entries from one `seq` to another, both included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Span {
    pub first: u64,
    pub last: u64,
}

/// Identifies the last write of a worker, so that a retry of it appends nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LastWrite {
    pub lease_epoch: LeaseEpoch,
    /// The worker's number for the write.
    pub sequence: u64,
    /// A hash of the write, which tells a retry from another write with the same number.
    pub digest: u64,
    pub has_parked: bool,
}

/// The state of the search for undos, which reads the journal backwards and must skip forgotten steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Unwinding {
    /// The lowest `from` of the `forget` entries read so far. Steps from there on are skipped.
    pub from: Option<u64>,
    /// The hashes of the forgotten names whose steps the search has not reached yet.
    pub names: Vec<u64>,
}

impl Extension for Journal {
    const TAG: u16 = Tag::Journal as u16;
}

impl Span {
    /// Returns the span, unless it is empty.
    pub(crate) fn of(first: u64, last: u64) -> Option<Self> {
        (first <= last).then_some(Self { first, last })
    }

    /// Returns the span extended to `last`, or a span of only that entry if there was none.
    pub(crate) fn grown(span: Option<Self>, last: u64) -> Option<Self> {
        Self::of(span.map_or(last, |span| span.first), last)
    }
}

impl Journal {
    /// Returns the head of a journal without entries.
    pub fn empty() -> Self {
        Self { floor: 1, ..Self::default() }
    }

    /// Returns the number of entries from the floor on.
    pub const fn entries(&self) -> u64 {
        (self.length + 1).saturating_sub(self.floor)
    }

    /// Returns true from an end without success until the last child and the last undo have ended.
    pub const fn is_unwinding(&self) -> bool {
        self.unwinding.is_some()
    }

    /// Returns the totals of all entries so far, including those below the floor.
    pub(crate) const fn sums(&self) -> Sums {
        Sums { bytes: self.below.bytes + self.bytes, messages: self.below.messages + self.messages }
    }

    /// Updates the head for a newly appended entry.
    pub(crate) fn count(&mut self, entry: &StepEntry) {
        self.length = entry.seq;
        self.bytes += entry.size() as u64;
        self.messages += u64::from(entry.kind == EntryKind::Message);
        // A child's result, a message or a wake-up is not a step, and affects no undo.
        if entry.kind.is_news() {
            return;
        }

        // Only a `forget` has `from`. If it covers everything from the first entry, no step is left. The exception is a
        // restart, which is a `forget` with a `floor`.
        self.last_step = entry.seq;
        self.has_steps = entry.from != Some(1) || entry.floor.is_some();

        // Update the range of entries in which an unwinding looks for undos:
        // - A `forget` that covers the whole range empties it.
        // - An entry with an undo extends it.
        // - So does an entry that may cancel an undo in it: a `forget`, or a result that reverses steps (`names`).
        let undos = self.undos.filter(|undos| entry.from.is_none_or(|from| from > undos.first));
        let matters =
            entry.undo.is_some() || (undos.is_some() && (entry.kind == EntryKind::Forget || entry.names.is_some()));
        self.undos = if matters { Span::grown(undos, entry.seq) } else { undos };
    }
}

/// The relation of a child to its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub enum ChildRole {
    /// Its parent's unwinding cancels it.
    Attached,
    /// It was spawned as `detached`.
    Detached,
    /// Its parent's unwinding started it.
    Undo,
}

/// The link from a child to its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Parent {
    /// The parent.
    pub id: ExecutionId,
    /// The parent's creation time, which tells it from a later execution that reuses its id after a deletion.
    pub created_at: TimestampMs,
    /// The `seq` of the spawn.
    pub seq: u64,
    /// The child's relation to its parent.
    pub role: ChildRole,
    /// The number of the child's ancestors. An undo has the same depth as its parent, and a detached child starts again
    /// at 0.
    pub(crate) depth: u32,
    /// True if the parent's unwinding cancelled the child.
    pub(crate) by_parent: bool,
    /// True once the child's first end since this spawn has been passed on.
    pub(crate) is_reported: bool,
}

impl Extension for Parent {
    const TAG: u16 = Tag::Parent as u16;
}

impl Parent {
    /// Returns true if `parent` still accepts this child's outcome: it is the same execution, is not being deleted, and
    /// has not restarted since the spawn.
    pub fn is_heard_by(&self, parent: &Execution, journal: &Journal) -> bool {
        parent.spec.created_at == self.created_at
            && !parent.is_being_removed()
            && (journal.restarted_at + 1..=journal.length).contains(&self.seq)
    }
}

/// Returns the name of the timer that trims an execution's journal and continues its unwinding.
pub(crate) fn timer_name(id: ExecutionId) -> Vec<u8> {
    [id.uuid().as_bytes(), b"steps".as_slice()].concat()
}

/// Returns the key of the timer that trims and unwinds an execution.
pub fn timer_key(id: ExecutionId) -> RecordKey {
    Timer::key_of(AT_ONCE, &timer_name(id))
}

impl Execution {
    /// Returns the head of its journal, if it has one.
    pub fn journal(&self) -> Result<Option<Journal>, EngineError> {
        self.extension()
    }

    /// Returns the link to its parent, if it is a child or an undo.
    pub fn parent(&self) -> Result<Option<Parent>, EngineError> {
        self.extension()
    }

    /// Returns true if it has children or undos that have not finished. An unreadable head counts as having none.
    pub fn has_open_children(&self) -> bool {
        matches!(self.journal(), Ok(Some(journal)) if journal.open_children > 0)
    }

    pub(crate) fn has_journal(&self) -> bool {
        self.has_extension::<Journal>()
    }

    pub(crate) fn has_parent(&self) -> bool {
        self.has_extension::<Parent>()
    }

    /// Returns true if it is a child whose outcome goes to its parent.
    pub fn is_attached(&self) -> Result<bool, EngineError> {
        Ok(self.parent()?.is_some_and(|parent| parent.role == ChildRole::Attached))
    }

    /// Refuses a replay while it unwinds.
    pub fn check_unwound(&self) -> Result<(), EngineError> {
        if self.journal()?.is_some_and(|journal| journal.is_unwinding()) {
            let context =
                format!("{} is still cancelling its children or running its undos; replay it afterwards", self.id);
            return Err(EngineError::Contextual { source: Box::new(StateKind::ExecutionNotTerminal.into()), context });
        }
        Ok(())
    }

    /// Rejects the replay of an attached child, which only its parent's replay may run again, and that of an execution
    /// which is still unwinding.
    pub fn check_replay(&self) -> Result<(), EngineError> {
        if let Some(parent) = self.parent()?.filter(|parent| parent.role == ChildRole::Attached) {
            let detail = format!("{} is a child; replay its parent {} instead", self.id, parent.id);
            return Err(RefusalCause::AttachedChild.of("execution_id").value(&parent.id).error(detail));
        }
        self.check_unwound()
    }
}
