//! Checks the name of a limit. It is stored after the definition, so a repeat of the create adds a missing name.

use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::command::NameLimit;
use leasehold_core::record::limits::LimitId;

/// Refuses a wrong name, before anything is stored.
pub(super) fn check(engine: &EngineHandle, limit: LimitId, name: Option<&str>) -> EngineResult<Option<NameLimit>> {
    name.map_or(Ok(None), |name| NameLimit::of(limit, name, &engine.env.options.partitions))
}
