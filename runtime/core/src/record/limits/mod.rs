//! Defines the records of budgets and quota policies, together called limits.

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

#[doc(hidden)]
pub use super::{AT_ONCE, Effect, Intent};
pub use admission_state::{AdmissionState, LimitId, Lingering};
pub use alarm::{About, Alarm, CALLS_MAX, Head, Timed, Waiter};
#[doc(hidden)]
pub use budget::ResetCalendar;
pub use budget::{Amounts, Breach, Budget, BudgetTerms, Ledger, Receipt, Reservation, Stop, StopWork};
pub(crate) use budget::{DIMENSIONS_MAX, Period, add};
pub(crate) use closure::StopOrder;
pub(crate) use contenders::Contenders;
pub use effects::effects;
pub use holdings::Holdings;
pub(crate) use holdings::{LINKS_MAX, Owner, Ties};
#[doc(hidden)]
pub use key::{KeyRange, OwnTerms, QuotaKey};
#[doc(hidden)]
pub use pool::{PooledSlot, PooledSlots};
pub use quota::{AUDIT_MS, Quota, QuotaTerms, SLOTS_MAX, Slot, Slots};
#[doc(hidden)]
pub use total::{Total, TotalPart, WaitingKey};
