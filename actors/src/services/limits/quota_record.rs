//! Locates and reads the record of a quota policy or of one of its keys.

use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::{LimitId, Quota};
use std::sync::Arc;

pub(super) fn home(engine: &EngineHandle, id: QuotaPolicyId) -> Partition {
    LimitId::Quota(id).home(&engine.env.options.partitions)
}

pub(crate) async fn load(engine: &EngineHandle, id: QuotaPolicyId) -> EngineResult<Arc<Quota>> {
    let stored = engine.load_named("read_quota_policy_limits", home(engine, id), LimitId::Quota(id).key()).await?;
    Ok(stored.unwrap_or_else(|| Arc::new(Quota::unused(id))))
}
