//! Unblocks a parent whose child in another partition, or the child's outcome, was lost with one shard of the store.
//!
//! Every posted cancel gets a response: the child's outcome, or that the child is missing. Posts keep their order, so
//! an outcome that was only delayed arrives first, and the parent then ignores the response.
//!
//! `seq` is the position, in the parent's journal, of the `spawn` entry that started the child.

use super::writer::{self, JournalWriter};
use super::{follow, posted};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::{Execution, PostBody, RecordKey};
use crate::state::PublicState;
use crate::steps::{ChildRole, EntryKind, Parent, Remains, StepEntry, StoredStep};
use crate::time::TimestampMs;
use crate::view::View;

const LOST: &str = "the store lost this child in a failover or a restore";

/// The state of one spawn in the child's partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildStatus {
    /// The child will report its end.
    Open,
    /// The child has reported its end, and can report it again.
    Reported,
    /// Neither the child nor its end is stored.
    Missing,
}

impl ChildStatus {
    /// Classifies the execution that is stored under the child's id, for the spawn `seq` of `parent`.
    pub fn of(child: Option<&Execution>, parent: ExecutionId, seq: u64) -> Result<Self, EngineError> {
        let Some(child) = child else { return Ok(Self::Missing) };
        Ok(match child.parent()?.filter(|link| link.id == parent && link.seq == seq) {
            Some(link) if !link.is_reported => Self::Open,
            Some(_) if child.is_settled()? && !child.is_being_removed() => Self::Reported,
            _ => Self::Missing,
        })
    }
}

/// Responds to the cancel of a child that will not report an end by itself.
pub(in crate::command) fn respond_to_cancel(
    view: &mut View<'_>,
    id: ExecutionId,
    (parent, seq): (ExecutionId, u64),
    now: TimestampMs,
) -> Result<(), EngineError> {
    let child = view.find_execution(id);
    match (ChildStatus::of(child.as_deref(), parent, seq)?, child) {
        (ChildStatus::Open, _) => {}
        (ChildStatus::Reported, Some(child)) => {
            if let Some(link) = child.parent()? {
                follow::post_end(view, &child, link, now)?;
            }
        }
        _ => view.post(parent, now, PostBody::Missing { child: id, seq }),
    }
    Ok(())
}

/// Ends a missing child as cancelled by its parent, so that a replay of the parent creates it again.
pub(in crate::command) fn end_missing(
    view: &mut View<'_>,
    child: ExecutionId,
    (id, seq): (ExecutionId, u64),
    now: TimestampMs,
) -> Result<(), EngineError> {
    let Some((parent, role)) = awaited(view, id, seq)? else { return Ok(()) };
    let created_at = parent.execution.spec.created_at;
    let by_parent = role == ChildRole::Attached;
    let link = Parent { id, created_at, seq, role, depth: 0, by_parent, is_reported: false };
    let entry = StepEntry {
        of: Some(seq),
        child_id: Some(child),
        outcome: Some(PublicState::Cancelled),
        reason: Some(LOST.to_owned()),
        by_parent,
        ..StepEntry::new(EntryKind::Ended)
    };
    posted::hear(view, &link, &entry, Remains::Execution, now)
}

/// Returns the parent and the child's role, if the parent still waits for this posted spawn.
fn awaited(view: &mut View<'_>, id: ExecutionId, seq: u64) -> Result<Option<(JournalWriter, ChildRole)>, EngineError> {
    let Some(parent) = view.find_execution(id).filter(|parent| parent.has_open_children()) else { return Ok(None) };
    let Some(spawn) = view.named::<StoredStep>(&StoredStep::key_of(id, seq)) else { return Ok(None) };
    let parent = JournalWriter::open(parent)?;
    Ok(spawn.posted()?.and_then(|tag| tag.is_awaited().then_some((parent, tag.role))))
}

/// Posts a cancel to a child that has ended or is missing, because the response ends the parent's wait.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RecoverChild {
    /// The parent.
    pub execution_id: ExecutionId,
    /// The `seq` of the spawn.
    pub seq: u64,
}

impl PartitionRule for RecoverChild {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid()), StoredStep::key_of(self.execution_id, self.seq)]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let Self { execution_id: parent, seq } = *self;
        let view = &mut view.view;
        if awaited(view, parent, seq)?.is_some()
            && let Some(child) = writer::read(view, parent, seq)?.entry.child_id
        {
            view.post(child, on.context.now, PostBody::Cancel { parent, seq, reason: LOST.to_owned() });
        }
        Ok(())
    }
}
