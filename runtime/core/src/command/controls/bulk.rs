//! Commands for bulk jobs, which cancel, replay or reprioritize every execution that matches a filter.
//!
//! A job works in batches, called turns. `keep_bulk` stores the next batch of matching executions, its targets, in the
//! system partition, and `act_in_bulk` then changes each target in its own partition.
//!
//! The jobs are listed in one record, the `BulkRoll`. A job's `order` is its request: the filter and the action.

use super::replay_execution::ReplayAmongMany;
use crate::bulk::{self, EXAMPLES_MAX, KEPT_MAX, RUNNING_MAX};
use crate::command::flow::{FlowView, Halt, On, member_rule};
use crate::command::{
    CancelExecution, ChangePriority, CommandSource, FenceTriple, PartitionRule, ReplayExecution, Subject, mailbox, text,
};
use crate::error::EngineError;
use crate::ids::{BulkId, FlowId};
use crate::log::Notice;
use crate::mailbox::MessageOrder;
use crate::partition::Partition;
use crate::record::bulk::{
    BulkAction, BulkJob, BulkRefusal, BulkRoll, BulkState, IncompleteFlows, ReplayProgress, Target,
};
use crate::record::{Named, RecordKey};
use crate::search::SearchCursor;
use crate::steps::ChildRole;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `act_in_bulk`. Returns true if the job has changed the execution, in this call or an earlier one.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ActInBulk {
    /// The job.
    pub job: Arc<BulkJob>,
    /// The execution.
    pub target: Target,
}

impl PartitionRule for ActInBulk {
    fn subject(&self) -> Subject {
        Subject::Execution(self.target.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.target.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<bool, Halt> {
        let bulk_id = self.job.bulk_id;
        let order = &self.job.order;
        let execution_id = self.target.execution_id;

        let Some(execution) = view.view.find_execution(execution_id) else { return Ok(false) };
        if self.job.has_changed(&execution) {
            return Ok(true);
        }
        // The execution may have changed since the search found it.
        let has_moved_on = execution.replay_count != self.target.replay_count || !order.filter.matches(&execution);
        // Also skip an execution that already has the requested priority.
        if has_moved_on || order.priority == Some(execution.priority) {
            return Ok(false);
        }
        // Cancelling workflows starts their undos, so the same job must not cancel those undos.
        if order.action == BulkAction::Cancel && execution.parent()?.is_some_and(|link| link.role == ChildRole::Undo) {
            return Ok(false);
        }

        let by = format!("bulk job {bulk_id}");
        match order.action {
            BulkAction::Cancel => {
                let source = CommandSource::OperatorOverride;
                let fence = FenceTriple::default();
                let reason = order.reason.clone().unwrap_or(by);
                let notice = Notice::CancelRequested { reason: reason.clone(), source: source.as_str().to_owned() };
                member_rule::decide(
                    &CancelExecution { execution_id, reason, source, fence, if_replays: None },
                    view,
                    on,
                )?;
                view.view.notify_of(execution_id, on.context.now, notice);
            }
            BulkAction::Replay => {
                let replay = ReplayExecution {
                    requested_by: Some(by),
                    reason: order.reason.clone(),
                    ..ReplayExecution::new(execution_id)
                };
                member_rule::decide(&ReplayAmongMany(replay), view, on)?;
                // Preserve order among the replayed executions. A message goes ahead of the failed message that has
                // paused its mailbox, and a flow member waits for the upstreams that this job has replayed too.
                mailbox::keep_ahead_of_poison(&mut view.view, on.context, &self.job, &execution)?;
                member_rule::follow_upstreams(view, on, execution_id, &|upstream| self.job.has_changed(upstream))?;
            }
            BulkAction::Priority => {
                let new_priority = order.priority.unwrap_or(execution.priority);
                member_rule::decide(&ChangePriority { execution_id, new_priority }, view, on)?;
            }
        }

        // Store the job's id on the execution. `has_changed` finds it, so a retried batch does not change the execution
        // twice.
        let mut marked = Arc::unwrap_or_clone(view.view.execution(execution_id)?);
        marked.extras.change(|extras| extras.bulk_id = Some(bulk_id));
        view.view.put_execution(Arc::new(marked));
        Ok(true)
    }
}

/// The results of one batch of a job.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct BulkTurn {
    /// The number of batches that the job had finished when this one began.
    pub number: u64,
    /// The outcome of `act_in_bulk` for each stored target.
    pub acted: Vec<Result<bool, EngineError>>,
    /// The next targets and the cursor after them, or the error with which the search failed permanently.
    pub found: Result<(Vec<Target>, Option<SearchCursor>), EngineError>,
    /// The flows of those targets that their replay leaves incomplete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<Vec<FlowId>>,
    /// The last message that a replay has taken as a target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_message: Option<MessageOrder>,
}

/// Arguments of `keep_bulk`. Returns the affected jobs.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub enum KeepBulk {
    /// Stores a new job. A retry returns the stored job.
    Start(Arc<BulkJob>),
    /// Stops a job after its current batch.
    Cancel(BulkId),
    /// Records the results of a batch and stores the next targets.
    Advance(BulkId, BulkTurn),
    /// Reads the jobs that have not ended.
    ReadOpen,
}

