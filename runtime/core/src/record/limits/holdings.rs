//! Links reservations with the executions and the leases that hold them.

use super::alarm::name_of;
use crate::ids::{BudgetId, ExecutionId, LeaseEpoch};
use crate::partition::Partition;
use crate::record::{Extension, KeptKind, Named, RecordKey, Tag};
use bincode::{Decode, Encode};
use std::collections::BTreeMap;

/// The most reservations of one execution in one budget, and the most budgets of one lease, that are linked.
pub(crate) const LINKS_MAX: usize = 1000;

/// The open reservations of one execution in one budget. It is removed with the last of them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Holdings {
    /// The budget.
    pub budget_id: BudgetId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The name of each reservation, with the lease that it ends with.
    pub held: BTreeMap<String, Option<LeaseEpoch>>,
}

impl Named for Holdings {
    fn key(&self) -> RecordKey {
        KeptKind::BudgetHoldings.key(&[self.budget_id.as_uuid().as_bytes(), &name_of(self.execution_id)])
    }

    fn weight(&self) -> usize {
        200 + self.held.keys().map(|name| 64 + name.len()).sum::<usize>()
    }
}

/// The execution whose [`Holdings`] list a reservation.
#[derive(Encode, Decode)]
pub(crate) struct Owner(pub ExecutionId);

impl Extension for Owner {
    const TAG: u16 = Tag::Owner as u16;
}

/// The budgets in which the present lease of an execution has reserved, each with its partition.
#[derive(Encode, Decode)]
pub(crate) struct Ties {
    pub lease_epoch: LeaseEpoch,
    pub budgets: Vec<(Partition, BudgetId)>,
}

impl Extension for Ties {
    const TAG: u16 = Tag::Ties as u16;
}
