//! Defines the extensions (optional fields) that track what is left to do after an execution has finished, and says
//! when it has settled.
//!
//! A finished execution may still have to [unwind](crate::steps): cancel its children, wait for a cancelled handler to
//! stop, and run its undos, which can fail. A later execution with the same key or schedule waits for all that.
//!
//! `Marks` adds to [`Journal`](crate::steps::Journal), the journal's summary in the execution's record.

use super::{EntryKind, Journal, KEPT_MAX, StepEntry};
use crate::error::EngineError;
use crate::ids::{ExecutionId, LeaseEpoch, LeaseId};
use crate::record::{Execution, Extension, StoredCommand, Tag};
use crate::state::PublicState;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The lease of a cancelled or timed-out attempt whose handler may still be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Linger {
    /// The lease, whose worker may still store late results.
    pub lease: (LeaseId, LeaseEpoch),
    /// The time at which the engine stops waiting for that worker.
    pub until: TimestampMs,
}

impl Extension for Linger {
    const TAG: u16 = Tag::Linger as u16;
}

/// A step whose undo has ended without success.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeptStep {
    /// The `seq` of its result.
    pub seq: u64,
    /// Its undo.
    pub undo_id: ExecutionId,
    /// True after a replay. The next unwinding then tries the undo again.
    pub(crate) is_due: bool,
}

/// The part of a journal's summary that is stored beside [`Journal`]: failed undos, closed topics and unread messages.
///
/// A step is *kept* if its undo has failed, because the step's effect then remains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Marks {
    /// The steps whose undos have failed, at most `KEPT_MAX`.
    pub kept: Vec<KeptStep>,
    /// True if there were more such steps than `kept` has room for.
    pub keeps_more: bool,
    /// The topics that are closed to new messages, each with the `seq` of its `close` entry.
    pub closed: Vec<(u64, String)>,
    /// The number of messages that no step has consumed. It misses those from before format 5, and those that a
    /// `forget` has made available again.
    pub untaken: u64,
}

impl Extension for Marks {
    const TAG: u16 = Tag::Marks as u16;
}

impl Marks {
    /// Updates the marks for a newly appended entry.
    pub fn count(&mut self, entry: &StepEntry) {
        match (entry.kind, entry.undoes.zip(entry.child_id), entry.from) {
            // The second value is the step that the entry's undo reverses, with that undo's id. The third is the `seq`
            // from which a `forget` covers all steps. A result with `of` has consumed a message.
            (EntryKind::Message, ..) => self.untaken += 1,
            (EntryKind::Result, ..) if entry.of.is_some() => self.untaken = self.untaken.saturating_sub(1),
            (EntryKind::Close, ..) => self.closed.extend(entry.topic.clone().map(|topic| (entry.seq, topic))),
            (EntryKind::Kept, ..) if self.kept.len() == KEPT_MAX => self.keeps_more = true,
            (EntryKind::Kept, Some((seq, undo_id)), _) => self.kept.push(KeptStep { seq, undo_id, is_due: false }),
            // The undo has started again, so its step is no longer kept.
            (EntryKind::Spawn, Some((seq, _)), _) => self.kept.retain(|kept| kept.seq != seq),
            (EntryKind::Forget, _, Some(from)) => {
                self.kept.retain(|kept| kept.seq < from);
                self.closed.retain(|(seq, _)| *seq < from);
                // The positions of the unlisted steps are unknown, so only forgetting from the first entry clears them.
                self.keeps_more &= from > 1;
            }
            _ => {}
        }
    }

    /// Returns the newest kept step whose undo the next unwinding tries again.
    pub fn next_due(&self) -> Option<KeptStep> {
        self.kept.iter().filter(|kept| kept.is_due).max_by_key(|kept| kept.seq).copied()
    }
}

/// The execution that must settle before this one starts. It becomes `None` if that happens while this one is on hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Predecessor(pub Option<ExecutionId>);

impl Extension for Predecessor {
    const TAG: u16 = Tag::Predecessor as u16;
}

/// All that waits until an execution has settled.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub(crate) struct Awaiting {
    /// The executions that start afterwards.
    pub successors: Vec<ExecutionId>,
    /// A command to run then.
    pub command: Option<StoredCommand>,
}

impl Extension for Awaiting {
    const TAG: u16 = Tag::AwaitingEnd as u16;
}

impl Execution {
    pub(crate) fn marks(&self) -> Result<Marks, EngineError> {
        Ok(self.extension()?.unwrap_or_default())
    }

    /// Returns the time up to which its undos or its retry wait for the handler that was running at its end.
    pub fn lingers_until(&self) -> Result<Option<TimestampMs>, EngineError> {
        Ok(self.extension::<Linger>()?.map(|linger| linger.until))
    }

    /// Returns the execution that must settle before this one starts.
    pub fn predecessor(&self) -> Result<Option<ExecutionId>, EngineError> {
        Ok(self.extension::<Predecessor>()?.and_then(|before| before.0))
    }

    /// Returns the steps whose undos have ended without success.
    pub fn kept_steps(&self) -> Result<Vec<KeptStep>, EngineError> {
        Ok(self.marks()?.kept)
    }

    /// Returns a lower bound of the messages that no step has taken.
    pub fn untaken_messages(&self) -> Result<u64, EngineError> {
        Ok(self.marks()?.untaken)
    }

    /// Returns true once it has ended, its lease no longer lingers, and it and all its predecessors have unwound.
    pub fn is_settled(&self) -> Result<bool, EngineError> {
        Ok(self.vector().is_terminal()
            && !self.has_extension::<Linger>()
            && self.predecessor()?.is_none()
            && !self.journal()?.is_some_and(|journal| journal.is_unwinding()))
    }

    /// Returns true if it has ended without success.
    pub(crate) fn is_lost(&self) -> bool {
        self.vector().is_terminal() && self.vector().public_state() != PublicState::Completed
    }

    /// Returns true if it has finished without success, and still has to wait for a child or run an undo. A message
    /// that must run again after a deadlock also unwinds first.
    pub(crate) fn must_unwind(&self, journal: &Journal, marks: &Marks) -> bool {
        self.is_lost()
            && (journal.open_children > 0 || journal.undos.is_some() || marks.next_due().is_some() || self.must_yield())
    }

    /// Returns true if nothing keeps its next undo from starting.
    pub(crate) fn may_undo(&self, journal: &Journal) -> bool {
        journal.is_unwinding() && journal.open_children == 0 && !self.has_extension::<Linger>()
    }

    /// Returns true if the engine has entries to delete, children to cancel or an undo to start.
    pub(crate) fn has_work(&self, journal: &Journal) -> bool {
        let has_entries_to_delete = journal.trimmed + 1 < journal.floor;
        let has_children_to_cancel = journal.is_unwinding() && journal.spawns.is_some();
        has_entries_to_delete || has_children_to_cancel || self.may_undo(journal)
    }
}
