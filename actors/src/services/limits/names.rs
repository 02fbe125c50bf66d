//! Validates the name of a new limit.
//!
//! A limit's id is derived from its name, so the two must match. A name that is a UUID stands for that id.

use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::{BudgetId, QuotaPolicyId};
use leasehold_core::record::limits::LimitId;

/// Returns the name to store, or `None` if it is just the id. Fails if the name resolves to a different id.
pub(super) fn check(limit: LimitId, name: Option<&str>) -> EngineResult<Option<String>> {
    let Some(name) = name else { return Ok(None) };
    let id = match limit {
        LimitId::Budget(_) => BudgetId::resolve(name)?.as_uuid(),
        LimitId::Quota(_) => QuotaPolicyId::resolve(name)?.as_uuid(),
    };
    if id != limit.uuid() {
        return Err(EngineError::invalid_input(format!(
            "name: the id derived from {name:?} is {id}, but the request has a different id; use the derived id"
        )));
    }
    Ok(uuid::Uuid::try_parse(name).is_err().then(|| name.to_owned()))
}
