//! Stores and removes budget reservations, and releases them when the lease that made them ends.
//!
//! ```text
//! partition of the budget                       partition of the execution
//!   a lease reserves  ── intent TieLease ─────────▶  the execution records the budget
//!   they are removed  ◀── intent EndReservations ──  that lease ends, or has already ended
//! ```
//!
//! `Holdings` lists an execution's reservations in the budget's partition. `Ties` lists, on the execution, the budgets
//! in which its current lease has reserved.
//!
//! Without the tie to its lease, the amount that a crashed worker has set aside would stay blocked until the
//! reservation expires.

use super::records::{LimitRecords, replace};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::ids::{BudgetId, ExecutionId, LeaseEpoch};
use crate::partition::Partition;
use crate::record::limits::{About, Amounts, Holdings, LINKS_MAX, LimitId, Owner, Reservation, Ties, add};
use crate::record::{Execution, Kinded, Named, Record, RecordKey, StoredCommand};
use crate::view::View;
use std::collections::BTreeMap;
use std::sync::Arc;

fn holdings(view: &mut View<'_>, budget_id: BudgetId, execution_id: ExecutionId) -> Holdings {
    let none = Holdings { budget_id, execution_id, held: BTreeMap::new() };
    view.named(&none.key()).map_or(none, Arc::unwrap_or_clone)
}

fn store(view: &mut View<'_>, holdings: Holdings) {
    view.set(holdings.key(), (!holdings.held.is_empty()).then(|| Arc::new(holdings).into_record()));
}

/// Stores a new reservation. With an `owner`, it is removed when that lease ends or that execution is refunded.
pub(super) fn insert(
    records: &mut LimitRecords<'_, '_>,
    home: Partition,
    mut reservation: Reservation,
    owner: Option<(ExecutionId, Option<LeaseEpoch>)>,
) -> Result<(), EngineError> {
    let id = reservation.budget_id;
    if let Some((execution_id, lease)) = owner {
        let mut holdings = holdings(records.view, id, execution_id);
        // Beyond this limit the reservation gets no owner, and so ends only when it is settled or expires.
        if holdings.held.len() < LINKS_MAX {
            // One `TieLease` covers all reservations of a lease, so send it only for the first.
            if let Some(lease_epoch) = lease.filter(|_| holdings.held.values().all(|tied| *tied != lease)) {
                records.view.send(StoredCommand::of(&TieLease(EndReservations {
                    home,
                    id,
                    execution_id,
                    lease_epoch,
                }))?);
            }
            reservation.extensions.set(&Owner(execution_id))?;
            holdings.held.insert(reservation.name.clone(), lease);
            store(records.view, holdings);
        }
    }

    let budget = records.budget(id);
    add(&mut budget.reserved, &reservation.amounts);
    budget.note_reservation()?;
    replace(records.view, reservation.key(), Some(reservation));
    Ok(())
}

/// Removes a reservation, and returns its amounts to the budget.
pub(super) fn remove(records: &mut LimitRecords<'_, '_>, reservation: &Reservation) -> Result<(), EngineError> {
    replace::<Reservation>(records.view, reservation.key(), None);
    if let Some(Owner(execution_id)) = reservation.extensions.get()? {
        let mut holdings = holdings(records.view, reservation.budget_id, execution_id);
        holdings.held.remove(&reservation.name);
        store(records.view, holdings);
    }

    let budget = records.budget(reservation.budget_id);
    // Deleting a budget raises its generation, and older reservations then no longer count in it.
    if budget.generation == reservation.generation {
        budget.unreserve(&reservation.amounts);
    }
    Ok(())
}