impl PartitionRule for KeepBulk {
    fn subject(&self) -> Subject {
        Subject::Partition(Partition::SYSTEM)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Vec<Arc<BulkJob>>, Halt> {
        let view = &mut view.view;
        let mut roll = Arc::unwrap_or_clone(view.named::<BulkRoll>(&BulkRoll::default().key()).unwrap_or_default());
        let (bulk_id, turn) = match self {
            Self::Start(job) => return Ok(vec![start(view, roll, job)?]),
            Self::ReadOpen => return Ok(roll.open.iter().filter_map(|id| view.named(&BulkJob::key_of(*id))).collect()),
            Self::Cancel(bulk_id) => (*bulk_id, None),
            Self::Advance(bulk_id, turn) => (*bulk_id, Some(turn)),
        };

        let stored = view.named::<BulkJob>(&BulkJob::key_of(bulk_id)).ok_or_else(|| bulk::unknown(bulk_id))?;
        // Comparing the batch number keeps a retry from being counted twice.
        if !stored.state.is_open() || turn.is_some_and(|turn| turn.number != stored.turn) {
            return Ok(vec![stored]);
        }

        let mut job = Arc::unwrap_or_clone(stored);
        match turn {
            Some(turn) => advance(&mut job, turn)?,
            None => job.state = BulkState::Stopping,
        }
        // A job ends only when its stored targets have been handled.
        job.state = match job.state {
            BulkState::Stopping if job.targets.is_empty() => BulkState::Cancelled,
            BulkState::Running if job.targets.is_empty() && job.next.is_none() => BulkState::Completed,
            state => state,
        };

        if !job.state.is_open() {
            job.ended_at = Some(on.context.now);
            roll.open.retain(|id| *id != bulk_id);
            view.put_named(roll);
        }
        view.put_named(job.clone());
        Ok(vec![Arc::new(job)])
    }
}

/// Stores a new job and adds it to the list of jobs. A full list drops its oldest finished job.
fn start(view: &mut View<'_>, mut roll: BulkRoll, job: &Arc<BulkJob>) -> Result<Arc<BulkJob>, EngineError> {
    if let Some(first) = view.named::<BulkJob>(&job.key()) {
        let differs =
            || EngineError::invalid_input("bulk_id: this id belongs to a bulk job with other arguments; use a new id");
        return (first.order == job.order).then_some(first).ok_or_else(differs);
    }
    if roll.open.len() >= RUNNING_MAX {
        let max = RUNNING_MAX as u64;
        return Err(EngineError::ResourceExhausted { pool: "bulk_jobs", max, retry_after_ms: Some(1000) });
    }

    if roll.kept.len() >= KEPT_MAX
        && let Some(oldest) = roll.kept.iter().position(|id| !roll.open.contains(id))
    {
        view.set(BulkJob::key_of(roll.kept.remove(oldest)), None);
    }
    roll.kept.push(job.bulk_id);
    roll.open.push(job.bulk_id);
    view.put_named(roll);
    view.put_named((**job).clone());
    Ok(job.clone())
}

/// Adds the results of a batch to the job's counters, and sets the next targets unless the job is stopping.
fn advance(job: &mut BulkJob, turn: &BulkTurn) -> Result<(), EngineError> {
    let shown = |error: &EngineError| text::fitted(&error.to_string(), text::KIND_BYTES_MAX);
    job.turn += 1;
    for (target, acted) in std::mem::take(&mut job.targets).into_iter().zip(&turn.acted) {
        match acted {
            Ok(true) => job.changed += 1,
            Ok(false) => job.skipped += 1,
            Err(error) => {
                *job.refusals.entry(error.code().to_owned()).or_default() += 1;
                if job.examples.len() < EXAMPLES_MAX {
                    job.examples.push(BulkRefusal { execution_id: target.execution_id, error: shown(error) });
                }
            }
        }
    }

    match &turn.found {
        _ if job.state == BulkState::Stopping => {}
        Ok((targets, next)) => {
            job.targets.clone_from(targets);
            job.matched += targets.len() as u64;
            // Dropping the cursor ends the search once the job has reached its maximum number of executions.
            job.next = next.filter(|_| job.room() > 0);
            if let Some(last) = turn.last_message {
                job.extensions.set(&ReplayProgress(last))?;
            }
            if let Some(flows) = &turn.incomplete {
                let mut all = job.extensions.get::<IncompleteFlows>()?.unwrap_or_default();
                all.count += flows.len() as u64;
                all.examples.extend(flows);
                all.examples.truncate(EXAMPLES_MAX);
                job.extensions.set(&all)?;
            }
        }
        Err(error) => {
            job.state = BulkState::Failed;
            job.error = Some(shown(error));
        }
    }
    Ok(())
}
