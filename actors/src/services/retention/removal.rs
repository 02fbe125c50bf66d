//! Sends the commands that delete executions and flows. The [parent module](super) explains the terms.
//!
//! The sweep only proposes candidates. Their partitions check each against the *cutoffs*, which say for each retention
//! rule up to which finish time executions may be deleted.
//!
//! An execution with many records does not fit into one commit. It is first *hidden*, so that readers no longer see it.
//! A cleanup marker then brings the sweep back to it, to *purge* its records page by page.

use crate::engine::EngineHandle;
use futures::future::{join_all, try_join_all};
use leasehold_contract::EngineResult;
use leasehold_core::command::{DismissReminders, PurgeExecution, RemoveExecutions, RemoveFlow};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record, RecordKey};
use leasehold_core::retention::{CleanupMarker, Cutoffs, Reminded};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) const OP: &str = "trim_retention";

/// The most executions in one command, and the most records in one scan. A record may take 64 KiB.
pub(super) const STEP: usize = 64;

/// The most commands in flight. They can share a commit.
pub(super) const AT_ONCE: usize = 16;

/// Counts what one or more turns have done.
#[derive(Default)]
pub(super) struct Work {
    /// The entries and records looked at.
    pub entries: usize,
    pub executions: u64,
    pub flows: u64,
    /// The partitions with a due cleanup marker whose execution or flow is corrupt. Such a marker may stay due.
    pub stuck: BTreeSet<Partition>,
}

/// Passes over a corrupt record and those read with it, so that it cannot stop all removal.
pub(super) fn unless_corrupt<T: Default>(result: EngineResult<T>) -> EngineResult<T> {
    match result {
        Err(error) if error.code() == "corruption" => {
            tracing::warn!(
                %error,
                "retention found a corrupt record and skipped it, along with the other records in its batch; run \
                 `leasehold doctor --deep`"
            );
            Ok(T::default())
        }
        result => result,
    }
}

/// Deletes those of the candidates that are due. A flow member is deleted only with its flow, so that flow becomes a
/// candidate too. `reminded` are the flows that cleanup markers have named.
pub(super) async fn remove_due(
    engine: &EngineHandle,
    cuts: &Arc<Cutoffs>,
    mut ids: Vec<ExecutionId>,
    reminded: BTreeSet<FlowId>,
    work: &mut Work,
) -> EngineResult<()> {
    work.entries += ids.len();
    let mut flows = reminded.clone();

    // Delete the executions, in commands of one partition each. The responses name the flows of any flow members.
    ids.sort_unstable();
    let steps = ids.chunk_by(|one, two| one.home() == two.home()).flat_map(|ids| ids.chunks(STEP));
    let steps: Vec<_> =
        steps.map(|ids| RemoveExecutions { partition: ids[0].home(), ids: ids.to_vec(), cuts: cuts.clone() }).collect();
    for steps in steps.chunks(4 * AT_ONCE) {
        for swept in join_all(steps.iter().map(|step| engine.router.submit(step.clone()))).await {
            let swept = unless_corrupt(swept)?;
            work.executions += swept.executions;
            flows.extend(swept.flows);
        }
    }

    // A flow's members are checked one page for each command. `checked` is the position at which to continue.
    let mut steps: Vec<_> =
        flows.into_iter().map(|flow_id| RemoveFlow { flow_id, cuts: cuts.clone(), checked: None }).collect();
    while !steps.is_empty() {
        let sent = steps.split_off(steps.len().saturating_sub(AT_ONCE));
        let outcomes = join_all(sent.iter().map(|step| engine.router.submit(step.clone()))).await;
        for (step, swept) in sent.into_iter().zip(outcomes) {
            let Some(swept) = unless_corrupt(swept.map(Some))? else {
                work.stuck.extend(reminded.contains(&step.flow_id).then(|| engine.flow_home(step.flow_id)));
                continue;
            };
            work.entries += 1 + swept.executions as usize;
            work.executions += swept.executions;
            work.flows += u64::from(swept.begun);
            steps.extend(swept.checked.map(|checked| RemoveFlow { checked: Some(checked), ..step }));
        }
    }
    Ok(())
}

/// Acts on due cleanup markers, then dismisses them.
pub(super) async fn handle_markers(
    engine: &EngineHandle,
    cuts: &Arc<Cutoffs>,
    due: Vec<DismissReminders>,
    work: &mut Work,
) -> EngineResult<()> {
    let mut ids = Vec::new();
    let mut flows = BTreeSet::new();
    let mut hidden = Vec::new();

    // Sort the markers into executions, flows, and hidden executions whose records remain.
    for CleanupMarker { of, .. } in due.iter().flat_map(|step| &step.reminders).map(Arc::as_ref) {
        match of {
            Reminded::Execution(id) | Reminded::Failure(id) => ids.push(*id),
            Reminded::Remains(id) => hidden.push(*id),
            Reminded::Flow(id) | Reminded::FlowRemains(id) | Reminded::FlowAgain(id) => _ = flows.insert(*id),
            // An idempotency key needs no step here beyond dismissing its marker.
            Reminded::Key(_) => work.entries += 1,
        }
    }

    remove_due(engine, cuts, ids, flows, work).await?;

    // Purge only some hidden executions. The others keep their cleanup markers for the next turn.
    hidden.truncate(AT_ONCE);
    for (id, purged) in hidden.iter().zip(join_all(hidden.iter().map(|id| purge(engine, *id))).await) {
        match unless_corrupt(purged.map(Some))? {
            Some(read) => work.entries += read,
            None => _ = work.stuck.insert(id.home()),
        }
    }

    try_join_all(due.into_iter().map(|step| engine.router.submit(step))).await.map(drop)
}

/// Deletes one page of each kind of record that a hidden execution has. Returns the number of records read.
async fn purge(engine: &EngineHandle, execution_id: ExecutionId) -> EngineResult<usize> {
    let home = execution_id.home();
    let mut step = PurgeExecution { execution_id, ended_at: None, records: Vec::new(), last: true };
    let found = engine.read_one::<Execution>(OP, home, RecordKey::Execution(execution_id.uuid())).await?;
    if let Some(execution) = found.filter(|found| found.is_being_removed()) {
        let backend = &engine.env.backend;
        step.ended_at = execution.ended_at();
        if execution.total_attempt_count > 1 {
            let attempts = backend.list_attempts(execution_id, None, STEP).await.map_err(engine.store_failed(OP))?;
            step.last = attempts.len() < STEP;
            step.records.extend(attempts.into_iter().map(Record::Attempt));
        }
        for kind in execution.ranges() {
            let page = backend.scan_kept(home, kind.under(execution_id.uuid()), None, STEP).await;
            let page = page.map_err(engine.store_failed(OP))?;
            step.last &= page.len() < STEP;
            step.records.extend(page.into_iter().map(Record::stand_in));
        }
    }
    let read = 1 + step.records.len();
    engine.router.submit(step).await?;
    Ok(read)
}
