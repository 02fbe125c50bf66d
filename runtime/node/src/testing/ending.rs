//! Finds out what is left to do for an execution that has ended, so that a wait for it also covers its undos.

use crate::EngineHandle;
use leasehold_contract::{EngineError, EngineResult, Maintenance};
use leasehold_core::error::BackendErrorKind;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{Record, RecordKey};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The real time in which a cancelled handler may store its last steps. Then skipped time lapses its lease.
const GRACE: Duration = Duration::from_secs(1);

/// The state of an execution after its end.
pub(super) enum Ending {
    /// Its handler still runs, and may store a step with an undo.
    HandlerStops,
    /// It has children to cancel or undos to run.
    Unwinds,
    Over,
}

/// The time at which each ended execution was first seen with a running handler.
#[derive(Debug, Default)]
pub(super) struct Endings(Mutex<BTreeMap<ExecutionId, Instant>>);

impl Endings {
    pub async fn of(&self, engine: &EngineHandle, id: ExecutionId) -> EngineResult<Ending> {
        let keys = [RecordKey::Execution(id.uuid())];
        let loaded = engine.env().backend.load(id.home(), &keys, &[]).await;
        let loaded = loaded.map_err(|error| EngineError::Transport {
            backend: engine.backend_label(),
            kind: BackendErrorKind::Other,
            message: error.to_string(),
        })?;
        let execution = loaded.records.iter().flatten().find_map(Record::as_execution);
        let Some(execution) = execution else { return Ok(Ending::Over) };
        let Some(journal) = execution.journal()? else { return Ok(Ending::Over) };
        let mut seen = self.0.lock().await;
        if execution.lingers_until()?.is_none() {
            seen.remove(&id);
            return Ok(if journal.is_unwinding() { Ending::Unwinds } else { Ending::Over });
        }
        let since = seen.entry(id).or_insert_with(Instant::now);
        Ok(if since.elapsed() < GRACE { Ending::HandlerStops } else { Ending::Unwinds })
    }
}
