//! Holds working copies of the [budget and quota records](crate::record::limits) that one command edits.
//!
//! A rule opens records through `LimitRecords` and changes them freely. `LimitRecords::close` then stages those that
//! changed, and updates what derives from them: their versions, the times at which they next need attention, and a
//! policy's total across its keys.
//!
//! A limit's `head` has the counters that budgets and quotas share. For quota keys without a record of their own, see
//! `pool.rs`.

use super::pool::Pool;
use crate::decision::Context;
use crate::error::EngineError;
use crate::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use crate::record::limits::{Alarm, Budget, Contenders, Head, LimitId, Quota, QuotaKey, Slot, Slots, Timed, Total};
use crate::record::{Kinded, RecordKey};
use crate::time::TimestampMs;
use crate::view::View;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

pub(super) const DAY_MS: u64 = 86_400_000;

/// The number of full days for which a ledger is kept after its last entry.
const LEDGER_DAYS: u64 = 30;

/// Returns the time until which a ledger that is written now is kept. It is rounded to whole days, so that the expiry
/// alarm does not move with every entry.
pub(super) fn ledger_expiry(now: TimestampMs) -> TimestampMs {
    TimestampMs(now.0 - now.0 % DAY_MS as i64).plus((LEDGER_DAYS + 1) * DAY_MS)
}

/// The opened records, each as (original, working copy).
type Open<T> = BTreeMap<RecordKey, (Arc<T>, T)>;

/// The limit records that the current command has opened.
pub(super) struct LimitRecords<'a, 'v> {
    pub view: &'a mut View<'v>,
    pub now: TimestampMs,
    /// A random number from 0 to 1, for jitter.
    pub random: f64,
    pub pool: Pool,
    pub totals: BTreeMap<QuotaPolicyId, Total>,
    budgets: Open<Budget>,
    quotas: Open<Quota>,
    slots: Open<Slots>,
    /// Each quota's counts of waiting executions, by priority.
    contenders: BTreeMap<QuotaPolicyId, Contenders>,
}

/// Returns the working copy of a record. `unused` gives the key, and the initial value if nothing is stored.
fn edit<'a, T: Kinded + Clone>(open: &'a mut Open<T>, view: &mut View<'_>, unused: T) -> &'a mut T {
    let (_, record) = open.entry(unused.key()).or_insert_with_key(|key| {
        let old: Arc<T> = view.named(key).unwrap_or_else(|| Arc::new(unused));
        (Arc::clone(&old), T::clone(&old))
    });
    record
}

/// Returns the working copies that differ from their originals.
fn changed<T: PartialEq>(open: Open<T>) -> impl Iterator<Item = (RecordKey, T)> {
    open.into_iter().filter_map(|(key, (old, new))| (*old != new).then_some((key, new)))
}

/// Refreshes the copy of the policy's definition in a quota key's record. Returns false if `quota` is not for a key.
fn follow_policy(view: &mut View<'_>, quota: &mut Quota) -> Result<bool, EngineError> {
    let Some(QuotaKey { policy_id, .. }) = quota.quota_key()? else { return Ok(false) };
    let policy = view.named::<Quota>(&LimitId::Quota(policy_id).key());
    quota.follow(policy.as_deref().unwrap_or(&Quota::unused(policy_id))).map(|()| true)
}

/// Stages a record or its deletion, and moves its alarm along. Returns the earlier version.
pub(super) fn replace<T: Timed + Kinded>(view: &mut View<'_>, key: RecordKey, new: Option<T>) -> Option<Arc<T>> {
    let old = view.named::<T>(&key);
    let before = old.as_deref().and_then(T::alarm);
    let after = new.as_ref().and_then(T::alarm);
    if before != after {
        let record = |alarm: Alarm| Arc::new(alarm).into_record();
        view.set_derived(before.map(record), after.map(record));
    }

    if old.is_some() || new.is_some() {
        view.set(key, new.map(|new| Arc::new(new).into_record()));
    }
    old
}

impl<'a, 'v> LimitRecords<'a, 'v> {
    pub fn open(view: &'a mut View<'v>, context: &Context) -> Self {
        Self {
            view,
            now: context.now,
            random: context.random,
            pool: Pool::default(),
            totals: BTreeMap::new(),
            budgets: Open::new(),
            quotas: Open::new(),
            slots: Open::new(),
            contenders: BTreeMap::new(),
        }
    }

    pub fn budget(&mut self, id: BudgetId) -> &mut Budget {
        edit(&mut self.budgets, self.view, Budget::unused(id))
    }

    /// Opens a quota. `follow_clock` first adapts its times to a clock that has jumped.
    pub fn quota(&mut self, id: QuotaPolicyId) -> &mut Quota {
        edit(&mut self.quotas, self.view, Quota::unused(id)).follow_clock(self.now)
    }

    /// Returns true if a quota is stored, or was opened by this command.
    pub fn has_quota(&mut self, id: QuotaPolicyId) -> bool {
        let key = LimitId::Quota(id).key();
        self.quotas.contains_key(&key) || self.view.get(&key).is_some()
    }

