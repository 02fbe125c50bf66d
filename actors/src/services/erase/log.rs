//! Removes the failure and cancellation reasons from the events of erased executions.
//!
//! Events are not indexed by execution. So erasure scans the partition's event log for the whole lifetime of the
//! execution, which takes longer for a long-lived execution in a busy store.

use super::OP;
use crate::engine::EngineHandle;
use crate::services::search::seek;
use leasehold_backend::{LoggedEvent, PAGE_MAX};
use leasehold_contract::EngineResult;
use leasehold_core::event::EventId;
use leasehold_core::record::Execution;
use leasehold_core::steps::StoredStep;
use leasehold_core::time::TimestampMs;

/// Removes the reasons from the events of these executions, one partition at a time.
pub(super) async fn blank(engine: &EngineHandle, executions: &[&Execution]) -> EngineResult<()> {
    let mut executions = executions.to_vec();
    executions.sort_unstable_by_key(|execution| (execution.id.home(), execution.spec.created_at));
    for neighbours in executions.chunk_by(|one, two| one.id.home() == two.id.home()) {
        blank_partition(engine, neighbours).await?;
    }
    Ok(())
}

/// Scans one partition's log, and reads no part of it twice. The executions must be sorted by creation time.
async fn blank_partition(engine: &EngineHandle, executions: &[&Execution]) -> EngineResult<()> {
    let backend = &engine.env.backend;
    // The id and the time of the last entry that has been read.
    let mut after = EventId { epoch: 0, number: 0 };
    let mut read_until = TimestampMs(i64::MIN);
    for execution in executions {
        let home = execution.id.home();
        let created_at = execution.spec.created_at;

        // Skip ahead to the execution's creation, unless the scan has already passed it.
        if read_until < created_at {
            after = after.max(seek(engine, home, created_at).await?);
        }

        // Read on to its last event with a reason. Each page is checked against all executions, since it is read only
        // once.
        let last_at = last_reason_at(engine, execution).await?;
        while read_until <= last_at {
            let page = engine.env.search.read(backend.read_events(home, Some(after), PAGE_MAX)).await;
            let page = page.map_err(engine.store_failed(OP))?;
            let Some(last) = page.last() else { return Ok(()) };
            after = last.id;
            read_until = last.event.at;
            for LoggedEvent { id, mut event } in page {
                // An id can be reused after a removal, even in another namespace.
                let is_own = |one: &&Execution| one.id == event.execution_id && one.spec.created_at <= event.at;
                if executions.iter().any(is_own) && event.blank() {
                    backend.blank_event(home, id).await.map_err(engine.store_failed(OP))?;
                }
            }
        }
    }
    Ok(())
}

/// Returns the time after which no event of an execution has a reason.
///
/// The last journal entry counts too, because a failed undo changes only the journal and not the execution's record.
async fn last_reason_at(engine: &EngineHandle, execution: &Execution) -> EngineResult<TimestampMs> {
    let changed_at = execution.last_mutation_at.max(execution.last_transition_at);
    let Some(journal) = execution.journal()? else { return Ok(changed_at) };
    let key = StoredStep::key_of(execution.id, journal.length);
    let last = engine.load_named::<StoredStep>(OP, execution.id.home(), key).await?;
    Ok(last.map_or(changed_at, |last| last.shown_blank().at.max(changed_at)))
}
