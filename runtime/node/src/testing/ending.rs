//! Finds out what is left to do for an execution that has ended, so that a test's wait for it also covers its undos.
//!
//! A [skip](super::skip) is one call that moves the test's clock forward. It asks this module whether it may stop.

use crate::embed::EngineHandle;
use leasehold_backend::StoreError;
use leasehold_contract::{EngineError, EngineResult, Maintenance, Streams};
use leasehold_core::error::BackendErrorKind;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{Execution, Record, RecordKey};
use leasehold_core::steps::{EntryKind, ListSteps};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The real time that a cancelled handler gets to store its last steps. After that, skipped time expires its lease.
const GRACE: Duration = Duration::from_secs(1);

/// A worker declines a task for which it has no handler. After this many declines of an undo in one skip, no worker is
/// assumed to have one. One decline is not enough, because another worker may have the handler.
const DECLINES_MAX: u32 = 20;

/// The state of an execution after its end.
pub(super) enum Ending {
    /// Its handler still runs, and may store a step with an undo.
    HandlerStops,
    /// It has children to cancel or undos to run.
    Unwinds,
    /// Nothing is left to do.
    Over,
}

/// The time at which each ended execution was first seen with a running handler.
#[derive(Debug, Default)]
pub(super) struct Endings(Mutex<BTreeMap<ExecutionId, Instant>>);

impl Endings {
    /// Returns what is left to do for an execution that has ended.
    pub async fn of(&self, engine: &EngineHandle, id: ExecutionId) -> EngineResult<Ending> {
        let Some(execution) = load(engine, id).await? else { return Ok(Ending::Over) };
        let Some(journal) = execution.journal()? else { return Ok(Ending::Over) };
        let mut seen = self.0.lock().await;
        // `lingers_until` is set while the undos wait for a handler that was still running when the execution ended.
        if execution.lingers_until()?.is_none() {
            seen.remove(&id);
            return Ok(if journal.is_unwinding() { Ending::Unwinds } else { Ending::Over });
        }
        let since = seen.entry(id).or_insert_with(Instant::now);
        Ok(if since.elapsed() < GRACE { Ending::HandlerStops } else { Ending::Unwinds })
    }
}

/// The number of declines that each undo had when one skip first saw it.
#[derive(Default)]
pub(super) struct Declines(BTreeMap<ExecutionId, u32>);

impl Declines {
    /// Returns true if workers keep declining the execution's open undo. The engine would offer it to them forever.
    pub async fn undo_has_no_handler(&mut self, engine: &EngineHandle, id: ExecutionId) -> EngineResult<bool> {
        let Some(undo) = open_undo(engine, id).await? else { return Ok(false) };
        let Some(wait) = undo.unhandled()? else { return Ok(false) };
        Ok(wait.count >= *self.0.entry(undo.id).or_insert(wait.count) + DECLINES_MAX)
    }
}

/// Loads the undo that was started last, unless it has ended. Undos run one at a time.
async fn open_undo(engine: &EngineHandle, id: ExecutionId) -> EngineResult<Option<Execution>> {
    let mut args = ListSteps::new(id);
    let mut last = None;
    loop {
        let page = engine.list_steps(args).await?;
        let spawn = page.items.iter().rfind(|entry| entry.kind == EntryKind::Spawn && entry.undoes.is_some());
        last = spawn.and_then(|spawn| spawn.child_id).or(last);
        args.after = page.next;
        if page.next.is_none() {
            break;
        }
    }

    let Some(undo) = last else { return Ok(None) };
    Ok(load(engine, undo).await?.filter(|undo| !undo.vector().is_terminal()))
}

async fn load(engine: &EngineHandle, id: ExecutionId) -> EngineResult<Option<Execution>> {
    let keys = [RecordKey::Execution(id.uuid())];
    let loaded = engine.env().backend.load(id.home(), &keys, &[]).await;
    let loaded = loaded.map_err(|error| store_failed(engine, &error))?;
    Ok(loaded.records.iter().flatten().find_map(Record::as_execution).map(|found| Execution::clone(found)))
}

pub(super) fn store_failed(engine: &EngineHandle, error: &StoreError) -> EngineError {
    EngineError::Transport {
        backend: engine.backend_label(),
        kind: BackendErrorKind::Other,
        message: error.to_string(),
    }
}
