//! Checks budgets and quota policies.
//!
//! All rules but [`AWAITS_AUDIT`] hold after every commit, also while intents are under way.

use crate::sim::kept;
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_core::decision::ChangeSet;
use leasehold_core::partition::{PartitionConfig, PartitionFamily};
use leasehold_core::record::limits::{
    Alarm, Amounts, Budget, Effect, Intent, LimitId, PooledSlot, PooledSlots, Quota, Reservation, Slots, Timed, Waiter,
};
use leasehold_core::record::{Kinded, Record};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The one rule that a fault may break for a while: a waiter has got a slot, and its waking is lost.
pub const AWAITS_AUDIT: &str = "the audit of a slot restores its waiter";

/// Reads all records of a kind in a family of partitions.
pub async fn all<T: Kinded>(backend: &dyn Backend, config: PartitionConfig, family: PartitionFamily) -> Vec<Arc<T>> {
    let mut found = Vec::new();
    for partition in config.of_family(family) {
        let mut after = None;
        loop {
            let page = backend
                .scan_kept(partition, T::KEPT.into(), after.as_ref(), PAGE_MAX)
                .await
                .expect("the store can be read");
            found.extend(page.iter().filter_map(Record::named::<T>));
            after = page.get(PAGE_MAX - 1).map(Record::key);
            if after.is_none() {
                break;
            }
        }
    }
    found
}

/// Returns the violations in a store that nobody writes.
pub async fn check(backend: &dyn Backend, config: PartitionConfig) -> Vec<String> {
    let (b, q) = (PartitionFamily::Budget, PartitionFamily::Quota);
    let (budgets, quotas) = (all::<Budget>(backend, config, b).await, all::<Quota>(backend, config, q).await);
    let pooled = all::<PooledSlots>(backend, config, q).await;
    let mut found = check_pooled(&pooled, &quotas);
    let totals = super::totals::check(&quotas, &pooled, &all(backend, config, q).await);
    found.extend(totals.unwrap_or_else(|error| vec![error.to_string()]));
    if budgets.is_empty() && quotas.is_empty() {
        return found;
    }
    let mut ensure =
        |holds: bool, rule: &str, of: &dyn std::fmt::Debug| found.extend((!holds).then(|| format!("{rule}: {of:?}")));
    let waiters = [all::<Waiter>(backend, config, b).await, all(backend, config, q).await].concat();
    let alarms = [all::<Alarm>(backend, config, b).await, all(backend, config, q).await].concat();
    let (reservations, pages) = (all::<Reservation>(backend, config, b).await, all::<Slots>(backend, config, q).await);
    let waiting = |limit| waiters.iter().filter(|waiter| waiter.limit == limit).count() as u64;
    for budget in &budgets {
        let own =
            reservations.iter().filter(|held| (held.budget_id, held.generation) == (budget.id, budget.generation));
        let mut sums = Amounts::new();
        for (dimension, amount) in own.flat_map(|held| &held.amounts) {
            *sums.entry(dimension.clone()).or_default() += amount;
        }
        ensure(sums == budget.reserved, "reservations are summed", budget);
        ensure(budget.head.waiting == waiting(LimitId::Budget(budget.id)), "waiters are counted", budget);
    }
    for quota in &quotas {
        let slots: usize = pages.iter().filter(|page| page.quota_id == quota.id).map(|page| page.held.len()).sum();
        ensure(quota.active == slots as u64, "slots are counted", quota);
        ensure(slots == 0 || quota.audit_at.is_some(), "slots will be audited", quota);
        ensure(quota.head.waiting == waiting(LimitId::Quota(quota.id)), "waiters are counted", quota);
        if let Some(key) = quota.quota_key().transpose() {
            ensure(key.is_ok_and(|key| key.id() == quota.id), "the id of a key derives from it", quota);
            let is_held = quota.head.waiting == 0 && (quota.active > 0 || quota.has_own_terms());
            let is_queued = quota.total_part().is_ok_and(|part| part.place.is_some());
            ensure(
                is_held || is_queued || quota.head.due_at.is_some(),
                "a key with waiters or without use is reviewed",
                quota,
            );
        }
    }
    let of_limits = budgets.iter().map(|budget| budget.alarm()).chain(quotas.iter().map(|quota| quota.alarm()));
    for alarm in
        of_limits.chain(reservations.iter().map(|held| held.alarm())).flatten().map(Arc::new).collect::<Vec<_>>()
    {
        ensure(alarms.contains(&alarm), "an alarm is stored", &alarm);
    }
    let intents = all::<Intent>(backend, config, PartitionFamily::Flow).await;
    for (id, execution) in kept::executions(backend, config.num_flow_partitions).await {
        let slot =
            pages.iter().filter(|page| Some(page.quota_id) == execution.quota_id()).find_map(|page| page.held.get(&id));
        let mut of_key =
            execution.quota_id().into_iter().flat_map(|key| pooled.iter().flat_map(move |page| page.of(key)));
        let slot = slot.or_else(|| of_key.find(|held| held.execution_id == id).map(|held| &held.slot));
        ensure(
            !execution.admission().seated || (slot.is_some() && execution.is_taken()),
            "a seat has its slot and its lease",
            &id,
        );
        if let Some(waiter) = execution.waiter() {
            let sent = intents.iter().any(|intent| intent.effects.contains(&Effect::Wait(waiter)));
            let has_slot = slot.is_some_and(|slot| slot.ticket > waiter.turn);
            let rule = if has_slot { AWAITS_AUDIT } else { "a limit learns of its waiter" };
            ensure(sent || waiters.contains(&Arc::new(waiter)), rule, &waiter);
        }
    }
    found
}

