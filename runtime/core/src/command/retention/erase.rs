//! Erases the values of a settled execution in bounded steps. Each step may be repeated.
//!
//! An [erasure](crate::erasure) removes personal data, such as payloads, results and reasons, and keeps the execution's
//! history. Each step is one command, not a workflow step.
//!
//! The node's erasure service sends the steps in this order:
//!
//! 1. `Begin` removes the values from the execution's own record and marks it. From then on, the execution never runs
//!    again and takes no new value, so a scan of the store finds all its other records.
//! 2. `Records` erases one page of those records. To *blank* a record is to keep it without its values.
//! 3. `Finish` marks the erasure as complete.

use crate::command::controls::saved_hold;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject, mailbox, steps};
use crate::erasure::{ERASED_TAG, Erasure};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::partition::Partition;
use crate::record::flow::{FlowKey, FlowRecord};
use crate::record::{BlobKey, BlobKind, Execution, Record, RecordKey, ResultRef, WaitKey};
use crate::time::TimestampMs;
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Runs one step of an erasure, and returns the resulting stage.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Erase {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its creation time, which distinguishes it from a later execution with the same id.
    pub created_at: TimestampMs,
    /// The step.
    pub part: ErasePart,
}

/// The work of one step.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ErasePart {
    /// Changes nothing.
    Look,
    /// Marks the execution, blanks its record and deletes its blobs.
    Begin,
    /// Blanks or deletes further records. A large record is passed as a placeholder.
    Records(Vec<Record>),
    /// Marks the erasure as complete.
    Finish,
}

/// The progress of an execution's erasure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EraseStage {
    /// The execution does not exist.
    Absent,
    /// The engine may still need its values.
    Unsettled,
    /// It may be erased.
    Ready,
    /// It is marked, and other records may still hold values.
    Begun,
    /// It is erased.
    Complete,
}

/// Returns true once no rule reads the values of an execution, unless somebody replays it.
///
/// That excludes an execution whose journal still has background work, and a failed message that pauses its
/// mailbox.
fn is_erasable(view: &mut View<'_>, execution: &Execution) -> Result<bool, EngineError> {
    // A member that starts later may take its result.
    let is_flow_open = match execution.flow_id.and_then(|flow_id| view.get(&FlowKey::Summary(flow_id).into())) {
        Some(Record::Flow(FlowRecord::Summary(summary))) => summary.work_left || summary.ended_at().is_none(),
        _ => false,
    };
    Ok(execution.is_settled()?
        && !execution.journal()?.is_some_and(|journal| journal.has_timer)
        && !mailbox::is_poison(view, execution)?
        && !is_flow_open)
}

fn stage_of(view: &mut View<'_>, execution: &Execution) -> Result<EraseStage, EngineError> {
    Ok(match execution.extension()? {
        Some(Erasure { is_complete: true }) => EraseStage::Complete,
        Some(_) => EraseStage::Begun,
        None if is_erasable(view, execution)? => EraseStage::Ready,
        None => EraseStage::Unsettled,
    })
}

/// Deletes the payload and the result, blanks the execution's own record, and marks it as being erased.
fn begin(view: &mut View<'_>, mut next: Execution) -> Result<(), EngineError> {
    let execution = next.id.uuid();
    view.put_blob(BlobKey { execution, kind: BlobKind::Payload }, None);
    if let Some(ResultRef::Stored(_)) = next.result {
        view.put_blob(BlobKey { execution, kind: BlobKind::Result }, None);
    }
    if next.has_waits() {
        blank_stored(view, next.id, &WaitKey::Waits(execution).into())?;
    }

    // A hold that is kept for a replay includes a reason, which must be erased too.
    saved_hold::write(view, &mut next, None)?;
    next.blank();
    Arc::make_mut(&mut next.tags).insert(ERASED_TAG.0.to_owned(), ERASED_TAG.1.to_owned());
    next.set_extension(&Erasure { is_complete: false })?;
    view.put_execution(Arc::new(next));
    Ok(())
}

/// Blanks the present version of a record, because the end of a detached child may have changed it since the scan.
fn blank_stored(view: &mut View<'_>, owner: ExecutionId, key: &RecordKey) -> Result<(), EngineError> {
    if let Some(record) = view.get(key) {
        view.set(key.clone(), record.erased(owner)?);
    }
    Ok(())
}

impl PartitionRule for Erase {
    fn subject(&self) -> Subject {
        Subject::Partition(self.execution_id.home())
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<EraseStage, Halt> {
        let view = &mut view.view;
        let id = self.execution_id;
        let found = view.execution(id).ok().filter(|found| found.spec.created_at == self.created_at);
        let Some(execution) = found else { return Ok(EraseStage::Absent) };

        Ok(match (&self.part, stage_of(view, &execution)?) {
            (ErasePart::Begin, EraseStage::Ready) => {
                begin(view, Arc::unwrap_or_clone(execution))?;
                steps::report_erasure(view, id, on.context.now)?;
                EraseStage::Begun
            }
            (ErasePart::Records(records), EraseStage::Begun) => {
                for record in records {
                    match record.erased(id)? {
                        Some(_) => blank_stored(view, id, &record.key())?,
                        None => view.delete_unread(record.clone()),
                    }
                }
                EraseStage::Begun
            }
            (ErasePart::Finish, EraseStage::Begun) => {
                let mut next = Arc::unwrap_or_clone(execution);
                next.set_extension(&Erasure { is_complete: true })?;
                view.put_execution(Arc::new(next));
                EraseStage::Complete
            }
            (_, stage) => stage,
        })
    }
}

/// Removes the reasons that reports of lost work and audit log entries quote about erased executions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EraseReasons {
    /// The erased executions.
    pub execution_ids: Vec<ExecutionId>,
    /// The records, which lie in the system partition.
    pub keys: Vec<RecordKey>,
}

impl PartitionRule for EraseReasons {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.keys.clone()
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        for key in &self.keys {
            if let Some(next) = view.view.get(key).and_then(|record| record.without_reason_of(&self.execution_ids)) {
                view.view.put(next);
            }
        }
        Ok(())
    }
}
