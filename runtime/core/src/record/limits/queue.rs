//! Decides how many waiting executions a budget wakes after it has rejected their requests to reserve an amount.
//!
//! A rejected reservation does not block the budget's new starts, so its waiters would all wake at once and be rejected
//! again. Instead, the budget remembers the smallest rejected amount, and wakes only as many waiters as could each
//! reserve that amount. With a smallest amount of 30 and a remaining capacity of 100, it wakes 3.
//!
//! A waiter's record does not say how much it wants. So if the woken ones reserve nothing, about twice as many are
//! woken next. If any waiter may be waiting for something other than a reservation, the queue is *mixed*, and all are
//! woken.

use super::alarm::CALLS_MAX;
use super::budget::{Amounts, Budget};
use crate::error::EngineError;
use crate::record::{Extension, Tag};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The time for which woken waiters are expected to reserve.
const PATIENCE_MS: u64 = 1000;

/// The pace at which a budget wakes the executions whose reservations it rejected.
#[derive(Default, Encode, Decode)]
struct Queue {
    /// The smallest rejected amount in each dimension. No amount is 0.
    least: Amounts,
    /// The refused executions that are not listed as waiters yet.
    expected: u64,
    /// The budget's version when the queue became mixed.
    mixed_since: Option<u64>,
    /// The woken waiters that have not reserved yet.
    woken: u64,
    /// The time until which the woken waiters may reserve, before more are woken.
    patient_until: Option<TimestampMs>,
}

impl Extension for Queue {
    const TAG: u16 = Tag::Queue as u16;
}

impl Queue {
    /// Returns how many of the smallest rejected amounts fit into the budget's remaining capacity, at most `CALLS_MAX`.
    fn fitting(&self, budget: &Budget) -> u64 {
        let times = self.least.iter().map(|(dimension, amount)| budget.room(dimension) / amount);
        times.max().unwrap_or(CALLS_MAX).min(CALLS_MAX)
    }

    /// Forgets the amounts that now fit. An execution that still cannot reserve will be rejected and recorded again.
    fn prune(&mut self, budget: &Budget) {
        let before = self.least.len();
        self.least.retain(|dimension, amount| budget.room(dimension) < *amount);
        if self.least.len() < before {
            self.expected = 0;
        }
        self.woken = 0;
    }
}

impl Budget {
    /// Edits the queue if there is one, and removes it once no rejected amount is left.
    fn change_queue(&mut self, change: impl FnOnce(&mut Queue, &Self)) -> Result<(), EngineError> {
        let Some(mut queue) = self.extensions.get::<Queue>()? else { return Ok(()) };
        change(&mut queue, self);
        self.extensions.keep((!queue.least.is_empty()).then_some(&queue))
    }

    /// Returns the number of waiters to wake now, and the time at which to wake more if the woken ones have not
    /// reserved by then.
    pub(super) fn pace(&self, now: TimestampMs) -> Result<(u64, Option<TimestampMs>), EngineError> {
        if self.head.waiting == 0 || !self.admits() {
            return Ok((0, None));
        }
        let Some(queue) = self.extensions.get::<Queue>()?.filter(|queue| queue.mixed_since.is_none()) else {
            return Ok((CALLS_MAX, None));
        };

        // A time further ahead than `PATIENCE_MS` means that the clock has moved back, and is ignored.
        let patient_until = queue.patient_until.filter(|until| (1..=PATIENCE_MS).contains(&until.since(now)));
        Ok(match (queue.fitting(self), patient_until) {
            (0, _) => (0, None),
            (fitting, Some(until)) => (fitting.saturating_sub(queue.woken), Some(until)),
            (fitting, None) => ((fitting + queue.woken).min(CALLS_MAX), None),
        })
    }

    /// Returns true if waiters wake only when a refused reservation fits.
    pub(crate) fn is_pacing(&self) -> bool {
        self.extensions.contains::<Queue>()
    }

    /// Notes that an execution is about to wait for room for this amount.
    pub(crate) fn expect_waiter(&mut self, dimension: &str, amount: u64) -> Result<(), EngineError> {
        // Executions that already wait when the queue is created wait for something else, so it starts as mixed.
        let mixed_since = (self.head.waiting > 0).then_some(self.head.version);
        let mut queue = self.extensions.get()?.unwrap_or(Queue { mixed_since, ..Queue::default() });
        let least = queue.least.entry(dimension.to_owned()).or_insert(u64::MAX);
        *least = (*least).min(amount.max(1));
        queue.expected += 1;
        self.extensions.set(&queue)
    }

    /// Notes a new entry in the list of waiters.
    pub(crate) fn note_waiter(&mut self) -> Result<(), EngineError> {
        self.change_queue(|queue, budget| {
            // A waiter that no rejected reservation has announced may be waiting for something else.
            if queue.expected == 0 || !budget.admits() {
                queue.mixed_since = Some(budget.head.version);
            }
            queue.expected = queue.expected.saturating_sub(1);
        })
    }

    /// Notes that room was reserved.
    pub(crate) fn note_reservation(&mut self) -> Result<(), EngineError> {
        self.change_queue(|queue, budget| queue.woken = queue.woken.saturating_sub(1).min(queue.fitting(budget)))
    }

    /// Records that the budget's timer has woken some waiters. If it read the whole list of waiters, `emptied` is the
    /// budget's version at that read.
    pub(crate) fn note_woken(&mut self, woken: u64, emptied: Option<u64>, now: TimestampMs) -> Result<(), EngineError> {
        self.change_queue(|queue, budget| {
            if budget.head.waiting == 0 {
                queue.mixed_since = None;
                queue.prune(budget);
            } else if queue.mixed_since.is_some() {
                // The queue is no longer mixed once every waiter from that time has been woken.
                queue.mixed_since = queue.mixed_since.filter(|since| emptied.is_none_or(|seen| seen < *since));
            } else if woken > 0 {
                queue.woken += woken;
                queue.patient_until = Some(now.plus(PATIENCE_MS));
                if queue.woken > CALLS_MAX {
                    // More than `CALLS_MAX` woken waiters have reserved nothing. The smallest amount may belong to a
                    // waiter behind all these larger ones, so wake everybody.
                    queue.mixed_since = Some(budget.head.version);
                    queue.prune(budget);
                }
            }
        })
    }

    /// Lets all waiters wake.
    pub(crate) fn drop_queue(&mut self) {
        self.extensions.remove::<Queue>();
    }
}
