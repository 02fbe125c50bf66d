//! Removes finished executions whose retention has expired, together with their dependent records.
//!
//! A small execution is deleted in one step. A larger one is hidden first, and `PurgeExecution` then deletes its
//! records in batches. If an execution must stay longer, a cleanup marker tells the retention duty when to look at it
//! again.
//!
//! That duty's sweep finds the candidates. Its cut-offs give, for each retention rule, the finish time up to which
//! executions have expired.

use super::markers::{discard, free_key, set_marker};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::partition_rule::PartitionRule;
use crate::command::{Subject, mailbox};
use crate::error::EngineError;
use crate::ids::{AttemptIndex, ExecutionId, FlowId};
use crate::partition::Partition;
use crate::record::{
    AttemptKey, BlobKey, BlobKind, Execution, Named, Record, RecordKey, ResultRef, WaitKey, WaitRecord,
};
use crate::retention::{CleanupMarker, Cutoffs, Horizon, KeptFailures, Reminded};
use crate::time::TimestampMs;
use crate::view::View;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The maximum number of attempts that are deleted in the same step as their execution.
const ATTEMPTS_AT_ONCE: u32 = 8;

/// The delay before rechecking an execution that is due for removal but still busy.
const BUSY_MS: u64 = 10_000;

/// Removes the candidates that are due. Flow members are skipped, because they are removed with their flow.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RemoveExecutions {
    /// The partition.
    pub partition: Partition,
    /// The candidates.
    pub ids: Vec<ExecutionId>,
    /// The retention rules, with the cut-offs of this sweep.
    pub cuts: Arc<Cutoffs>,
}

/// The outcome of [`RemoveExecutions`].
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Swept {
    /// The number of executions that can no longer be found.
    pub executions: u64,
    /// The flows of the members among the candidates.
    pub flows: BTreeSet<FlowId>,
}

impl PartitionRule for RemoveExecutions {
    fn subject(&self) -> Subject {
        Subject::Partition(self.partition)
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.ids.iter().map(|id| RecordKey::Execution(id.uuid())).chain([Horizon::record_key()]).collect()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Swept, Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let mut swept = Swept::default();
        let failures = self.cuts.rules.kept_failures()?;

        for id in &self.ids {
            let Ok(execution) = view.execution(*id) else { continue };
            if let Some(flow_id) = execution.flow_id {
                swept.flows.insert(flow_id);
                continue;
            }

            let is_released = is_past_retention(view, &execution, &self.cuts, &failures, now);
            if is_due(view, &execution, is_released, now) && is_idle(view, &execution, &self.cuts)? {
                remove(view, &execution, now);
                swept.executions += 1;
            }
        }
        Ok(swept)
    }
}

/// Returns true if the retention rule of its lane no longer keeps the execution.
///
/// Returns false if the execution has its own retention period, which `is_due` checks instead.
///
/// Leaves a cleanup marker if only the longer retention of failures keeps it.
pub(super) fn is_past_retention(
    view: &mut View<'_>,
    execution: &Execution,
    cuts: &Cutoffs,
    failures: &KeptFailures,
    now: TimestampMs,
) -> bool {
    if execution.own_retention_ms().is_some() {
        return false;
    }

    if !cuts.cover(execution) {
        // The rule still keeps it. But an actor's completed message without a journal may go earlier, at `brief_until`,
        // unless its lane has its own rule.
        let is_over = execution.brief_until().is_some_and(|until| until <= now);
        // If its links to other executions cannot be read, it stays.
        return is_over
            && !cuts.rules.lanes.contains_key(&execution.lane_id)
            && !links_to_copies(view, execution).unwrap_or(true);
    }

    let Some(due_at) = failures.until(&cuts.rules, execution).filter(|until| now.max(cuts.at) < *until) else {
        return true;
    };
    set_marker(view, CleanupMarker { due_at, of: Reminded::Failure(execution.id) });
    false
}

