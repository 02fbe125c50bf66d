//! Maintains [budgets and quotas](crate::record::limits): applies the intents that executions send them, does the work
//! that has become due, and repairs their counters.
//!
//! An `Effect` is the content of such an intent. Both a limit and its records can have an
//! [alarm](crate::record::limits). A limit's `head` has the counters that budgets and quotas share.
//!
//! An audit checks that an execution still uses its quota slot. The slot's ticket is valid while it is above the
//! execution's `turn`, which grows with each admission (see `admission.rs`).

use super::define::ResetUsage;
use super::records::{LimitRecords, replace};
use super::reservations;
use crate::error::EngineError;
use crate::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use crate::partition::Partition;
use crate::record::limits::{
    AT_ONCE, AUDIT_MS, About, Alarm, Amounts, Effect, Ledger, LimitId, Receipt, Reservation, Slot, Timed,
};
use crate::record::{Kinded, Named};
use crate::time::TimestampMs;
use std::sync::Arc;

/// Applies effects in the partition of their limits.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ApplyEffects {
    /// The partition that decides.
    pub home: Partition,
    /// The effects, in order.
    pub effects: Vec<Effect>,
}

impl ApplyEffects {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<(), EngineError> {
        self.effects.iter().try_for_each(|effect| apply(records, effect))
    }
}

/// Applies one effect that an execution's partition has sent to a limit. Each effect is safe to repeat.
pub(super) fn apply(records: &mut LimitRecords<'_, '_>, effect: &Effect) -> Result<(), EngineError> {
    match *effect {
        // An execution starts or stops waiting for the limit.
        Effect::Wait(waiter) | Effect::Leave(waiter) => {
            let waits = matches!(effect, Effect::Wait(_));
            // If the waiter's record is already in the wanted state, this is a repeat, which must change no counter.
            if records.view.get(&waiter.key()).is_some() != waits {
                records.view.set(waiter.key(), waits.then(|| Arc::new(waiter).into_record()));
                let by = if waits { 1 } else { -1 };
                if let LimitId::Quota(id) = waiter.limit {
                    // The second value holds the quota's waiter counts by priority, its *contenders*.
                    records.contenders(id)?.1.count_waiter(waiter.rank, by);
                }

                let head = records.head(waiter.limit);
                head.waiting = head.waiting.saturating_add_signed(by);
                head.version += 1;
                if waits && let LimitId::Budget(id) = waiter.limit {
                    records.budget(id).note_waiter()?;
                }
            }
        }

        // The execution is done with its slot. A higher ticket belongs to a later admission, and stays.
        Effect::Release(quota, id, turn) => free(records, quota, id, false, |slot| slot.ticket <= turn)?,
        // An external scheduler undoes its `check_admission`. Only such slots have ticket 0.
        Effect::RollBack(quota, id) => free(records, quota, id, true, |slot| slot.ticket == 0)?,
        // An audit found that the execution is not running. The slot stays if it has changed since.
        Effect::Revoke(quota, id, seen, unused) => free(records, quota, id, unused, |slot| *slot == seen)?,
        Effect::Doubt(quota, id) => {
            // The slot may be unused, so request an immediate audit. If the slot belongs to a key without a record of
            // its own (see `pool.rs`), the key's policy does the audit.
            let (auditor, slot) = match records.pool.find(records.view, quota, id) {
                Some((page, place)) => (page.policy_id, Some(&mut page.held[place].slot)),
                None => (quota, records.slots(quota, id.partition()).1.held.get_mut(&id)),
            };
            if let Some(slot) = slot {
                slot.audit_at = AT_ONCE;
                let quota = records.quota(auditor);
                quota.audit_at = Some(AT_ONCE);
                quota.doubts += 1;
            }
        }

        // Delete the record of the execution's spending, without refunding it.
        Effect::Forget(budget, id) => drop(take_ledger(records, budget, id)),
        Effect::Refund(budget, id) => refund(records, budget, id)?,
        Effect::Stop(_) | Effect::Command(_) | Effect::Post(_) => {
            return Err(EngineError::corruption("intent", "target", "the effect is not one on a limit"));
        }
    }
    Ok(())
}

/// Deletes the ledger of an execution, and returns it.
fn take_ledger(records: &mut LimitRecords<'_, '_>, id: BudgetId, execution_id: ExecutionId) -> Option<Arc<Ledger>> {
    replace(records.view, About::Ledger(execution_id).key(LimitId::Budget(id)), None)
}

