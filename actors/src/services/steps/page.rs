//! Implements `list_steps`, which reads a page of a workflow's journal from the store.
//!
//! Entries never change, so a page is consistent although it takes several reads. They are deleted only by a restart of
//! the workflow, an erasure of its personal data, or retention. Each of those changes the execution's record first, so
//! a second read of that record tells a deleted entry from a lost one.

use crate::engine::EngineHandle;
use crate::engine::records::missing;
use leasehold_contract::{EngineError, EngineResult, ListSteps, StepEntry, StepPage};
use leasehold_core::record::{Execution, Record};
use leasehold_core::steps::{PAGE_BYTES, StepBytes, StoredStep};

const OP: &str = "list_steps";

/// The most entries of a page.
const LIMIT_MAX: u32 = 10_000;

/// The most entries of one read. Each may take 64 KiB, and as much again for its undo.
pub(super) const READ_ENTRIES: usize = 128;

pub(crate) async fn list_steps(engine: &EngineHandle, args: ListSteps) -> EngineResult<StepPage> {
    let limit = args.limit.unwrap_or(LIMIT_MAX);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: must be from 1 to {LIMIT_MAX}, but is {limit}")));
    }

    let _permit = engine.env.tails.catch_up(&*engine.env.clock).await?;
    let mut execution = engine.get(OP, args.execution_id).await?;
    loop {
        let error = match read(engine, &execution, args.after.unwrap_or(0), limit).await {
            Err(error) if error.code() == "corruption" => error,
            page => return page,
        };

        // A missing record is corruption only if no restart, erasure or removal explains it. Otherwise read again.
        let later = engine.get(OP, args.execution_id).await?;
        let is_same = later.spec.created_at == execution.spec.created_at && later.is_erased() == execution.is_erased();
        // A restart shows as a new floor, which is the first of the bounds.
        if is_same && bounds(&later)?.0 == bounds(&execution)?.0 {
            return Err(error);
        }
        execution = later;
    }
}

/// Returns the journal's *floor*, the first entry that counts after a restart, and its length.
fn bounds(execution: &Execution) -> EngineResult<(u64, u64)> {
    Ok(execution.journal()?.map_or((1, 0), |journal| (journal.floor, journal.length)))
}

/// Reads up to `limit` entries that follow `after`. Fails with `corruption` if a record is missing.
async fn read(engine: &EngineHandle, execution: &Execution, after: u64, limit: u32) -> EngineResult<StepPage> {
    let id = execution.id;
    let (floor, length) = bounds(execution)?;
    let mut page = StepPage::new(floor, length, Vec::new());
    page.parent_id = execution.parent()?.map(|parent| parent.id);
    let mut seqs = (after.saturating_add(1).max(floor)..=length).take(limit as usize);
    let mut bytes = 0;
    'page: loop {
        let keys: Vec<_> = seqs.by_ref().take(READ_ENTRIES).map(|seq| StoredStep::key_of(id, seq)).collect();
        if keys.is_empty() {
            break;
        }
        for (key, record) in keys.iter().zip(engine.read(OP, id.home(), &keys).await?) {
            let step = record.and_then(|record| record.named::<StoredStep>()).ok_or_else(|| missing(key))?;
            bytes += step.size();
            // A page takes its first entry whatever the size, so that the caller always advances.
            if bytes > PAGE_BYTES && !page.items.is_empty() {
                break 'page;
            }
            page.items.push(with_value(engine, execution, &step).await?);
        }
    }
    page.next = page.items.last().map(|last| last.seq).filter(|last| *last < length);
    Ok(page)
}

/// Returns an entry with all parts of its value. Fails with `corruption` if one is missing.
pub(super) async fn with_value(
    engine: &EngineHandle,
    execution: &Execution,
    step: &StoredStep,
) -> EngineResult<StepEntry> {
    if execution.is_erased() {
        return Ok(step.shown_blank());
    }
    let parts = engine.read(OP, execution.id.home(), &step.part_keys()).await?;
    step.shown(&parts.iter().flatten().filter_map(Record::named::<StepBytes>).collect::<Vec<_>>())
}
