//! Locates and reads the record of a quota policy or of one of its keys.
//!
//! A policy can apply separately to each quota key, such as a customer. A key below its limit needs no record of its
//! own. The concurrency slots that such keys use are [pooled](leasehold_core::record::limits) in `PooledSlots` records.

use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Record;
use leasehold_core::record::limits::{KeyRange, LimitId, PooledSlots, Quota};
use std::sync::Arc;

/// Returns the partition that stores a policy and all its keys.
pub(super) fn partition_of(engine: &EngineHandle, id: QuotaPolicyId) -> Partition {
    LimitId::Quota(id).home(&engine.env.options.partitions)
}

/// Reads the record of a policy or key. Returns an unused quota without a definition if there is none.
pub(crate) async fn load(engine: &EngineHandle, id: QuotaPolicyId) -> EngineResult<Arc<Quota>> {
    let stored =
        engine.load_named("read_quota_policy_limits", partition_of(engine, id), LimitId::Quota(id).key()).await?;
    Ok(stored.unwrap_or_else(|| Arc::new(Quota::unused(id))))
}

/// Reads the *pooled* slots: those of the policy's keys that have no record. If a key has a record, use that instead.
pub(crate) async fn pooled(engine: &EngineHandle, policy: &Quota) -> EngineResult<Vec<Arc<PooledSlots>>> {
    let key_of = |partition| PooledSlots::key_of(KeyRange::of(policy.id), partition);
    let keys: Vec<_> = policy.pooled_partitions()?.into_iter().map(key_of).collect();
    let records = engine.read("read_quota_key", partition_of(engine, policy.id), &keys).await?;
    Ok(records.iter().flatten().filter_map(Record::named).collect())
}

/// Returns the quota of a key with the current settings of its policy. If the key has no full record of its own, this
/// also counts its slots in `pages`, the result of [`pooled`].
pub(crate) fn of_key(mut quota: Quota, policy: &Quota, pages: &[Arc<PooledSlots>]) -> EngineResult<Quota> {
    if !quota.is_of_key() {
        quota.active += pages.iter().map(|page| page.of(quota.id).len() as u64).sum::<u64>();
    }
    quota.follow(policy).map(|()| quota)
}
