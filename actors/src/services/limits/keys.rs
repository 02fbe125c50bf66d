//! Implements the operations on the keys of a quota policy, and tells the keys when their policy has changed.
//!
//! The [parent module](super) explains keys and pooled slots.

use super::pages::{page_cursor, page_limit};
use super::quota_record::{load, of_key, partition_of, pooled};
use super::warnings::quota_zeros;
use crate::engine::EngineHandle;
use futures::future::try_join_all;
use leasehold_contract::{
    EngineError, EngineResult, ListQuotaKeys, QuotaKeyPage, QuotaKeyStatus, ReadQuotaKey, SetQuotaKey, UnsetQuotaKey,
};
use leasehold_core::command::limits::{AdjustKey, TendLimit};
use leasehold_core::error::Entity;
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::RecordKind;
use leasehold_core::record::limits::{KeyRange, LimitId, OwnTerms, Quota, QuotaKey};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The keys that `refresh_keys` reads and updates at once.
const PAGE: usize = 256;

/// The pages of keys that an update, stop or resume refreshes. The remaining keys see the change at their next alarm.
pub(super) const REFRESH_PAGES: usize = 16;

/// Reads a policy, and fails if it has no definition.
async fn load_defined(engine: &EngineHandle, id: QuotaPolicyId) -> EngineResult<Arc<Quota>> {
    let policy = load(engine, id).await?;
    policy.head.created_at.map(|_| policy).ok_or(EngineError::not_found(Entity::QuotaPolicy))
}

/// Reads the quota of a key, under the present terms of its policy.
pub(crate) async fn load_key(engine: &EngineHandle, key: &QuotaKey, policy: &Quota) -> EngineResult<Quota> {
    // Slots move from the pool to the key's record and never back, so reading the pool first misses none.
    let pages = pooled(engine, policy).await?;
    of_key(Arc::unwrap_or_clone(load(engine, key.id()).await?), policy, &pages)
}

pub(crate) async fn read_quota_key(engine: &EngineHandle, args: ReadQuotaKey) -> EngineResult<QuotaKeyStatus> {
    let key = QuotaKey::new(args.quota_policy_id, "key", args.key.into())?;
    let policy = load_defined(engine, key.policy_id).await?;
    QuotaKeyStatus::of(&key, &load_key(engine, &key, &policy).await?, engine.env.time.now())
}

/// Sets the terms in which a key overrides its policy, or removes them with `None`.
async fn adjust(engine: &EngineHandle, key: QuotaKey, terms: Option<OwnTerms>) -> EngineResult<QuotaKeyStatus> {
    let quota =
        engine.router.submit(AdjustKey { home: partition_of(engine, key.policy_id), key: key.clone(), terms }).await?;
    QuotaKeyStatus::of(&key, &quota, engine.env.time.now())
}

pub(crate) async fn set_quota_key(engine: &EngineHandle, args: SetQuotaKey) -> EngineResult<QuotaKeyStatus> {
    let key = QuotaKey::new(args.quota_policy_id, "key", args.key.into())?;
    let rate = args.max_requests_per_window;
    let cap = args.max_concurrent;
    let terms = OwnTerms { window_seconds: args.window_seconds, rate, cap };
    if terms == OwnTerms::default() {
        let detail = "set at least one of max_concurrent, max_requests_per_window and window_seconds";
        return Err(EngineError::invalid_input(detail));
    }
    let mut status = adjust(engine, key, Some(terms)).await?;
    status.warnings = quota_zeros(rate, cap);
    Ok(status)
}

pub(crate) async fn unset_quota_key(engine: &EngineHandle, args: UnsetQuotaKey) -> EngineResult<QuotaKeyStatus> {
    adjust(engine, QuotaKey::new(args.quota_policy_id, "key", args.key.into())?, None).await
}

/// Reads a page of a policy's key records after the id `after`. Also returns the cursor for the next page.
async fn scan(
    engine: &EngineHandle,
    id: QuotaPolicyId,
    after: Option<QuotaPolicyId>,
    limit: usize,
) -> EngineResult<(Vec<Arc<Quota>>, Option<QuotaPolicyId>)> {
    let range = KeyRange::of(id);
    let after = after.map_or_else(|| range.start(RecordKind::Quota), |after| LimitId::Quota(after).key());
    let mut page: Vec<Arc<Quota>> = engine
        .scan_named("list_quota_keys", partition_of(engine, id), RecordKind::Quota.into(), Some(&after), limit)
        .await?;
    page.retain(|quota| range.contains(quota.id));
    let next = page.get(limit - 1).map(|last| last.id);
    Ok((page, next))
}

pub(crate) async fn list_quota_keys(engine: &EngineHandle, args: ListQuotaKeys) -> EngineResult<QuotaKeyPage> {
    let id = args.quota_policy_id;
    let limit = page_limit(args.limit)?;
    let after = page_cursor(args.cursor.as_deref())?.map(QuotaPolicyId::from);
    if after.is_some_and(|after| !KeyRange::of(id).contains(after)) {
        return Err(EngineError::invalid_input(
            "cursor: must be the `next` value of an earlier page for this quota policy",
        ));
    }

    let policy = load_defined(engine, id).await?;
    let pages = pooled(engine, &policy).await?;
    let (records, _) = scan(engine, id, after, limit as usize).await?;

    // A key may have pooled slots, a record, or both. Merge the two by the key's quota id.
    let slots = pages.iter().flat_map(|page| page.held.iter().map(|held| (held.quota_id, Some(page.quota_key(held)))));
    let mut keys: BTreeMap<_, _> = slots.filter(|(id, _)| Some(*id) > after).collect();
    let mut stored = BTreeMap::new();
    for quota in records {
        let key = keys.entry(quota.id).or_default();
        *key = quota.quota_key()?.or(key.take());
        stored.insert(quota.id, quota);
    }

    let next = keys.keys().nth(limit as usize - 1).copied();
    let now = engine.env.time.now();
    let mut page = QuotaKeyPage::default();
    for (quota_id, key) in keys.into_iter().take(limit as usize) {
        if let Some(key) = key.filter(|key| key.policy_id == id) {
            let quota = stored.remove(&quota_id).map_or_else(|| Quota::unused(quota_id), Arc::unwrap_or_clone);
            page.items.push(QuotaKeyStatus::of(&key, &of_key(quota, &policy, &pages)?, now)?);
        }
    }
    page.next = next.map(|id| id.to_string());
    Ok(page)
}

/// Makes the keys that `is_chosen` selects read their changed policy. It visits at most `pages` pages of keys.
///
/// The change is already stored, so a failure is only logged. A key also reads its policy at each admission, alarm and
/// recount.
pub(super) async fn refresh_keys(
    engine: &EngineHandle,
    id: QuotaPolicyId,
    pages: usize,
    is_chosen: fn(&Quota) -> bool,
) {
    let home = partition_of(engine, id);
    let visit = async {
        let mut after = None;
        for _ in 0..pages {
            let (records, next) = scan(engine, id, after, PAGE).await?;
            let mut steps = Vec::new();
            for quota in records.iter().filter(|quota| is_chosen(quota)) {
                steps.push(engine.router.submit(TendLimit::new(home, LimitId::Quota(quota.id))));
            }
            try_join_all(steps).await?;
            after = next;
            if after.is_none() {
                break;
            }
        }
        EngineResult::Ok(())
    };
    if let Err(error) = visit.await {
        tracing::warn!(
            quota_policy = %id,
            %error,
            "could not update all quota keys; the remaining keys will pick up the policy change later"
        );
    }
}
