//! Derives intents from staged changes: what an execution's change means for its limits, and what a budget's breach
//! means for an execution.
//!
//! Deriving them means that no rule has to remember to free a quota's concurrency slot, or to register an execution as
//! waiting for a [limit](crate::record::limits).

use super::admission_state::{AdmissionState, LimitId, Lingering};
use super::alarm::Waiter;
use super::budget::Budget;
use crate::decision::Change;
use crate::ids::{BudgetId, LeaseEpoch, QuotaPolicyId};
use crate::record::{Effect, Execution, Kinded, Record};
use crate::state::OwnershipState;

/// Appends the effects that one changed record has on other partitions.
pub fn effects(change: &Change, list: &mut Vec<Effect>) {
    // A new record holds no slot and waits for nothing yet.
    let Some(before) = &change.old else { return };
    if let Some(old) = before.as_execution() {
        let Some(new) = change.new.as_ref().and_then(Record::as_execution) else {
            // The execution is deleted, so its budgets can forget what it has spent.
            return list.extend(old.budget_ids().iter().map(|id| Effect::Forget(*id, old.id)));
        };

        // `seated` means that it holds a quota slot. `turn` counts its admissions and waits, so it normally only grows.
        let is_claim_undone = old.admission().seated && new.admission().turn < old.admission().turn;
        if is_claim_undone {
            // The slot may be unused. Ask the quota to check it.
            list.extend(old.quota_id().map(|id| Effect::Doubt(id, old.id)));
        } else if old.holds_slot() && !new.holds_slot() {
            list.extend(old.quota_id().map(|id| Effect::Release(id, old.id, old.admission().turn)));
        }

        // Take the execution off the list of waiters that it was on, and put it on the new one.
        if old.waiter() != new.waiter() {
            list.extend(old.waiter().map(Effect::Leave).into_iter().chain(new.waiter().map(Effect::Wait)));
        }
    } else if let (Some(old), Some(new)) = (Budget::within(before), change.new.as_ref().and_then(Budget::within))
        && new.breach_count > old.breach_count
    {
        // A budget has a new hard breach, which may order the execution that caused it to stop.
        list.extend(new.last_breach.as_ref().and_then(|breach| breach.stop.clone()).map(Effect::Stop));
    }
}

impl Execution {
    /// Returns its admission state with its limits.
    pub fn admission(&self) -> AdmissionState {
        self.extras.get().map_or_default(|extras| extras.gate)
    }

    /// Returns the budgets that it is attached to.
    pub fn budget_ids(&self) -> &[BudgetId] {
        self.spec.policy.as_ref().map_or(&[][..], |policy| policy.budget_ids.as_slice())
    }

    /// Returns the quota whose slots it takes: that of its key, or else its quota policy.
    pub fn quota_id(&self) -> Option<QuotaPolicyId> {
        self.key_id().or_else(|| self.quota_policy_id())
    }

    /// Iterates over the limits that it is attached to: its budgets, its quota policy, then the quota of its key.
    pub fn limits(&self) -> impl Iterator<Item = LimitId> + '_ {
        let quotas = self.quota_policy_id().into_iter().chain(self.key_id());
        self.budget_ids().iter().copied().map(LimitId::Budget).chain(quotas.map(LimitId::Quota))
    }

    /// Returns true while it has a lease that is not marked as lost, or a *grant*, which reserves it for one worker.
    pub fn is_taken(&self) -> bool {
        self.vector().ownership_state() == OwnershipState::Leased || self.grant.is_some()
    }

    /// Returns true while its lease, its grant or the handler of an ended lease holds a slot of its quota.
    pub fn holds_slot(&self) -> bool {
        self.extras.get().is_some_and(|extras| extras.gate.seated || extras.extensions.contains::<Lingering>())
    }

    /// Returns the epoch of its lease, unless it has none or has lost it.
    pub fn live_epoch(&self) -> Option<LeaseEpoch> {
        let is_leased = self.vector().ownership_state() == OwnershipState::Leased;
        self.lease.as_ref().filter(|_| is_leased).map(|lease| lease.lease_epoch)
    }

    /// Returns true if only its limits stand between it and a claim.
    pub fn needs_admission(&self) -> bool {
        let claimable = self.vector().is_eligible() || self.vector().is_reclaimable();
        self.limits().next().is_some() && claimable && !self.is_taken()
    }

    /// Returns its entry among the waiters of a limit.
    pub fn waiter(&self) -> Option<Waiter> {
        let admission = self.admission();
        Some(Waiter { limit: admission.waits_for?, rank: self.rank(), execution_id: self.id, turn: admission.turn })
    }
}