/// Returns the violations among the slots of keys without a record.
fn check_pooled(pages: &[Arc<PooledSlots>], quotas: &[Arc<Quota>]) -> Vec<String> {
    let (mut found, mut keys) = (Vec::new(), BTreeMap::<_, Vec<&PooledSlot>>::new());
    let mut ensure =
        |holds: bool, rule: &str, of: &dyn std::fmt::Debug| found.extend((!holds).then(|| format!("{rule}: {of:?}")));
    for page in pages {
        let is_audited = quotas.iter().any(|policy| policy.id == page.policy_id && policy.audit_at.is_some());
        ensure(is_audited, "slots will be audited", page);
        let is_sorted = page.held.is_sorted_by_key(|held| held.quota_id);
        ensure(is_sorted && !page.held.is_empty(), "a page has slots, in the order of their keys", page);
        for held in &page.held {
            ensure(page.quota_key(held).id() == held.quota_id, "the id of a key derives from it", held);
            ensure(held.execution_id.partition() == page.partition, "a slot is in the page of its partition", held);
            keys.entry(held.quota_id).or_default().push(held);
        }
    }
    for quota in quotas {
        let own: BTreeSet<_> =
            pages.iter().filter(|page| page.policy_id == quota.id).map(|page| page.partition).collect();
        ensure(quota.pooled_partitions() == Ok(own), "a policy lists its pages", quota);
        let has_both = keys.contains_key(&quota.id) && (quota.is_of_key() || quota.active > 0);
        ensure(!has_both, "a key with a record has no pooled slots", quota);
    }
    for slots in keys.values_mut() {
        // Each admission has counted the earlier slots that are still held.
        slots.sort_by_key(|held| held.active);
        ensure(slots.iter().zip(1..).all(|(held, least)| held.active >= least), "slots are counted", slots);
        let holders: BTreeSet<_> = slots.iter().map(|held| held.execution_id).collect();
        ensure(holders.len() == slots.len(), "an execution has one slot", slots);
    }
    found
}

/// Checks that one decision raises no usage or reservation above a hard limit, and no slots above a cap.
pub fn check_decision(set: &ChangeSet) -> Result<(), String> {
    let pooled_before = |id| {
        let pages = set.changes.iter().filter_map(|change| PooledSlots::within(change.old.as_ref()?));
        pages.map(|page| page.of(id).len() as u64).sum::<u64>()
    };
    for change in &set.changes {
        let page = change.new.as_ref().and_then(PooledSlots::within);
        if let Some(held) = page.and_then(|page| page.held.iter().find(|held| held.active > held.cap)) {
            return Err(format!("a limit is exceeded: {held:?}"));
        }
        // A new record of a key takes over its pooled slots.
        let is_over = |before: u64, new: &Quota| new.active > (before + pooled_before(new.id)).max(new.cap());
        if let (None, Some(new)) = (&change.old, change.new.as_ref().and_then(Quota::within))
            && is_over(0, new)
        {
            return Err(format!("a limit is exceeded: {new:?}"));
        }
        let (Some(old), Some(new)) = (&change.old, &change.new) else { continue };
        let overspent = Budget::within(old).zip(Budget::within(new)).is_some_and(|(old, new)| {
            // A settlement may take room that others have reserved. A new reservation never does.
            new.terms.hard_limits.iter().any(|(name, limit)| {
                let reserves = new.reserved.get(name) > old.reserved.get(name);
                new.used(name) > old.used(name).max(*limit) || (reserves && new.taken(name) > *limit)
            })
        });
        let quotas = Quota::within(old).zip(Quota::within(new));
        if overspent
            || quotas.is_some_and(|(old, new)| is_over(old.active, new) || super::totals::is_exceeded(old, new))
        {
            return Err(format!("a limit is exceeded: {new:?}"));
        }
    }
    Ok(())
}
