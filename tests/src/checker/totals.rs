//! Checks the totals of quota policies. All rules hold after every commit.

use leasehold_core::error::EngineError;
use leasehold_core::record::limits::{KeyRange, PooledSlots, Quota, Total, WaitingKey};
use std::sync::Arc;

/// Returns the violations among all quotas, pooled slots and queues of a store.
pub(super) fn check(
    quotas: &[Arc<Quota>],
    pooled: &[Arc<PooledSlots>],
    queue: &[Arc<WaitingKey>],
) -> Result<Vec<String>, EngineError> {
    let mut found = Vec::new();
    let mut ensure =
        |holds: bool, rule: &str, of: &dyn std::fmt::Debug| found.extend((!holds).then(|| format!("{rule}: {of:?}")));
    let mut places = 0;
    for policy in quotas.iter().filter(|quota| !quota.is_of_key()) {
        let (total, range) = (Total::of(policy)?, KeyRange::of(policy.id));
        let pages = pooled.iter().filter(|page| page.policy_id == policy.id);
        let mut slots: u64 = pages.map(|page| page.held.len() as u64).sum();
        let (mut counted, mut waiting) = (0, 0);
        for key in quotas.iter().filter(|key| key.id == policy.id || range.contains(key.id)) {
            let part = key.total_part()?;
            slots += key.active;
            counted += part.active;
            if let Some(place) = part.place {
                waiting += 1;
                ensure(
                    queue.contains(&Arc::new(place)) && key.head.waiting > 0,
                    "a queued key has its place and waiters",
                    key,
                );
            }
        }
        ensure((total.load.active, total.load.head.waiting) == (counted, waiting), "a total sums its keys", &total);
        let is_exact = total.has_limits() && total.counting.is_none();
        ensure(!is_exact || counted == slots, "a total counts all slots", &total);
        let has_work = total.counting.is_some() || (waiting > 0 && counted < total.load.cap());
        ensure(!has_work || policy.head.due_at.is_some(), "a total with work has an alarm", &total);
        places += waiting;
    }
    ensure(places == queue.len() as u64, "each place belongs to a key", &queue);
    Ok(found)
}

/// Returns true if one decision has raised the slots or the window of a total above their limits.
pub(super) fn is_exceeded(old: &Quota, new: &Quota) -> bool {
    let (Ok(Some(old)), Ok(Some(new))) = (old.total(), new.total()) else { return false };
    let entered = |total: &Total| total.load.window.iter().map(|(_, count)| count).sum::<u64>();
    let has_too_many = old.counting.is_none() && new.load.active > old.load.active.max(new.load.cap());
    has_too_many || entered(&new) > entered(&old).max(new.terms.rate)
}