/// Returns the execution's reservations whose lease passes `lease_filter`.
fn held_by(
    records: &mut LimitRecords<'_, '_>,
    id: BudgetId,
    execution_id: ExecutionId,
    lease_filter: &dyn Fn(Option<LeaseEpoch>) -> bool,
) -> Vec<Arc<Reservation>> {
    // Most budgets have none, and so need no further read.
    if records.budget(id).reserved.is_empty() {
        return Vec::new();
    }
    let names = holdings(records.view, id, execution_id).held.into_iter().filter(|(_, lease)| lease_filter(*lease));
    names.filter_map(|(name, _)| records.view.named(&About::Reservation(name).key(LimitId::Budget(id)))).collect()
}

/// Returns the sum that an execution has reserved.
pub(super) fn sum(records: &mut LimitRecords<'_, '_>, id: BudgetId, execution_id: ExecutionId) -> Amounts {
    let generation = records.budget(id).generation;
    let mut sum = Amounts::new();
    for held in held_by(records, id, execution_id, &|_| true).iter().filter(|held| held.generation == generation) {
        add(&mut sum, &held.amounts);
    }
    sum
}

/// Removes the execution's reservations whose lease passes `lease_filter`.
pub(super) fn end(
    records: &mut LimitRecords<'_, '_>,
    id: BudgetId,
    execution_id: ExecutionId,
    lease_filter: &dyn Fn(Option<LeaseEpoch>) -> bool,
) -> Result<(), EngineError> {
    held_by(records, id, execution_id, lease_filter).iter().try_for_each(|held| remove(records, held))
}

/// Removes the reservations of a lease that has ended, and of earlier ones.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct EndReservations {
    /// The partition that decides.
    pub home: Partition,
    /// The budget.
    pub id: BudgetId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The lease.
    pub lease_epoch: LeaseEpoch,
}

impl EndReservations {
    pub(super) fn rule(&self, records: &mut LimitRecords<'_, '_>) -> Result<(), EngineError> {
        end(records, self.id, self.execution_id, &|lease| lease.is_some_and(|epoch| epoch <= self.lease_epoch))
    }
}

/// Arranges for the wrapped command to be sent when its lease ends. Does nothing if that lease was never issued.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct TieLease(pub EndReservations);

fn ties(execution: &Execution) -> Result<Option<Ties>, EngineError> {
    execution.extras.get().map_or(Ok(None), |extras| extras.extensions.get())
}

impl PartitionRule for TieLease {
    fn subject(&self) -> Subject {
        Subject::Execution(self.0.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.0.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let EndReservations { home, id, execution_id, lease_epoch } = self.0.clone();
        let Some(found) = view.find_execution(execution_id).filter(|found| found.lease_epoch >= lease_epoch) else {
            return Ok(());
        };
        // The lease has already ended, so end its reservations now.
        if found.live_epoch() != Some(lease_epoch) {
            view.send(StoredCommand::of(&self.0)?);
            return Ok(());
        }

        let mut ties = ties(&found)?.unwrap_or(Ties { lease_epoch, budgets: Vec::new() });
        if ties.budgets.len() < LINKS_MAX && !ties.budgets.contains(&(home, id)) {
            ties.budgets.push((home, id));
            let mut next = (*found).clone();
            let mut stored = Ok(());
            next.extras.change(|extras| stored = extras.extensions.set(&ties));
            stored?;
            view.put_execution(Arc::new(next));
        }
        Ok(())
    }
}

/// Ends the reservations of the leases that a decision ends.
pub(super) fn follow(view: &mut View<'_>) -> Result<(), EngineError> {
    let mut ended = Vec::new();
    for change in view.staged() {
        let Some(Record::Execution(new)) = &change.new else { continue };
        let ties = ties(new)?.filter(|ties| new.live_epoch() != Some(ties.lease_epoch));
        ended.extend(ties.map(|ties| ((**new).clone(), ties)));
    }

    for (mut execution, Ties { lease_epoch, budgets }) in ended {
        for (home, id) in budgets {
            view.send(StoredCommand::of(&EndReservations { home, id, execution_id: execution.id, lease_epoch })?);
        }
        execution.extras.change(|extras| extras.extensions.remove::<Ties>());
        view.put_execution(Arc::new(execution));
    }
    Ok(())
}
