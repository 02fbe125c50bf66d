//! Links budget reservations to the execution and lease that made them, so they can be released when the lease ends.
//!
//! The budget and the execution are in different partitions, so both store a link. In the budget's partition,
//! `Holdings` lists an execution's reservations, and each reservation points back with an `Owner`. On the execution,
//! `Ties` lists the budgets to notify. The rules are in `command/limits/reservations.rs`.

use super::alarm::name_of;
use crate::ids::{BudgetId, ExecutionId, LeaseEpoch};
use crate::partition::Partition;
use crate::record::{Extension, Named, RecordKey, RecordKind, Tag};
use bincode::{Decode, Encode};
use std::collections::BTreeMap;

/// The maximum number of entries in one `Holdings` or `Ties`.
///
/// A reservation beyond it still counts, but is not released with its lease. It stays until it is settled or expires.
pub(crate) const LINKS_MAX: usize = 1000;

/// The open reservations of one execution in one budget. It is removed with the last of them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Holdings {
    /// The budget.
    pub budget_id: BudgetId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// Maps each reservation's name to the lease whose end releases it. `None` if it was made without a lease.
    pub held: BTreeMap<String, Option<LeaseEpoch>>,
}

impl Named for Holdings {
    fn key(&self) -> RecordKey {
        RecordKind::BudgetHoldings.key(&[self.budget_id.as_uuid().as_bytes(), &name_of(self.execution_id)])
    }

    fn weight(&self) -> usize {
        200 + self.held.keys().map(|name| 64 + name.len()).sum::<usize>()
    }
}

/// An extension of a reservation: the execution whose [`Holdings`] list it.
#[derive(Encode, Decode)]
pub(crate) struct Owner(pub ExecutionId);

impl Extension for Owner {
    const TAG: u16 = Tag::Owner as u16;
}

/// An extension of an execution: the budgets in which its current lease has made reservations.
#[derive(Encode, Decode)]
pub(crate) struct Ties {
    /// The lease that made the reservations.
    pub lease_epoch: LeaseEpoch,
    /// The budgets, each with its partition.
    pub budgets: Vec<(Partition, BudgetId)>,
}

impl Extension for Ties {
    const TAG: u16 = Tag::Ties as u16;
}
