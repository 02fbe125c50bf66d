//! Detects spending that would exceed a budget's hard limit, records the breach, and decides whether the execution is
//! suspended or failed.
//!
//! A refusal can close the [budget](crate::record::limits), which then admits no new work until the refused amounts
//! would fit. A stopped budget is one that an operator has stopped.

use super::records::LimitRecords;
use super::reservations;
use super::spending::{SpendBudget, Spending};
use crate::error::EngineError;
use crate::log::Notice;
use crate::record::limits::{Amounts, Breach, Budget, Stop, StopWork, add};

/// A hard breach that is not recorded yet.
pub(super) struct HardBreach {
    pub dimension: String,
    /// The usage plus the reservations, before this call's amounts.
    pub taken: u64,
    pub limit: u64,
    /// The order to end the execution's lease, if the budget's `stop_work` asks for that.
    pub stop: Option<Stop>,
    /// True if a refused reservation can succeed without a reset: other executions have reserved the capacity, or the
    /// budget is stopped.
    pub may_wait: bool,
    /// The capacity that the execution's next run needs: this call's amounts plus its existing reservations.
    needs: Amounts,
}

fn amount_in(amounts: &Amounts, dimension: &str) -> u64 {
    amounts.get(dimension).copied().unwrap_or(0)
}

impl SpendBudget {
    /// Returns how much of a dimension's limit is already taken for this call: normally the usage plus the
    /// reservations.
    ///
    /// A *settlement*, which replaces a reservation with the amount really spent, counts only the usage. Money already
    /// spent takes precedence over money that others may spend.
    pub(super) fn base(&self, budget: &Budget, dimension: &str) -> u64 {
        if self.spending == Spending::Settle { budget.used(dimension) } else { budget.taken(dimension) }
    }

    /// Returns the hard breach that the amounts would cause, if any.
    ///
    /// For a settlement, `promised` holds the reserved amounts. Spending up to those is not a breach.
    pub(super) fn find_breach(&self, records: &mut LimitRecords<'_, '_>, promised: &Amounts) -> Option<HardBreach> {
        let budget_id = self.id;
        let at = records.now;
        let budget = &*records.budget(budget_id);
        let reserves = matches!(self.spending, Spending::Reserve(_));
        let is_stopped = reserves && budget.is_stopped();

        // Find the first dimension that does not fit. A stopped budget refuses every reservation.
        let (dimension, &amount) = self.amounts.iter().find(|(dimension, amount)| {
            let is_promised = self.spending == Spending::Settle && **amount <= amount_in(promised, dimension);
            let is_allowed = is_promised || budget.fits(dimension, self.base(budget, dimension), **amount);
            is_stopped || !is_allowed
        })?;
        let limit = if is_stopped { 0 } else { amount_in(&budget.terms.hard_limits, dimension) };

        // Waiting helps if the execution's needs would fit without the reservations of other executions.
        let mut needs = self.execution_id.map_or_default(|id| reservations::sum(records, budget_id, id));
        add(&mut needs, &self.amounts);
        let budget = &*records.budget(budget_id);
        let fits_alone = |name: &String| budget.fits(name, budget.used(name), amount_in(&needs, name));
        let may_wait = reserves && (is_stopped || self.amounts.keys().all(fits_alone));

        let taken = budget.taken(dimension);
        let stop = self.execution_id.filter(|_| budget.terms.stop_work != StopWork::None).map(|execution_id| Stop {
            budget_id,
            execution_id,
            lease_epoch: self.lease_epoch,
            at,
            // An amount above the whole limit will not fit after a reset either, so suspending is pointless.
            fails: !may_wait && (budget.terms.stop_work == StopWork::Fail || amount > limit),
            detail: if is_stopped {
                format!("budget {budget_id} is stopped")
            } else {
                format!("budget {budget_id} has no room for {amount} {dimension}: {taken} of {limit} are taken")
            },
        });
        Some(HardBreach { dimension: dimension.clone(), taken, limit, stop, may_wait, needs })
    }

    /// Records a hard breach.
    pub(super) fn breach(&self, records: &mut LimitRecords<'_, '_>, found: &HardBreach) -> Result<(), EngineError> {
        let at = records.now;
        let budget_id = self.id;
        let budget = records.budget(self.id);
        let dimension = found.dimension.clone();
        let usage = found.taken;
        let limit = found.limit;
        let suspends = found.stop.as_ref().is_some_and(|stop| !stop.fails);

        match self.spending {
            // A refused reservation does not close the budget. Only note how much room its execution will wait for.
            Spending::Reserve(_) if suspends && !budget.is_stopped() => {
                budget.expect_waiter(&dimension, amount_in(&found.needs, &dimension))?;
            }
            // A refused report closes the budget until its amounts fit. Suspending frees the execution's reservations,
            // but its next run needs that capacity again, so then `needs` must fit.
            Spending::Report | Spending::Record => {
                budget.close(if suspends { &found.needs } else { &self.amounts })?;
            }
            // For a settlement, `count` in `spend.rs` closes the budget with the excess amount.
            _ => {}
        }

        budget.breach_count += 1;
        let breach = Breach { at, dimension: dimension.clone(), limit, stop: found.stop.clone() };
        let earlier = budget.last_breach.replace(breach);
        // Log only a breach that differs from the previous one, so that repeated refusals do not flood the log.
        if earlier.is_none_or(|earlier| earlier.dimension != dimension || earlier.limit != limit) {
            records.view.notify(at, Notice::BudgetBreached { budget_id, dimension, hard: true, usage, limit });
        }
        Ok(())
    }
}
