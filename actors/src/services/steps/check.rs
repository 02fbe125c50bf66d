//! Implements `check_journals`, which compares each journal with its execution, and each child with its parent.
//!
//! These records are not read from one snapshot, so a flaw is reported only if the execution has not changed meanwhile.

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

/// A page ends once its journals have this many entries.
const ENTRIES_MAX: usize = 10_000;

pub(crate) async fn check_journals(engine: &EngineHandle, args: CheckJournals) -> EngineResult<IndexReconciled> {
    let mut left = page_limit(args.limit.or(Some(LIMIT_DEFAULT)))? as usize;
    let cursor = args.cursor.as_deref().map(str::parse::<ExecutionId>).transpose();
    let cursor =
        cursor.map_err(|_| EngineError::invalid_input("cursor: must be the `next` value of an earlier page"))?;

    let mut outcome = IndexReconciled::default();
    let mut after = cursor.map(|last| last.uuid());
    let mut entries = 0;
    for index in cursor.map_or(0, |last| last.partition())..engine.partition_count() {
        // The cursor applies only to the first partition, so `take` clears it.
        let page = engine.env.backend.list_executions(Partition::flow(index), after.take(), left).await;
        for execution in page.map_err(engine.store_failed(OP))? {
            let is_plain_task = matches!((execution.journal(), execution.parent()), (Ok(None), Ok(None)));
            if !is_plain_task && !execution.is_being_removed() {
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

            // If a mailbox's record is lost, `check_mailboxes` cannot find its messages, but this walk does.
            // The second read confirms that the execution has not changed meanwhile.
            if is_unlisted(engine, &execution).await?
                && read_execution(engine, execution.id).await?.as_ref() == Some(&execution)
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

/// Returns an execution's flaw, unless the execution has changed during the check.
async fn confirmed_flaw(
    engine: &EngineHandle,
    execution: &Arc<Execution>,
    entries: &mut usize,
) -> EngineResult<Option<String>> {
    let flaw = match first_flaw(engine, execution, entries).await {
        Ok(None) => return Ok(None),
        Ok(flaw) => flaw,
        Err(error) if error.code() == "corruption" => Some(error.to_string()),
        Err(error) => return Err(error),
    };
    let is_unchanged = read_execution(engine, execution.id).await?.is_some_and(|later| later == *execution);
    Ok(if is_unchanged { flaw } else { None })
}

/// Returns the first inconsistency, and adds the number of journal entries that it has read to `entries`.
async fn first_flaw(engine: &EngineHandle, execution: &Execution, entries: &mut usize) -> EngineResult<Option<String>> {
    let id = execution.id;
    let home = execution.id.home();
    if let Some(link) = execution.parent()?
        && let Err(violation) = check_child(execution, read_execution(engine, link.id).await?.as_deref())
    {
        return Ok(Some(violation.to_string()));
    }
    if execution.journal()?.is_none() {
        return Ok(None);
    }

    let range = RecordKind::StepEntry.under(id.uuid());
    let mut seqs = Vec::new();
    let mut after = None;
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
async fn read_execution(engine: &EngineHandle, id: ExecutionId) -> EngineResult<Option<Arc<Execution>>> {
    engine.read_one(OP, id.home(), RecordKey::Execution(id.uuid())).await
}
