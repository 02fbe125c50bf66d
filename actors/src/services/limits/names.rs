//! Validates the name of a new limit.

use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::command::NameLimit;
use leasehold_core::record::limits::LimitId;

/// Rejects an invalid name before anything is stored. Returns the command that stores the name, if there is one.
pub(super) fn check(engine: &EngineHandle, limit: LimitId, name: Option<&str>) -> EngineResult<Option<NameLimit>> {
    name.map_or(Ok(None), |name| NameLimit::of(limit, name, &engine.env.options.partitions))
}
