//! Checks budgets and quota policies.
//!
//! All rules but [`AWAITS_AUDIT`] hold after every commit, also while intents are under way.

use crate::sim::kept;
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_core::decision::ChangeSet;
use leasehold_core::partition::{PartitionConfig, PartitionFamily};
use leasehold_core::record::limits::{
    Alarm, Amounts, Budget, Effect, Intent, LimitId, Quota, Reservation, Slots, Timed, Waiter,
};
use leasehold_core::record::{Kinded, Named, Record};
use std::sync::Arc;

/// The one rule that a fault may break for a while: a waiter has got a slot, and its waking is lost.
pub const AWAITS_AUDIT: &str = "the audit of a slot restores its waiter";

/// Reads all records of a kind in a family of partitions.
pub async fn all<T: Named>(backend: &dyn Backend, config: PartitionConfig, family: PartitionFamily) -> Vec<Arc<T>> {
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
    let mut found = Vec::new();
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
            ensure(is_held || quota.head.due_at.is_some(), "a key with waiters or without use is reviewed", quota);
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
        ensure(
            !execution.gate().seated || (slot.is_some() && execution.is_taken()),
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

/// Checks that one decision raises no usage or reservation above a hard limit, and no slots above a cap.
pub fn check_decision(set: &ChangeSet) -> Result<(), String> {
    for change in &set.changes {
        let (Some(old), Some(new)) = (&change.old, &change.new) else { continue };
        let overspent = Budget::within(old).zip(Budget::within(new)).is_some_and(|(old, new)| {
            // A settlement may take room that others have reserved. A new reservation never does.
            new.terms.hard_limits.iter().any(|(name, limit)| {
                let reserves = new.reserved.get(name) > old.reserved.get(name);
                new.used(name) > old.used(name).max(*limit) || (reserves && new.taken(name) > *limit)
            })
        });
        let quotas = Quota::within(old).zip(Quota::within(new));
        if overspent || quotas.is_some_and(|(old, new)| new.active > old.active.max(new.cap())) {
            return Err(format!("a limit is exceeded: {new:?}"));
        }
    }
    Ok(())
}
