//! Defines the records of budgets and quota policies, together called limits. Their rules are in `command/limits`.
//!
//! A limit lives in a different partition from its executions, so a claim must ask it for *admission*.
//!
//! - A quota admits an execution by storing a slot, one unit of concurrency, with a numbered *ticket*. The claim uses
//!   the ticket up, and an intent frees the slot when the lease ends.
//! - An *audit* compares old slots with their executions, and frees those whose claim never happened.
//! - A rejected execution becomes a *waiter*. The limit's timer, its *alarm*, wakes waiters when there is capacity. In
//!   names such as `calls` and `called`, to *call* a waiter means to wake it.
//! - A policy can apply separately to each *quota key*, such as a customer, with a total across all keys. While a key
//!   is below its limit, its slots are *pooled* in the policy's records, which saves writes.
//! - A budget counts amounts in *dimensions*, such as tokens. A *reservation* sets amounts aside, a *receipt* makes a
//!   report idempotent, and a *ledger* records what one execution spent, for refunds.
//!
//! The settings of a limit are its `BudgetTerms` or `QuotaTerms`. In names, `room` is the capacity that remains.

mod admission_state;
mod alarm;
mod budget;
mod closure;
mod contenders;
mod effects;
mod holdings;
mod key;
mod pool;
mod queue;
mod quota;
mod total;

pub use super::{AT_ONCE, Effect, Intent};
pub use admission_state::{AdmissionState, LimitId, Lingering};
pub use alarm::{About, Alarm, CALLS_MAX, Head, Timed, Waiter};
pub use budget::ResetCalendar;
pub use budget::{Amounts, Breach, Budget, BudgetTerms, Ledger, Receipt, Reservation, Stop, StopWork};
pub(crate) use budget::{DIMENSIONS_MAX, Period, add};
pub(crate) use closure::StopOrder;
pub(crate) use contenders::Contenders;
pub use effects::effects;
pub use holdings::Holdings;
pub(crate) use holdings::{LINKS_MAX, Owner, Ties};
pub use key::{KeyRange, OwnTerms, QuotaKey};
pub use pool::{PooledSlot, PooledSlots};
pub use quota::{AUDIT_MS, Quota, QuotaTerms, SLOTS_MAX, Slot, Slots};
pub use total::{Total, TotalPart, WaitingKey};