/// Returns true if a message has exchanged values with an execution outside its mailbox.
///
/// A purge of the actor finds that execution only through the message, so the message must not be removed early.
fn links_to_copies(view: &mut View<'_>, message: &Execution) -> Result<bool, EngineError> {
    // `tells` are the executions that this message started, and `told_by` is the message that started it.
    let tells = message.tells()?;
    if message.has_parent() || message.told_by()?.is_some() || tells.iter().any(|id| id.home() != message.id.home()) {
        return Ok(true);
    }

    let own = message.message()?.map(|link| link.address);
    for told in tells.into_iter().filter_map(|id| view.find_execution(id)) {
        if told.message()?.map(|link| link.address) != own {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns true if a finished execution may be removed. `is_released` means that its lane or flow no longer keeps it.
pub(super) fn is_due(view: &mut View<'_>, execution: &Execution, is_released: bool, now: TimestampMs) -> bool {
    if execution.ended_at().is_none() || !(is_released || execution.own_retention_ms().is_some()) {
        return false;
    }
    let Some(due_at) = execution.kept_until().filter(|until| now < *until) else { return true };
    // An execution that finished before format 3 has no cleanup marker yet.
    set_marker(view, CleanupMarker { due_at, of: Reminded::Execution(execution.id) });
    false
}

/// Returns false, and leaves a cleanup marker, while an execution is settling, trimming its journal or pausing a
/// mailbox.
pub(super) fn is_idle(view: &mut View<'_>, execution: &Execution, cuts: &Cutoffs) -> Result<bool, EngineError> {
    let is_busy = (execution.vector().is_terminal() && !execution.is_settled()?)
        || execution.journal()?.is_some_and(|journal| journal.has_timer)
        || mailbox::is_poison(view, execution)?;
    if is_busy {
        set_marker(view, CleanupMarker { due_at: cuts.at.plus(BUSY_MS), of: Reminded::Execution(execution.id) });
    }
    Ok(!is_busy)
}

/// Raises the partition's horizon, the latest finish time of anything removed, to `ended_at`.
pub(super) fn raise_horizon(view: &mut View<'_>, ended_at: Option<TimestampMs>) {
    let reached = view.named::<Horizon>(&Horizon::record_key()).map(|horizon| horizon.up_to);
    if let Some(up_to) = ended_at.filter(|_| reached < ended_at) {
        view.put_named(Horizon { up_to });
    }
}

/// Deletes an ended execution, or hides it if its records must be scanned for.
pub(super) fn remove(view: &mut View<'_>, execution: &Execution, now: TimestampMs) {
    raise_horizon(view, execution.ended_at());
    // `ranges` lists the kinds of dependent records that only a scan can find. Without any, all keys are known.
    if execution.ranges().is_empty() && execution.total_attempt_count <= ATTEMPTS_AT_ONCE {
        // The last attempt is stored inside the execution, so it has no record of its own.
        for index in (0..execution.total_attempt_count.saturating_sub(1)).map(AttemptIndex) {
            discard(view, RecordKey::Attempt(AttemptKey { execution: execution.id.uuid(), index }));
        }
        return delete(view, execution, now);
    }

    let mut hidden = Execution { flow_id: None, ..execution.clone() };
    hidden.extras.change(|extras| extras.being_removed = true);
    view.put_execution(Arc::new(hidden));
    if execution.waits.is_some() {
        discard(view, WaitKey::Waits(execution.id.uuid()));
    }
}

/// Deletes an execution's own record, its payload and its result, and frees its idempotency key.
fn delete(view: &mut View<'_>, execution: &Execution, now: TimestampMs) {
    let id = execution.id.uuid();
    view.set(RecordKey::Execution(id), None);
    view.put_blob(BlobKey { execution: id, kind: BlobKind::Payload }, None);
    if let Some(ResultRef::Stored(_)) = execution.result {
        view.put_blob(BlobKey { execution: id, kind: BlobKind::Result }, None);
    }
    if let Some(key) = execution.held_key() {
        free_key(view, key, now);
    }
}

/// Deletes records of a hidden execution. Nothing adds to them, so a scan of the store finds them all.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct PurgeExecution {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its finish time, which tells it apart from a later execution with the same id.
    pub ended_at: Option<TimestampMs>,
    /// The next batch of its attempts and other dependent records.
    pub records: Vec<Record>,
    /// True for the final batch, which also deletes the execution.
    pub last: bool,
}

impl PartitionRule for PurgeExecution {
    fn subject(&self) -> Subject {
        Subject::Partition(self.execution_id.home())
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let Some(execution) = view.find_execution(self.execution_id).filter(|found| found.is_being_removed()) else {
            discard(view, CleanupMarker::at_once(Reminded::Remains(self.execution_id)).key());
            return Ok(());
        };
        if execution.ended_at() != self.ended_at {
            return Ok(());
        }

        for record in &self.records {
            if let Record::Wait(WaitRecord::Waitpoint(waitpoint)) = record {
                // A waitpoint has a second record, which finds its execution by the waitpoint's id.
                view.set_derived(Some(Record::Wait(WaitRecord::WaitpointOwner(Arc::new(waitpoint.owner())))), None);
            }
            view.set_derived(Some(record.clone()), None);
        }
        if self.last {
            delete(view, &execution, on.context.now);
        }
        Ok(())
    }
}
