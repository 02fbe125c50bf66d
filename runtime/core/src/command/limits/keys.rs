//! Handles quota keys: admits the executions of many keys in one command, and overrides the limits of a single key.
//!
//! A [quota policy](crate::record::limits) can apply separately to each key, such as a customer. Each execution asks
//! for a slot under its key, and must also fit the policy's total across all keys, if there is one. A key that is below
//! its limit keeps its slots in shared records (see `pool.rs`).
//!
//! With more than 4,096 keys in use, a change to the quota may take a minute to reach waiting executions.

use super::define::checked;
use super::records::LimitRecords;
use super::slots::{AdmissionResult, TakeSlots, next_slot};
use crate::error::{EngineError, Entity};
use crate::partition::Partition;
use crate::record::limits::{OwnTerms, PooledSlot, Quota, QuotaKey};

/// Takes slots for several keys of a policy, and returns the admission results in request order.
///
/// A key below its limit needs no record of its own: its slots go into the policy's pool.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct TakeKeySlots {
    /// The partition that decides.
    pub home: Partition,
    /// The request of each key, and that of the executions without one.
    pub takes: Vec<TakeSlots>,
}

impl TakeKeySlots {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Vec<AdmissionResult>, EngineError> {
        // All keys belong to one policy, so any of them tells whether there is a total.
        let any_key = self.takes.iter().find_map(|take| take.key.as_ref());
        if any_key.is_some_and(|key| records.has_total(key.policy_id)) {
            return self.rule_by_rank(records);
        }

        // Admit each key's executions through the pool as far as possible, and the rest through the key's own record.
        let mut results = Vec::new();
        for take in &self.takes {
            let mut of_key = take_pooled(records, take)?;
            if of_key.len() < take.asks.len() {
                of_key.extend(take.rule_on(records, of_key.len()..take.asks.len())?);
            }
            results.extend(of_key);
        }
        Ok(results)
    }

    /// Admits executions in rank order across all keys, because they compete for one total. No slot is pooled.
    fn rule_by_rank(&self, records: &mut LimitRecords<'_, '_>) -> Result<Vec<AdmissionResult>, EngineError> {
        // Each item has an execution's rank (its position in the queue), the position of its result, the request of its
        // key, and its index in that request.
        let mut order = Vec::new();
        for take in &self.takes {
            for at in 0..take.asks.len() {
                order.push((take.rank(at), order.len(), take, at));
            }
        }
        order.sort_unstable_by_key(|(rank, position, ..)| (*rank, *position));

        let mut results = vec![Vec::new(); order.len()];
        for (_, position, take, at) in order {
            results[position] = take.rule_on(records, at..at + 1)?;
        }
        Ok(results.concat())
    }
}

/// Admits a key's executions with pooled slots, for as long as the key is below its concurrency limit.
///
/// Returns results for a prefix of `take.asks`. The rest needs the key's own record, as any rate limit or refusal does.
fn take_pooled(records: &mut LimitRecords<'_, '_>, take: &TakeSlots) -> Result<Vec<AdmissionResult>, EngineError> {
    let mut results = Vec::new();
    let Some(key) = &take.key else { return Ok(results) };
    // A key with a record of its own does not use the pool.
    if records.has_quota(take.id) {
        return Ok(results);
    }

    let policy = records.quota(key.policy_id);
    // The pool only counts concurrency, so it cannot serve a rate limit. An undefined policy needs no slots.
    if policy.head.created_at.is_none() || policy.terms.rate > 0 {
        return Ok(results);
    }

    let cap = policy.cap();
    let range = records.pool.open(records.view, key.policy_id)?;
    // `active` is the key's number of slots with the new one. The range ends at the cap, and so does the loop.
    for (active, &(execution_id, admission)) in (records.pool.count(range, take.id) + 1..=cap).zip(&take.asks) {
        let slot = next_slot(admission, records.now);
        let new = PooledSlot { quota_id: take.id, name: key.name.clone(), execution_id, slot, active, cap };
        if !records.pool.add(records.view, key.policy_id, new) {
            break;
        }
        records.quota(key.policy_id).audit_by(slot.audit_at);
        results.push(Ok(Some(slot.ticket)));
    }
    Ok(results)
}

/// Changes the limits in which one key overrides its policy.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AdjustKey {
    /// The partition that decides.
    pub home: Partition,
    /// The key.
    pub key: QuotaKey,
    /// The terms to change. `None` removes all.
    pub terms: Option<OwnTerms>,
}

impl AdjustKey {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Box<Quota>, EngineError> {
        let id = self.key.id();
        let quota = records.key(id, &self.key)?;
        quota.head.created_at.ok_or(EngineError::not_found(Entity::QuotaPolicy))?;

        let own = quota.own_terms()?;
        let own = self.terms.map(|given| OwnTerms {
            window_seconds: given.window_seconds.or(own.window_seconds),
            rate: given.rate.or(own.rate),
            cap: given.cap.or(own.cap),
        });
        quota.extensions.keep(own.as_ref())?;

        // Open the key again to merge the new overrides with the policy's terms.
        let quota = records.key(id, &self.key)?;
        checked(quota.terms)?;
        Ok(Box::new(quota.clone()))
    }
}
