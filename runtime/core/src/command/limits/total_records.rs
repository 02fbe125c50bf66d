//! Keeps the counters and the queue of a [quota policy](crate::record::limits)'s total consistent with the records of
//! its keys.
//!
//! The total limits rate and concurrency across all keys of the policy, such as customers. Each key stores its
//! contribution, a `TotalPart`: its slot count and its `place`, which is its entry in the total's queue. When a part
//! changes, the total changes by the difference.
//!
//! The queue is ordered by rank: first by a band, which stands for the priority, and then by time.
//!
//! A `QuotaPolicyId` names either a policy or the quota of one of its keys. Here `id` may be either, and `policy_id` is
//! always the policy. The executions without a key count as one key, whose record is the policy itself.

use super::records::LimitRecords;
use crate::error::EngineError;
use crate::ids::QuotaPolicyId;
use crate::record::limits::{Contenders, LimitId, Quota, QuotaTerms, Total, TotalPart, WaitingKey};
use crate::record::{Kinded, RANK_PER_PRIORITY, band};
use std::collections::btree_map::Entry;
use std::sync::Arc;

impl LimitRecords<'_, '_> {
    /// Returns true if a policy stores a total, or this command has opened one.
    pub fn has_total(&mut self, policy_id: QuotaPolicyId) -> bool {
        self.totals.contains_key(&policy_id)
            || self.view.named::<Quota>(&LimitId::Quota(policy_id).key()).is_some_and(|policy| policy.stores_total())
    }

    /// Opens the total of a policy: returns this command's working copy, which is read on first use.
    pub fn total(&mut self, policy_id: QuotaPolicyId) -> Result<&mut Total, EngineError> {
        match self.totals.entry(policy_id) {
            Entry::Occupied(open) => Ok(open.into_mut()),
            Entry::Vacant(closed) => {
                let policy = self.view.named::<Quota>(&LimitId::Quota(policy_id).key());
                let total = closed.insert(Total::of(policy.as_deref().unwrap_or(&Quota::unused(policy_id)))?);
                total.load.follow_clock(self.now);
                Ok(total)
            }
        }
    }

    /// Sets the limits of a total. Terms without any limit remove the total.
    pub fn set_total(&mut self, id: QuotaPolicyId, terms: QuotaTerms) -> Result<(), EngineError> {
        let now = self.now;
        // Identifies the scan that may start below. It includes the time, because versions restart when a policy is
        // created again.
        let scan = self.quota(id).head.version + (now.0.unsigned_abs() << 10);
        let total = self.total(id)?;
        if total.terms == terms {
            return Ok(());
        }

        let had_limits = total.has_limits();
        total.terms = terms;
        if had_limits != total.has_limits() {
            // A new total admits nothing until a scan has counted the slots that already exist.
            total.counting = total.has_limits().then_some(scan);
        }

        if terms.rate == 0 {
            total.load.window.clear();
            total.rate_since = None;
        } else {
            total.rate_since.get_or_insert(now);
        }
        self.quota(id).head.version += 1;
        Ok(())
    }

    /// Returns the policy to which a key's quota belongs. A policy is its own.
    fn policy_of(&mut self, id: QuotaPolicyId) -> Result<QuotaPolicyId, EngineError> {
        Ok(self.quota(id).quota_key()?.map_or(id, |key| key.policy_id))
    }

    /// Opens the total that limits a key or a policy, and counts the present slots of both in it.
    pub fn total_over(&mut self, id: QuotaPolicyId) -> Result<Option<&mut Total>, EngineError> {
        let policy_id = self.policy_of(id)?;
        if !self.has_total(policy_id) || !self.total(policy_id)?.has_limits() {
            return Ok(None);
        }

        for id in [policy_id, id] {
            let mut part = self.quota(id).total_part()?;
            part.active = self.quota(id).active;
            // The slots of keys that are below their limit are pooled in the policy's records, and count in its part.
            if id == policy_id {
                let range = self.pool.open(self.view, policy_id)?;
                part.active += self.pool.count_all(range);
            }
            self.set_part(policy_id, id, Some(part))?;
        }
        self.total(policy_id).map(Some)
    }

    /// Replaces the part of a key, and changes the total by the difference.
    pub fn set_part(
        &mut self,
        policy_id: QuotaPolicyId,
        id: QuotaPolicyId,
        part: Option<TotalPart>,
    ) -> Result<(), EngineError> {
        let old = self.quota(id).total_part()?;
        let new = part.unwrap_or_default();
        self.quota(id).extensions.keep(part.as_ref())?;
        if old == new {
            return Ok(());
        }

        // Raise the version even if the sums stay the same, so that a recount in progress notices the change.
        self.quota(policy_id).head.version += 1;
        let load = &mut self.total(policy_id)?.load;
        load.active = (load.active + new.active).saturating_sub(old.active);
        if old.place == new.place { Ok(()) } else { self.replace_place(old.place, new.place) }
    }

    /// Replaces an entry in the total's queue, and updates the waiter counts.
    pub fn replace_place(&mut self, old: Option<WaitingKey>, new: Option<WaitingKey>) -> Result<(), EngineError> {
        let record = |place: WaitingKey| Arc::new(place).into_record();
        self.view.set_derived(old.map(record), new.map(record));

        for (place, by) in [(old, -1), (new, 1)] {
            let Some(place) = place else { continue };
            let total = self.total(place.policy_id)?;
            total.load.head.waiting = total.load.head.waiting.saturating_add_signed(by);
            total.contenders.count_waiter(place.rank, by);
        }
        Ok(())
    }

    /// Updates the total for a changed key. The key is in the total's queue only while it could wake a waiter.
    pub fn follow_total(&mut self, id: QuotaPolicyId) -> Result<(), EngineError> {
        let policy_id = self.policy_of(id)?;
        if self.total_over(id)?.is_none() {
            return if self.quota(id).is_under_total() { self.set_part(policy_id, id, None) } else { Ok(()) };
        }

        let now = self.now;
        let quota = self.current(id)?;
        let mut part = quota.total_part()?;
        // `Contenders` counts the key's waiters by priority, and `first` is the band of the most urgent one.
        let first = quota.extensions.get::<Contenders>()?.and_then(|contenders| contenders.first_band());
        // A key queues at the current time, with the priority of its most urgent waiter.
        let rank = now.0 + first.map_or(0, |first| (first - band(now.0)) * RANK_PER_PRIORITY);

        // `calls` is the number of waiters that the key would wake now. A key that is already queued keeps its entry,
        // unless its priority has changed.
        if quota.calls(now) == 0 {
            part.place = None;
        } else if part.place.is_none_or(|place| band(place.rank) != band(rank)) {
            let total = self.total(policy_id)?;
            total.places += 1;
            part.place = Some(WaitingKey { policy_id, rank, number: total.places, quota_id: id });
        }
        self.set_part(policy_id, id, Some(part))
    }
}
