//! Derives the effects that a change has on other partitions.

use super::alarm::Waiter;
use super::budget::{Budget, Stop};
use super::gate::{Gate, LimitId};
use super::quota::Slot;
use crate::decision::Change;
use crate::ids::{BudgetId, ExecutionId, QuotaPolicyId};
use crate::partition::{Partition, PartitionConfig};
use crate::record::{Execution, KeptKind, Kinded, Named, Record, RecordKey};
use crate::state::OwnershipState;
use bincode::{Decode, Encode};

/// A change that one partition asks of another. A repeat does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub enum Effect {
    /// Adds a waiter.
    Wait(Waiter),
    /// Removes a waiter.
    Leave(Waiter),
    /// Frees the slot of an execution, unless its ticket is above this turn.
    Release(QuotaPolicyId, ExecutionId, u64),
    /// Frees a slot of `check_admission` and takes it out of the window.
    RollBack(QuotaPolicyId, ExecutionId),
    /// Frees a slot that is unchanged since its audit. If true, it also leaves the window.
    Revoke(QuotaPolicyId, ExecutionId, Slot, bool),
    /// Has the slot of an execution audited at once.
    Doubt(QuotaPolicyId, ExecutionId),
    /// Removes a ledger. The usage stays.
    Forget(BudgetId, ExecutionId),
    /// Removes a ledger and subtracts it from the usage.
    Refund(BudgetId, ExecutionId),
    /// Ends a lease.
    Stop(Stop),
}

impl Effect {
    /// Returns the partition that applies it.
    pub fn target(&self, config: &PartitionConfig) -> Partition {
        match self {
            Self::Wait(waiter) | Self::Leave(waiter) => waiter.limit.home(config),
            Self::Release(id, ..) | Self::RollBack(id, _) | Self::Revoke(id, ..) | Self::Doubt(id, _) => {
                LimitId::Quota(*id).home(config)
            }
            Self::Forget(id, _) | Self::Refund(id, _) => LimitId::Budget(*id).home(config),
            Self::Stop(stop) => stop.execution_id.home(),
        }
    }
}

/// The effects of one commit on one other partition. The sender keeps it until the target has stored them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Intent {
    /// The sender's epoch.
    pub epoch: u64,
    /// Its place within the epoch.
    pub number: u64,
    /// The partition that applies the effects.
    pub target: Partition,
    /// The effects, in order.
    pub effects: Vec<Effect>,
}

impl Named for Intent {
    fn key(&self) -> RecordKey {
        KeptKind::Intent.key(&[&self.epoch.to_be_bytes(), &self.number.to_be_bytes()])
    }
}

/// Adds the effects of one decision's change to a list.
pub fn effects(change: &Change, list: &mut Vec<Effect>) {
    let Some(before) = &change.old else { return };
    if let Some(old) = before.as_execution() {
        let Some(new) = change.new.as_ref().and_then(Record::as_execution) else {
            return list.extend(old.budget_ids().iter().map(|id| Effect::Forget(*id, old.id)));
        };
        if old.gate().seated && !new.gate().seated {
            list.extend(old.quota_id().map(|id| Effect::Release(id, old.id, old.gate().turn)));
        }
        if old.waiter() != new.waiter() {
            list.extend(old.waiter().map(Effect::Leave).into_iter().chain(new.waiter().map(Effect::Wait)));
        }
    } else if let (Some(old), Some(new)) = (Budget::within(before), change.new.as_ref().and_then(Budget::within))
        && new.breach_count > old.breach_count
    {
        list.extend(new.last_breach.as_ref().and_then(|breach| breach.stop.clone()).map(Effect::Stop));
    }
}

impl Execution {
    /// Returns its standing with its limits.
    pub fn gate(&self) -> Gate {
        self.extras.get().map(|extras| extras.gate).unwrap_or_default()
    }

    /// Returns the budgets that it is attached to.
    pub fn budget_ids(&self) -> &[BudgetId] {
        self.spec.policy.as_ref().map_or(&[][..], |policy| policy.budget_ids.as_slice())
    }

    /// Returns the quota policy that it is attached to.
    pub fn quota_id(&self) -> Option<QuotaPolicyId> {
        self.extras.get()?.quota_policy_id
    }

    /// Iterates over the limits that it is attached to.
    pub fn limits(&self) -> impl Iterator<Item = LimitId> + '_ {
        self.budget_ids().iter().copied().map(LimitId::Budget).chain(self.quota_id().map(LimitId::Quota))
    }

    /// Returns true while it has a lease that is not marked as lost, or a grant.
    pub fn is_taken(&self) -> bool {
        self.vector().ownership_state() == OwnershipState::Leased || self.grant.is_some()
    }

    /// Returns true if only its limits stand between it and a claim.
    pub fn needs_admission(&self) -> bool {
        let claimable = self.vector().is_eligible() || self.vector().is_reclaimable();
        self.limits().next().is_some() && claimable && !self.is_taken()
    }

    /// Returns its entry among the waiters of a limit.
    pub fn waiter(&self) -> Option<Waiter> {
        let gate = self.gate();
        Some(Waiter { limit: gate.waits_for?, rank: self.rank(), execution_id: self.id, turn: gate.turn })
    }
}
