//! Implements `check_journals`.
//!
//! The reads of one execution are no snapshot. So a finding counts only if the execution has not changed.

use super::page::{READ_ENTRIES, with_value};
use crate::engine::EngineHandle;
use crate::services::actors::check::is_unlisted;
use crate::services::limits::pages::page_limit;
use leasehold_contract::{CheckJournals, EngineError, EngineResult, IndexFlaw, IndexFlawKind, IndexReconciled};
use leasehold_core::ids::ExecutionId;
use leasehold_core::invariant::{check_child, check_journal};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Named, RecordKey, RecordKind};
use leasehold_core::steps::{StoredStep, timer_key};
use std::sync::Arc;

const OP: &str = "check_journals";

/// The executions of a page by default.
const LIMIT_DEFAULT: u32 = 1000;

/// A page ends with the journal that reaches so many entries.
const ENTRIES_MAX: usize = 10_000;

pub(crate) async fn check_journals(engine: &EngineHandle, args: CheckJournals) -> EngineResult<IndexReconciled> {
    let mut left = page_limit(args.limit.or(Some(LIMIT_DEFAULT)))? as usize;
    let cursor = args.cursor.as_deref().map(str::parse::<ExecutionId>).transpose();
    let cursor =
        cursor.map_err(|_| EngineError::invalid_input("cursor: must be the `next` value of an earlier page"))?;
    let (mut outcome, mut after, mut entries) = (IndexReconciled::default(), cursor.map(|last| last.uuid()), 0);
    for index in cursor.map_or(0, |last| last.partition())..engine.partition_count() {
        let page = engine.env.backend.list_executions(Partition::flow(index), after.take(), left).await;
        for execution in page.map_err(engine.store_failed(OP))? {
            let has_none = matches!((execution.journal(), execution.parent()), (Ok(None), Ok(None)));
            if !has_none && !execution.is_being_removed() {
                outcome.processed += 1;
                if let Some(flaw) = confirmed_flaw(engine, &execution, &mut entries).await? {
                    tracing::warn!(
                        execution = %execution.id,
                        flaw,
                        "a journal is damaged; this check cannot repair it, so the workflow may be unable to resume"
                    );
                    let place = format!("the journal ({flaw})");
                    outcome.flaws.push(IndexFlaw::new(IndexFlawKind::Damaged, place, Some(execution.id), false));
                }
            }
            // Only a walk over executions finds the messages of a lost mailbox.
            if is_unlisted(engine, &execution).await?
                && stored(engine, execution.id).await?.as_ref() == Some(&execution)
            {
                let place = "the mailbox, which does not list".to_owned();
                outcome.flaws.push(IndexFlaw::new(IndexFlawKind::Damaged, place, Some(execution.id), false));
            }
            left -= 1;
            if left == 0 || entries >= ENTRIES_MAX {
                outcome.next = Some(execution.id.plain());
                return Ok(outcome);
            }
        }
    }
    Ok(outcome)
}

/// Returns the flaw of an execution that no change under way explains.
async fn confirmed_flaw(
    engine: &EngineHandle,
    execution: &Arc<Execution>,
    entries: &mut usize,
) -> EngineResult<Option<String>> {
    let flaw = match flaw(engine, execution, entries).await {
        Ok(None) => return Ok(None),
        Ok(flaw) => flaw,
        Err(error) if error.code() == "corruption" => Some(error.to_string()),
        Err(error) => return Err(error),
    };
    let is_unchanged = stored(engine, execution.id).await?.is_some_and(|later| later == *execution);
    Ok(flaw.filter(|_| is_unchanged))
}

async fn flaw(engine: &EngineHandle, execution: &Execution, entries: &mut usize) -> EngineResult<Option<String>> {
    let (id, home) = (execution.id, execution.id.home());
    if let Some(link) = execution.parent()?
        && let Err(violation) = check_child(execution, stored(engine, link.id).await?.as_deref())
    {
        return Ok(Some(violation.to_string()));
    }
    if execution.journal()?.is_none() {
        return Ok(None);
    }
    let (range, mut seqs, mut after) = (RecordKind::StepEntry.under(id.uuid()), Vec::new(), None);
    loop {
        let page = engine.scan_named::<StoredStep>(OP, home, range, after.as_ref(), READ_ENTRIES).await?;
        *entries += page.len();
        for step in &page {
            with_value(engine, execution, step).await?;
            seqs.push(step.seq());
        }
        if page.len() < READ_ENTRIES {
            break;
        }
        after = page.last().map(|step| step.key());
    }
    let has_timer = engine.read(OP, home, &[timer_key(id)]).await?.pop().flatten().is_some();
    Ok(check_journal(execution, &seqs, has_timer).err().map(|violation| violation.to_string()))
}

/// Reads an execution, also one that is being removed.
async fn stored(engine: &EngineHandle, id: ExecutionId) -> EngineResult<Option<Arc<Execution>>> {
    engine.read_one(OP, id.home(), RecordKey::Execution(id.uuid())).await
}