/// Ends the reservations of an execution, and subtracts what it has recorded since the last reset.
fn refund(records: &mut LimitRecords<'_, '_>, id: BudgetId, execution_id: ExecutionId) -> Result<(), EngineError> {
    reservations::end(records, id, execution_id, &|_| true)?;
    let Some(ledger) = take_ledger(records, id, execution_id) else { return Ok(()) };
    let budget = records.budget(id);
    if !budget.includes(&ledger)? {
        return Ok(());
    }

    for (dimension, used) in &mut budget.usage {
        *used = used.saturating_sub(ledger.amounts.get(dimension).copied().unwrap_or(0));
    }
    // `closed` names the dimension that had no room for a refused amount. The refund may have made room.
    budget.closed = None;

    let stop = budget.last_breach.as_ref().and_then(|breach| breach.stop.as_ref());
    if stop.is_some_and(|stop| stop.execution_id == execution_id && !stop.fails) {
        // The execution's next run spends these amounts again, and would be blocked at the same point. So add them to
        // the room that the budget needs before it admits work again.
        budget.close_further(&ledger.amounts)?;
    }
    Ok(())
}

/// Frees an execution's slot if `is_target` accepts it. An `unused` slot is also removed from the rate window.
fn free(
    records: &mut LimitRecords<'_, '_>,
    quota: QuotaPolicyId,
    id: ExecutionId,
    unused: bool,
    is_target: impl Fn(&Slot) -> bool,
) -> Result<(), EngineError> {
    // The slot is either in the pool that a policy's keys share, or in the quota's own records.
    if let Some((page, place)) = records.pool.find(records.view, quota, id) {
        if is_target(&page.held[place].slot) {
            page.held.remove(place);
        }
        let policy_id = page.policy_id;
        // Called for its side effect: it recounts the slots in the policy's total, the limit across all its keys.
        return records.total_over(policy_id).map(drop);
    }

    let now = records.now;
    let (record, slots) = records.slots(quota, id.partition());
    let Some(slot) = slots.held.get(&id).copied().filter(is_target) else { return Ok(()) };
    slots.held.remove(&id);
    record.active = record.active.saturating_sub(1);

    // Take the admission out of the quota's rate window, and out of the total's if that has counted it.
    if unused {
        record.roll_back(slot.at, now);
        if let Some(total) = records.total_over(quota)?
            && total.rate_since.is_some_and(|since| since <= slot.at)
        {
            total.load.roll_back(slot.at, now);
        }
    }
    Ok(())
}

/// Removes the receipts, reservations and ledgers of due alarms, and alarms that belong to no record.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ExpireRecords {
    /// The partition that decides.
    pub home: Partition,
    /// The due alarms.
    pub alarms: Vec<Arc<Alarm>>,
}

/// Removes the record of an alarm, unless it has another alarm by now.
fn expire<T: Timed + Kinded>(records: &mut LimitRecords<'_, '_>, alarm: &Alarm) -> Option<Arc<T>> {
    let key = alarm.about.key(alarm.limit);
    let due = records.view.named::<T>(&key)?.alarm().as_ref() == Some(alarm);
    if due { replace(records.view, key, None) } else { None }
}

impl ExpireRecords {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<(), EngineError> {
        for alarm in &self.alarms {
            match alarm.about {
                // The limit's own current alarm stays. Any other alarm about the limit is left over, and is deleted
                // below.
                About::Limit if records.head(alarm.limit).due_at == Some(alarm.at) => continue,
                About::Limit => {}
                About::Receipt(_) => drop(expire::<Receipt>(records, alarm)),
                About::Ledger(_) => drop(expire::<Ledger>(records, alarm)),
                About::Reservation(_) => {
                    if let Some(held) = expire::<Reservation>(records, alarm) {
                        reservations::remove(records, &held)?;
                    }
                }
            }

            if records.view.get(&alarm.key()).is_some() {
                records.view.set(alarm.key(), None);
            }
        }
        Ok(())
    }
}

