//! Defines a budget, which caps the amounts that executions spend in named dimensions such as tokens, and the records
//! that depend on it.
//!
//! A `Receipt` makes a report of usage idempotent. A `Reservation` sets amounts aside before they are spent. A `Ledger`
//! records what one execution has spent, so that it can be refunded.
//!
//! `closure.rs` has the methods that block new work after an overspend, and `queue.rs` those that decide how many
//! waiting executions to wake.

use super::admission_state::LimitId;
use super::alarm::{About, Alarm, Head, Timed};
use crate::calendar::Calendar;
use crate::error::EngineError;
use crate::ids::{BudgetId, ExecutionId, LeaseEpoch};
use crate::record::{AT_ONCE, Extension, Extensions, Named, RecordKey, Tag};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An amount for each dimension.
pub type Amounts = BTreeMap<String, u64>;

/// The most dimensions of one budget.
pub(crate) const DIMENSIONS_MAX: usize = 64;

/// Adds amounts to sums.
pub(crate) fn add(sums: &mut Amounts, amounts: &Amounts) {
    for (dimension, amount) in amounts {
        let sum = sums.entry(dimension.clone()).or_default();
        *sum = sum.saturating_add(*amount);
    }
}

/// Identifies the period between two resets of a budget. It is absent until the first reset.
///
/// A budget and its ledgers each store one. A ledger from an earlier period is not refunded.
#[derive(PartialEq, Eq, Encode, Decode)]
pub(crate) struct Period(pub u64);

impl Extension for Period {
    const TAG: u16 = Tag::Period as u16;
}

/// The times at which a budget resets, in place of an interval.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ResetCalendar {
    /// The cron text, in its clean spelling.
    pub cron: String,
    /// The proper name of its zone.
    pub time_zone: String,
}

impl Extension for ResetCalendar {
    const TAG: u16 = Tag::ResetCalendar as u16;
}

/// The effect on a running execution whose reported usage exceeds a hard limit.
///
/// If a reservation lacks only room that others have reserved, `fail` acts like `suspend`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StopWork {
    /// It continues. Its handler decides.
    #[default]
    None,
    /// The execution loses its lease and waits as `rate_limited`, or fails if the amount exceeds the whole limit.
    ///
    /// Its handler starts over after the wait, so it never finishes if its paid calls together cost more than the whole
    /// budget. Put the calls into steps so that they are not repeated, or set a deadline.
    Suspend,
    /// It fails without a retry.
    Fail,
}

/// The definition of a budget.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct BudgetTerms {
    /// The hard limits. A limit of 0 allows nothing.
    pub hard_limits: Amounts,
    /// The soft limits, each above 0.
    pub soft_limits: Amounts,
    /// The time between resets, or 0.
    pub reset_interval_ms: u64,
    /// The fate of an execution that breaches a hard limit.
    pub stop_work: StopWork,
    /// The kind of thing that the budget is for. Like the four fields below, it is a label that has no effect.
    pub scope_type: String,
    /// A label.
    pub scope_id: String,
    /// A label.
    pub enforcement_mode: String,
    /// A label.
    pub on_hard_limit: String,
    /// A label.
    pub on_soft_limit: String,
}

/// An order to end the lease of an execution that breached a budget.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct Stop {
    /// The budget.
    pub budget_id: BudgetId,
    /// The execution.
    pub execution_id: ExecutionId,
    /// The lease. `None` means the one that was held at `at`.
    pub lease_epoch: Option<LeaseEpoch>,
    /// The time of the breach.
    pub at: TimestampMs,
    /// True to fail the execution, false to suspend it.
    pub fails: bool,
    /// The cause, for people.
    pub detail: String,
}

/// A hard breach.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Breach {
    /// Its time.
    pub at: TimestampMs,
    /// Its dimension.
    pub dimension: String,
    /// The limit.
    pub limit: u64,
    /// The order to end the execution's lease, if the breach caused one.
    pub stop: Option<Stop>,
}

