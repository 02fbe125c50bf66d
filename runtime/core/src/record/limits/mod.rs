//! Defines the records of budgets and quota policies, together called limits, and of effects between partitions.

mod alarm;
mod budget;
mod gate;
mod intent;
mod quota;

pub use alarm::{AT_ONCE, About, Alarm, CALLS_MAX, Head, Timed, Waiter};
pub use budget::{Amounts, Breach, Budget, BudgetTerms, Ledger, Receipt, Reservation, Stop, StopWork};
pub use gate::{Gate, LimitId};
pub use intent::{Effect, Intent, effects};
pub use quota::{AUDIT_MS, Quota, QuotaTerms, SLOTS_MAX, Slot, Slots};