/// Stores the results of one maintenance pass over a limit, resets a budget that is due, and sets the next alarm.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct TendLimit {
    /// The partition that decides.
    pub home: Partition,
    /// The limit.
    pub limit: LimitId,
    /// The removals of waiters and slots.
    pub effects: Vec<Effect>,
    /// The number of executions that woke.
    pub woken: u64,
    /// The number of executions woken earlier that no worker claimed in time.
    pub absent: u64,
    /// The version of the limit, if the pass saw all of its waiters.
    pub emptied: Option<u64>,
    /// After an audit: the count of audit requests (`Quota::doubts`) that it saw, and when the next slot is due.
    pub audited: Option<(u64, TimestampMs)>,
}

impl TendLimit {
    /// Returns a pass without results. Running it on a per-key quota still updates the record, so `LimitRecords::close`
    /// copies the policy's current terms into it.
    pub const fn new(home: Partition, limit: LimitId) -> Self {
        Self { home, limit, effects: Vec::new(), woken: 0, absent: 0, emptied: None, audited: None }
    }

    /// Returns the ranks (queue positions) of the waiters that this pass removes.
    pub(super) fn woken_ranks(&self) -> impl Iterator<Item = i64> {
        self.effects
            .iter()
            .filter_map(|effect| if let Effect::Leave(waiter) = effect { Some(waiter.rank) } else { None })
    }

    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<(), EngineError> {
        // Compare first, because the effects change the version.
        let emptied = self.emptied == Some(records.head(self.limit).version);
        self.effects.iter().try_for_each(|effect| apply(records, effect))?;

        let now = records.now;
        let head = records.head(self.limit);
        head.version += 1;
        if emptied {
            // A count that is too high would keep the alarm due for ever.
            head.waiting = 0;
        }

        match self.limit {
            LimitId::Budget(id) => {
                // The budget uses this count to pace further wake-ups.
                records.budget(id).note_woken(self.woken, self.emptied, now)?;
                if records.budget(id).next_reset_at.is_some_and(|at| at <= now) {
                    ResetUsage { home: self.home, id }.rule(records)?;
                }
            }
            LimitId::Quota(id) => {
                let (quota, contenders) = records.contenders(id)?;
                // Count the woken executions that are yet to be claimed: first by priority, then for the whole quota.
                contenders.count_wakings(self.woken_ranks(), self.absent > 0);
                quota.count_calls(self.woken, self.absent, now);
                // If another audit was requested meanwhile, leave it due.
                if let Some((_, next)) = self.audited.filter(|(doubts, _)| *doubts == quota.doubts) {
                    // Wait at least a second before the next audit, so that audits cannot run in a tight loop.
                    quota.audit_at = quota.has_slots().then(|| next.clamp(now.plus(1000), now.plus(AUDIT_MS)));
                }
            }
        }
        Ok(())
    }
}

/// Compares a limit's counters with a count of its records.
///
/// Returns whether they were wrong, or `None` if the limit changed during the count.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RecountLimit {
    /// The partition that decides.
    pub home: Partition,
    /// The limit.
    pub limit: LimitId,
    /// Its version before the count.
    pub version: u64,
    /// The number of its waiters.
    pub waiting: u64,
    /// The number of its slots.
    pub active: u64,
    /// The sum of its reservations.
    pub reserved: Amounts,
    /// True to store the counts.
    pub mends: bool,
}

impl RecountLimit {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<Option<bool>, EngineError> {
        fn differs<T: PartialEq + Clone>(stored: &mut T, counted: &T, repairs: bool) -> bool {
            let wrong = *stored != *counted;
            if repairs {
                stored.clone_from(counted);
            }
            wrong
        }

        let head = records.head(self.limit);
        if head.version != self.version {
            return Ok(None);
        }

        let waiters = differs(&mut head.waiting, &self.waiting, self.mends);
        if self.mends
            && let LimitId::Quota(id) = self.limit
        {
            // Opening the pool makes `LimitRecords::close` drop missing pages from the policy's list.
            records.pool.open(records.view, id)?;
        }
        let held = match self.limit {
            LimitId::Budget(id) => differs(&mut records.budget(id).reserved, &self.reserved, self.mends),
            // `current` rereads the policy, so the key of a deleted policy is removed.
            LimitId::Quota(id) if self.mends => differs(&mut records.current(id)?.active, &self.active, true),
            LimitId::Quota(id) => differs(&mut records.quota(id).active, &self.active, self.mends),
        };
        Ok(Some(waiters || held))
    }
}