    /// Opens the quota of a key with its policy's current terms, and moves the key's pooled slots into it.
    pub fn key(&mut self, id: QuotaPolicyId, key: &QuotaKey) -> Result<&mut Quota, EngineError> {
        if !self.quota(id).is_of_key() {
            let range = self.pool.open(self.view, key.policy_id)?;
            for held in self.pool.take(range, id) {
                self.seat(id, held.execution_id, held.slot);
            }
        }
        self.quota(id).extensions.set(key)?;
        self.current(id)
    }

    /// Opens a quota. If it belongs to a key, it first gets its policy's current terms.
    pub fn current(&mut self, id: QuotaPolicyId) -> Result<&mut Quota, EngineError> {
        let quota = edit(&mut self.quotas, self.view, Quota::unused(id)).follow_clock(self.now);
        follow_policy(self.view, quota)?;
        Ok(quota)
    }

    /// Opens a quota together with the record of its slots for the executions of one partition.
    pub fn slots(&mut self, quota_id: QuotaPolicyId, partition: u16) -> (&mut Quota, &mut Slots) {
        let slots = edit(&mut self.slots, self.view, Slots { quota_id, partition, held: BTreeMap::new() });
        (edit(&mut self.quotas, self.view, Quota::unused(quota_id)).follow_clock(self.now), slots)
    }

    /// Gives an execution a slot, in place of any that it has.
    pub fn seat(&mut self, quota_id: QuotaPolicyId, id: ExecutionId, slot: Slot) {
        let (quota, slots) = self.slots(quota_id, id.partition());
        quota.active += u64::from(slots.held.insert(id, slot).is_none());
        quota.audit_by(slot.audit_at);
    }

    /// Opens a quota together with its waiter counts by priority.
    pub fn contenders(&mut self, id: QuotaPolicyId) -> Result<(&mut Quota, &mut Contenders), EngineError> {
        let quota = edit(&mut self.quotas, self.view, Quota::unused(id)).follow_clock(self.now);
        let contenders = match self.contenders.entry(id) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(quota.extensions.get()?.unwrap_or_default()),
        };
        Ok((quota, contenders))
    }

    pub fn head(&mut self, limit: LimitId) -> &mut Head {
        match limit {
            LimitId::Budget(id) => &mut self.budget(id).head,
            LimitId::Quota(id) => &mut self.quota(id).head,
        }
    }

    /// Counts the changed quotas in their totals, and writes those into their policies.
    fn close_totals(&mut self) -> Result<(), EngineError> {
        let changed = self.quotas.values().filter(|(old, new)| **old != *new);
        let ids: Vec<_> = changed.map(|(_, quota)| quota.id).collect();
        for id in ids {
            self.follow_total(id)?;
        }
        for (id, total) in std::mem::take(&mut self.totals) {
            total.store(self.quota(id))?;
        }
        Ok(())
    }

    /// Stages the changes. Deletes the record of a key, or of an undefined limit, once nothing depends on it.
    pub fn close(mut self) -> Result<(), EngineError> {
        // Waiter counts, totals and the list of pool pages are stored inside quota records, so write them first.
        for (id, contenders) in std::mem::take(&mut self.contenders) {
            contenders.store(self.quota(id))?;
        }
        self.close_totals()?;
        for (id, pages) in std::mem::take(&mut self.pool).close(self.view) {
            let policy = self.quota(id);
            let mut listed = policy.pooled_partitions()?;
            for (partition, has_slots) in pages {
                listed.remove(&partition);
                listed.extend(has_slots.then_some(partition));
            }
            policy.set_pooled_partitions(listed)?;
        }

        let Self { view, now, budgets, quotas, slots, .. } = self;
        // A limit needs its record if somebody has defined it, or if executions wait for it.
        let is_needed = |head: Head| head.created_at.is_some() || head.waiting > 0;
        for (key, mut budget) in changed(budgets) {
            budget.head.version += 1;
            // If refused spending has closed the budget, reopen it once that spending would fit.
            budget.review()?;
            budget.head.due_at = budget.next_due(now)?;
            replace(view, key, (is_needed(budget.head) || budget.kept_until > now).then_some(budget));
        }

        for (key, mut quota) in changed(quotas) {
            let is_key = follow_policy(view, &mut quota)?;
            quota.head.version += 1;
            // The record of a key or of an undefined policy is deleted when it is idle, and created again on demand.
            let is_transient = is_key || quota.head.created_at.is_none();
            if is_transient && view.get(&key).is_none() {
                // This record may have existed before. Derive its version from the time, so that a delayed maintenance
                // command does not match a version that it read from the earlier record.
                quota.head.version += now.0.unsigned_abs() << 10;
            }

            quota.head.due_at = quota.next_due(now)?;
            let is_still_needed = if is_key {
                // This also brings the key's alarm forward, and returns false if the record can be deleted now.
                quota.schedule_key(now)?
            } else {
                is_needed(quota.head) || quota.has_slots() || quota.in_window(now) > 0 || quota.stores_total()
            };
            replace(view, key, is_still_needed.then_some(quota));
        }

        for (key, page) in changed(slots) {
            view.set(key, (!page.held.is_empty()).then(|| Arc::new(page).into_record()));
        }
        Ok(())
    }
}
