//! Stores the name of a limit after its definition. A repeat of the create adds a name that is missing.

use crate::engine::EngineHandle;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::command::NameLimit;
use leasehold_core::record::limits::LimitId;

/// Refuses a wrong name, before anything is stored.
pub(super) fn check(engine: &EngineHandle, limit: LimitId, name: Option<&str>) -> EngineResult<Option<NameLimit>> {
    name.map_or(Ok(None), |name| NameLimit::of(limit, name, &engine.env.options.partitions))
}

/// Returns a warning if the format in force has no names. The limit works all the same.
pub(super) async fn store(engine: &EngineHandle, name: Option<NameLimit>) -> EngineResult<Option<String>> {
    let Some(name) = name else { return Ok(None) };
    match engine.router.submit(name).await {
        Err(error) if matches!(error.root(), EngineError::Unavailable { .. }) => Ok(Some(
            "the name was not stored, so lists show only the id; create it again after upgrading the store to \
             format 5 or later"
                .to_owned(),
        )),
        stored => stored.map(|()| None),
    }
}
