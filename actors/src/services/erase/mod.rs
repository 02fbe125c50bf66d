//! Implements `erase_executions`, which removes the values of settled executions. See `docs/design/data.md#erasure`.
//!
//! ```text
//! mark and blank each execution ─▶ its other records ─▶ its events ─▶ losses, audit, samples ─▶ mark as complete
//! ```
//!
//! Erasing *blanks* the values, and keeps the records that held them. The fourth stage removes failure and cancellation
//! reasons from the records of lost work, the audit log and the nodes' error samples (`notes.rs`).
//!
//! No stage stores its progress. After an interruption, the caller repeats the call, which skips what is already blank.
//!
//! Events are found by their time, so some may be missed if the store's clock was set back during the execution's
//! lifetime.
//!
//! A database's own files can keep erased data until they are rewritten:
//!
//! * SQLite keeps it in its WAL until the server stops, and can leave fragments when it moves rows between pages.
//! * PostgreSQL keeps it in its WAL and in dead rows.
//! * Valkey keeps it in its AOF. A deleted stream entry also stays in memory and in RDB files until retention has
//!   deleted the events around it.
//! * Django's outbox on SQLite keeps a sent task's arguments for a minute, or for an hour in WAL mode.

mod copies;
mod log;
mod notes;
mod records;

pub(crate) use notes::{FORGET_SAMPLES, forget_samples_here};

use crate::engine::EngineHandle;
use futures::future::try_join_all;
use leasehold_contract::{
    ERASE_IDS_MAX, EngineError, EngineResult, EraseExecutions, EraseOutcome, ErasedExecution, ExecutionsErased,
};
use leasehold_core::command::{Erase, ErasePart, EraseStage};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::Execution;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const OP: &str = "erase_executions";

/// The most executions that are erased concurrently. Their commands share commits.
const AT_ONCE: usize = 8;

/// An execution, with the stage that its erasure has reached after [`begin`].
type Target = (Arc<Execution>, EraseStage);

pub(crate) async fn erase_executions(engine: &EngineHandle, args: EraseExecutions) -> EngineResult<ExecutionsErased> {
    let count = args.execution_ids.len();
    if count > ERASE_IDS_MAX {
        let detail = format!(
            "execution_ids: at most {ERASE_IDS_MAX} are allowed, but got {count}; send the rest in another call"
        );
        return Err(EngineError::invalid_input(detail));
    }

    let ids = Vec::from_iter(BTreeSet::from_iter(&args.execution_ids));
    let mut targets = BTreeMap::new();
    for ids in ids.chunks(AT_ONCE) {
        let found = try_join_all(ids.iter().map(|id| begin(engine, **id, &args))).await?;
        targets.extend(found.into_iter().flatten().map(|target| (target.0.id, target)));
    }
    if !args.dry_run {
        complete(engine, &targets).await?;
    }

    // Report in the caller's order, including any repeated ids.
    let is_taken = |id: ExecutionId| targets.get(&id).is_some_and(|(_, stage)| *stage != EraseStage::Unsettled);
    let mut items = Vec::with_capacity(count);
    for id in &args.execution_ids {
        let Some((execution, stage)) = targets.get(id) else {
            items.push(ErasedExecution::new(*id, EraseOutcome::NotFound));
            continue;
        };
        let mut item = ErasedExecution::new(*id, outcome(*stage, args.dry_run));
        if is_taken(*id) {
            copies::list(engine, execution, &is_taken, &mut item).await?;
        }
        items.push(item);
    }
    Ok(ExecutionsErased::new(items))
}

const fn outcome(stage: EraseStage, is_dry: bool) -> EraseOutcome {
    match stage {
        EraseStage::Absent => EraseOutcome::NotFound,
        EraseStage::Unsettled => EraseOutcome::NotSettled,
        EraseStage::Ready | EraseStage::Begun if is_dry => EraseOutcome::WouldErase,
        EraseStage::Ready | EraseStage::Begun => EraseOutcome::Erased,
        EraseStage::Complete => EraseOutcome::AlreadyErased,
    }
}

/// Sends one part of an erasure to the execution's partition, and returns the stage that the erasure has reached.
async fn step(engine: &EngineHandle, execution: &Execution, part: ErasePart) -> EngineResult<EraseStage> {
    engine.router.submit(Erase { execution_id: execution.id, created_at: execution.spec.created_at, part }).await
}

/// Marks an execution as erased, or only looks in a dry run. Returns `None` if the caller's namespace has no such
/// execution.
async fn begin(engine: &EngineHandle, id: ExecutionId, args: &EraseExecutions) -> EngineResult<Option<Target>> {
    let is_own = |found: &Arc<Execution>| args.namespace.as_ref().is_none_or(|own| *own == found.spec.namespace);
    let Some(seen) = engine.find(OP, id).await?.filter(is_own) else { return Ok(None) };
    let stage = step(engine, &seen, if args.dry_run { ErasePart::Look } else { ErasePart::Begin }).await?;
    if stage == EraseStage::Absent {
        return Ok(None);
    }
    // Read it again, because it may have gained attempts, steps or a stream before it was marked. Another `created_at`
    // would mean that its id has been reused.
    let marked = engine.find(OP, id).await?.filter(|found| found.spec.created_at == seen.spec.created_at);
    Ok(Some((marked.unwrap_or(seen), stage)))
}

/// Blanks the values that are stored outside the executions' own records, and then marks the erasures as complete.
async fn complete(engine: &EngineHandle, targets: &BTreeMap<ExecutionId, Target>) -> EngineResult<()> {
    let in_stages = |stages: &[EraseStage]| -> Vec<&Execution> {
        targets.values().filter(|(_, stage)| stages.contains(stage)).map(|(execution, _)| &**execution).collect()
    };
    let begun = in_stages(&[EraseStage::Begun]);
    for some in begun.chunks(AT_ONCE) {
        try_join_all(some.iter().map(|execution| records::blank(engine, execution))).await?;
    }
    log::blank(engine, &begun).await?;
    // A `Loss` record is written through an intent, so it may have arrived after an earlier erasure completed.
    notes::blank(engine, &in_stages(&[EraseStage::Begun, EraseStage::Complete])).await?;
    try_join_all(begun.iter().map(|execution| step(engine, execution, ErasePart::Finish))).await.map(drop)
}
