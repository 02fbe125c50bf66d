//! Defines what a parent and a child store about each other if the child may be in another partition.
//!
//! The two never share a commit, and communicate only by posts. The parent keeps a `PostedSpawn` with the `spawn` entry
//! that started the child. From that it decides, without asking the child, whether to cancel it, and whether a replay
//! can adopt it and so run it again with its finished steps.

use super::{ChildRole, Parent};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::{Execution, Extension, Tag};
use crate::state::PublicState;
use crate::trace::TraceContext;
use bincode::{Decode, Encode};

/// Marks a child that deals with its parent only by posts, even if both lie in one partition.
#[derive(Encode, Decode)]
pub(crate) struct Posted;

impl Extension for Posted {
    const TAG: u16 = Tag::Posted as u16;
}

/// Marks a child whose parent, or a further ancestor, is a message in a mailbox and waits for it.
///
/// The mailbox is blocked meanwhile, so only such a child can be part of a deadlock.
#[derive(Encode, Decode)]
pub(crate) struct BlocksMailbox;

impl Extension for BlocksMailbox {
    const TAG: u16 = Tag::BlocksMailbox as u16;
}

/// Says what is left of an ended child, which decides whether a later spawn can adopt it or must start a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Remains {
    /// Its spawn was refused.
    Nothing,
    /// It has no stored step.
    Execution,
    /// It has stored steps, or has completed and was then erased. A new child would repeat those effects.
    Steps,
    /// It was erased without having completed, so it can never run again.
    Erased,
}

impl Remains {
    /// Classifies a stored child.
    pub fn of(child: &Execution) -> Result<Self, EngineError> {
        if child.is_erased() {
            return Ok(if child.is_result_erased() { Self::Steps } else { Self::Erased });
        }
        let has_steps = child.journal()?.is_some_and(|journal| journal.has_steps);
        Ok(if has_steps { Self::Steps } else { Self::Execution })
    }
}

/// All that a parent knows of a posted child. It is an extension of the spawn's record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PostedSpawn {
    /// The child's relation to its parent. An undo becomes detached if it is part of a deadlock.
    pub(crate) role: ChildRole,
    /// A digest of the child's kind and mailbox in the upper half, and one of its payload in the lower.
    pub(crate) identity: u128,
    /// The digest of its lane and its policy.
    pub(crate) options: u128,
    /// The child's final state and what is left of it, once it has reported its end.
    pub(crate) end: Option<(PublicState, Remains)>,
    /// True once a later spawn has adopted or undone the child.
    pub(crate) is_superseded: bool,
}

impl Extension for PostedSpawn {
    const TAG: u16 = Tag::PostedSpawn as u16;
}

impl PostedSpawn {
    /// Returns true while the end of its child is still to come.
    pub const fn is_open(&self) -> bool {
        self.end.is_none() && !self.is_superseded
    }

    /// Returns true while it counts among its parent's open children.
    pub fn is_awaited(&self) -> bool {
        self.is_open() && self.role != ChildRole::Detached
    }

    /// Returns true if an undo that is stored with it has something to reverse.
    pub(crate) const fn has_effect(&self) -> bool {
        matches!(self.end, Some((PublicState::Completed, _))) && !self.is_superseded
    }
}

/// The data that a spawn passes to its child: the link to the parent, the trace, and the two marks above.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Tie {
    pub link: Parent,
    pub trace: Option<TraceContext>,
    pub is_posted: bool,
    pub blocks_mailbox: bool,
}

impl Execution {
    /// Returns true for a child or an undo that may lie outside its parent's partition.
    pub fn is_posted(&self) -> bool {
        self.has_extension::<Posted>()
    }

    /// Refuses the replay of a posted child that this execution, its parent, still waits for or relies on.
    ///
    /// No rule can read both executions, because they may be in different partitions. So the service that handles a
    /// replay calls this before it sends the command.
    pub fn check_replay_of(&self, child: &Self) -> Result<(), EngineError> {
        let journal = self.journal()?.unwrap_or_default();
        if !child.vector().is_terminal() || !child.parent()?.is_some_and(|link| link.is_heard_by(self, &journal)) {
            return Ok(());
        }
        if !self.is_lost() && self.kept_steps()?.iter().any(|kept| kept.undo_id == child.id) {
            return Err(self.relies_on("a step", child.id));
        }
        if self.is_settled()? { Ok(()) } else { child.check_replay() }
    }

    /// Returns the error for replaying a failed undo whose step this execution has used since its own replay.
    pub(crate) fn relies_on(&self, step: &str, undo: ExecutionId) -> EngineError {
        EngineError::invalid_input(format!(
            "{undo} would undo {step}, which {} has relied on since it was replayed; \
             to run the undo anyway, submit it as a new execution",
            self.id
        ))
    }
}