/// A budget with its usage. The record also exists, to count usage, if nobody has defined a budget with this id.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Budget {
    /// Its id.
    pub id: BudgetId,
    /// The fields of every limit.
    pub head: Head,
    /// Its definition.
    pub terms: BudgetTerms,
    /// Counts the deletions of the budget. A dependent record from an earlier generation counts as absent.
    pub generation: u64,
    /// The usage since the last reset.
    pub usage: Amounts,
    /// The sum of its reservations, without zeros.
    pub reserved: Amounts,
    /// Set while the budget blocks new starts because rejected spending would not fit in this dimension.
    pub closed: Option<String>,
    /// The number of hard breaches.
    pub breach_count: u64,
    /// The number of soft breaches.
    pub soft_breach_count: u64,
    /// The last hard breach since the reset.
    pub last_breach: Option<Breach>,
    /// The number of resets.
    pub reset_count: u64,
    /// The time of the next reset.
    pub next_reset_at: Option<TimestampMs>,
    /// The time until which a budget without a definition is kept. No dependent record lasts longer.
    pub kept_until: TimestampMs,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl Budget {
    /// Returns the state of an id that was never used.
    pub fn unused(id: BudgetId) -> Self {
        Self {
            id,
            head: Head::default(),
            terms: BudgetTerms::default(),
            generation: 0,
            usage: Amounts::new(),
            reserved: Amounts::new(),
            closed: None,
            breach_count: 0,
            soft_breach_count: 0,
            last_breach: None,
            reset_count: 0,
            next_reset_at: None,
            kept_until: AT_ONCE,
            extensions: Extensions::default(),
        }
    }

    /// Returns the usage of a dimension.
    pub fn used(&self, dimension: &str) -> u64 {
        self.usage.get(dimension).copied().unwrap_or(0)
    }

    /// Returns the usage of a dimension with its reservations.
    pub fn taken(&self, dimension: &str) -> u64 {
        self.used(dimension).saturating_add(self.reserved.get(dimension).copied().unwrap_or(0))
    }

    /// Returns the amount that usage and reservations leave under the hard limit of a dimension.
    pub(crate) fn room(&self, dimension: &str) -> u64 {
        self.terms.hard_limits.get(dimension).map_or(u64::MAX, |limit| limit.saturating_sub(self.taken(dimension)))
    }

    /// Returns true if `base` plus `amount` stays within the hard limit of a dimension.
    pub(crate) fn fits(&self, dimension: &str, base: u64, amount: u64) -> bool {
        let limit = self.terms.hard_limits.get(dimension);
        limit.is_none_or(|limit| base.checked_add(amount).is_some_and(|sum| sum <= *limit))
    }

    /// Returns true if the amounts of a ledger are part of the present usage.
    pub(crate) fn includes(&self, ledger: &Ledger) -> Result<bool, EngineError> {
        Ok(ledger.generation == self.generation && ledger.extensions.get::<Period>()? == self.extensions.get()?)
    }

    /// Returns a dimension that is used up or closed, and so keeps the budget's executions from starting.
    pub fn spent(&self) -> Option<&String> {
        let full = self.terms.hard_limits.iter().find(|(dimension, limit)| self.used(dimension) >= **limit);
        full.map(|(dimension, _)| dimension).or(self.closed.as_ref())
    }

    /// Returns the number of waiters to wake.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn calls(&self, now: TimestampMs) -> Result<u64, EngineError> {
        Ok(self.pace(now)?.0)
    }

    /// Returns the time of its next alarm: to wake waiters, to reset it, or to delete a record without a definition.
    pub(crate) fn next_due(&self, now: TimestampMs) -> Result<Option<TimestampMs>, EngineError> {
        let (calls, next_call) = self.pace(now)?;
        Ok(match self.head.created_at {
            _ if calls > 0 => Some(AT_ONCE),
            Some(_) => self.next_reset_at.into_iter().chain(next_call).min(),
            None => Some(self.kept_until),
        })
    }

    /// Returns the calendar of its resets, if it has one.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn reset_calendar(&self) -> Result<Option<ResetCalendar>, EngineError> {
        self.extensions.get()
    }

    /// Sets the time of the next reset. An interval counts from now.
    pub(crate) fn schedule(&mut self, now: TimestampMs) -> Result<(), EngineError> {
        self.next_reset_at = match self.reset_calendar()? {
            Some(ResetCalendar { cron, time_zone }) => Calendar::cron(&cron, Some(&time_zone))?.next_after(now),
            None => (self.terms.reset_interval_ms > 0).then(|| now.plus(self.terms.reset_interval_ms)),
        };
        Ok(())
    }

    /// Removes amounts from the reserved ones.
    pub(crate) fn unreserve(&mut self, amounts: &Amounts) {
        self.reserved.retain(|dimension, held| {
            *held = held.saturating_sub(amounts.get(dimension).copied().unwrap_or(0));
            *held > 0
        });
        // The freed amounts may make room. `Budget::review` closes the budget again if they are not enough.
        self.closed.take_if(|dimension| amounts.contains_key(dimension.as_str()));
    }
}

impl Named for Budget {
    fn key(&self) -> RecordKey {
        LimitId::Budget(self.id).key()
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        2000 + 200 * (self.usage.len() + self.terms.hard_limits.len()) + self.extensions.weight()
    }
}

impl Timed for Budget {
    fn alarm(&self) -> Option<Alarm> {
        Some(Alarm { at: self.head.due_at?, limit: LimitId::Budget(self.id), about: About::Limit })
    }
}

/// Declares the records that belong to a budget. Each has a name and an expiry time, at which its alarm deletes it.
macro_rules! dependents {
    ($($(#[$doc:meta])* $kind:ident($name:ty) { $($(#[$about:meta])* $field:ident: $type:ty,)* })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
        pub struct $kind {
            /// The budget.
            pub budget_id: BudgetId,
            /// Its name within the budget.
            pub name: $name,
            /// The generation of the budget.
            pub generation: u64,
            /// The time of its removal.
            pub expires_at: TimestampMs,
            $($(#[$about])* pub $field: $type,)*
        }

        impl Named for $kind {
            fn key(&self) -> RecordKey {
                About::$kind(Clone::clone(&self.name)).key(LimitId::Budget(self.budget_id))
            }
        }

        impl Timed for $kind {
            fn alarm(&self) -> Option<Alarm> {
                let about = About::$kind(Clone::clone(&self.name));
                Some(Alarm { at: self.expires_at, limit: LimitId::Budget(self.budget_id), about })
            }
        }
    )*};
}

dependents! {
    /// The proof that a report of usage, or the settlement of a reservation, was counted. A retry then is not counted
    /// again.
    Receipt(String) {}
    /// Amounts that are set aside.
    Reservation(String) {
        /// The amounts.
        amounts: Amounts,
        /// Optional fields. The encoding requires this to be the last field.
        extensions: Extensions,
    }
    /// The recorded spending of one execution.
    Ledger(ExecutionId) {
        /// The amounts.
        amounts: Amounts,
        /// Optional fields. The encoding requires this to be the last field.
        extensions: Extensions,
    }
}
