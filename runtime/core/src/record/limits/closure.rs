//! Decides whether a budget admits new work, so that executions wait instead of starting work that they cannot pay for.
//!
//! A budget's usage never exceeds its hard limit. Spending that does not fit is recorded separately, as *refused*. For
//! example, with a limit of 100 and a usage of 90, a report of 20 is refused and the usage stays at 90. The budget
//! would then never look used up. So it is also *closed* to new starts until the refused amount would fit.
//!
//! Independently of that, an operator can stop a budget or a quota policy.

use super::budget::{Amounts, Budget, DIMENSIONS_MAX, StopWork, add};
use super::quota::Quota;
use crate::error::EngineError;
use crate::record::{Execution, Extension, Tag};
use crate::state::AttemptState;
use bincode::{Decode, Encode};

/// The capacity that a closed budget needs in each dimension to open again. `Budget::closed` is derived from it.
#[derive(Default, Encode, Decode)]
struct Closure(Amounts);

impl Extension for Closure {
    const TAG: u16 = Tag::Closure as u16;
}

/// The sum of the amounts that were spent since the last reset and did not count.
#[derive(Default, Encode, Decode)]
struct Refused(Amounts);

impl Extension for Refused {
    const TAG: u16 = Tag::Refused as u16;
}

/// Marks a budget or a quota policy that an operator has stopped.
#[derive(Encode, Decode)]
pub(crate) struct StopOrder;

impl Extension for StopOrder {
    const TAG: u16 = Tag::StopOrder as u16;
}

/// Marks a budget that lets started executions continue while it is used up.
#[derive(Encode, Decode)]
struct FinishStarted;

impl Extension for FinishStarted {
    const TAG: u16 = Tag::FinishStarted as u16;
}

impl Execution {
    /// Returns true if its next run continues or retries an earlier one. A replay is a new start.
    pub fn is_under_way(&self) -> bool {
        self.attempt.is_some() && self.vector().attempt_state() != AttemptState::PendingReplayAttempt
    }
}

impl Quota {
    /// Returns true if an operator has stopped it.
    pub fn is_stopped(&self) -> bool {
        self.extensions.contains::<StopOrder>()
    }
}

impl Budget {
    /// Returns true if an operator has stopped it.
    pub fn is_stopped(&self) -> bool {
        self.extensions.contains::<StopOrder>()
    }

    /// Returns true if attached executions may start.
    pub fn admits(&self) -> bool {
        self.spent().is_none() && !self.is_stopped()
    }

    /// Returns true if executions that have started continue while it is spent.
    pub fn finishes_started(&self) -> bool {
        self.extensions.contains::<FinishStarted>()
    }

    /// Sets whether executions that have started may continue while the budget is used up.
    pub(crate) fn finish_started(&mut self, finishes: bool) -> Result<(), EngineError> {
        self.extensions.keep(finishes.then_some(&FinishStarted))
    }

    /// Returns true if this execution may run although the budget is spent.
    ///
    /// One that the budget may have suspended still waits for room, because its next run would only breach it again.
    pub fn lets_finish(&self, execution: &Execution) -> bool {
        let cause = execution.attempt.as_ref().and_then(|attempt| attempt.suspension_id.as_deref());
        let has_suspended = self.terms.stop_work != StopWork::None && cause == Some("budget_exceeded");
        self.finishes_started() && !self.is_stopped() && execution.is_under_way() && !has_suspended
    }

    /// Returns the amounts that were spent since the last reset and did not count.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn refused(&self) -> Result<Amounts, EngineError> {
        Ok(self.extensions.get::<Refused>()?.unwrap_or_default().0)
    }

    /// Adds amounts to the refused ones or subtracts them. `by` takes a dimension's sum and amount, and returns its new
    /// sum.
    pub(crate) fn change_refused(&mut self, amounts: &Amounts, by: fn(u64, u64) -> u64) -> Result<(), EngineError> {
        let mut sums = self.refused()?;
        for (dimension, amount) in amounts {
            // A refused dimension does not count toward `DIMENSIONS_MAX`, so their number needs its own bound.
            if sums.len() < 2 * DIMENSIONS_MAX || self.terms.hard_limits.contains_key(dimension) {
                sums.entry(dimension.clone()).or_default();
            }
            sums.entry(dimension.clone()).and_modify(|sum| *sum = by(*sum, *amount));
        }
        sums.retain(|_, sum| *sum > 0);
        self.extensions.keep((!sums.is_empty()).then_some(&Refused(sums)))
    }

    /// Closes the budget until these amounts would fit.
    pub(crate) fn close(&mut self, amounts: &Amounts) -> Result<(), EngineError> {
        let Closure(mut needs) = self.extensions.get()?.unwrap_or_default();
        for (dimension, amount) in amounts.iter().filter(|(name, _)| self.terms.hard_limits.contains_key(*name)) {
            let need = needs.entry(dimension.clone()).or_default();
            *need = (*need).max(*amount);
        }
        self.extensions.set(&Closure(needs))
    }

    /// Raises the capacity that a closed budget needs to open by these amounts. An open budget is unchanged.
    pub(crate) fn close_further(&mut self, amounts: &Amounts) -> Result<(), EngineError> {
        let Some(Closure(mut needs)) = self.extensions.get()? else { return Ok(()) };
        add(&mut needs, amounts);
        self.close(&needs)
    }

    /// Opens the budget, whatever amounts it has refused.
    pub(crate) fn open(&mut self) {
        self.closed = None;
        self.extensions.remove::<Closure>();
    }

    /// Opens the budget if the refused amounts would fit now. Otherwise sets `closed` to a dimension that lacks room.
    pub(crate) fn review(&mut self) -> Result<(), EngineError> {
        let Some(Closure(needs)) = self.extensions.get()? else { return Ok(()) };
        match needs.into_iter().find(|(dimension, need)| !self.fits(dimension, self.taken(dimension), *need)) {
            Some((dimension, _)) => self.closed = Some(dimension),
            None => self.open(),
        }
        Ok(())
    }

    /// Clears the refused amounts, the closure and the queue of rejected reservations, when the budget is reset.
    pub(crate) fn forget_refusals(&mut self) {
        self.open();
        self.extensions.remove::<Refused>();
        self.drop_queue();
    }
}
