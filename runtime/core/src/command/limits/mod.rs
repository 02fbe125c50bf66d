//! Holds the rules of budgets and quota policies.
//!
//! A limit and its executions are in different partitions, so they exchange commands. A quota admits a claim by storing
//! a *slot* with a numbered *ticket*. A refused execution becomes a *waiter*, which the limit's timer, its *alarm*,
//! wakes later.
//!
//! ```text
//! partition of the execution                      partition of the limit
//!   a worker wants it   ── CheckBudget, TakeSlots ──▶  ticket or refusal
//!   Admitted(claim), or HoldBack ── intent Wait ────▶  waiter
//!   the lease ends      ── intent Release ──────────▶  free slot, so its alarm is due
//!   WakeWaiters         ◀────────────────────────────  first waiters; then TendLimit
//!   AuditSlots          ◀────────────────────────────  old slots; then TendLimit
//! ```
//!
//! A slot is stored before its lease is issued, and freed after that lease ends. An *audit* finds the slots whose claim
//! never came. It invalidates their tickets before it frees them, so that a late claim cannot use one.
//!
//! [`crate::record::limits`] defines the terms.

mod admission;
mod breach;
mod define;
mod keys;
mod linger;
mod maintenance;
mod name_limit;
mod pool;
mod records;
mod reservations;
mod reset_calendar;
mod slots;
mod spend;
mod spending;
mod stop;
mod total;
mod total_records;

pub use admission::{Admitted, AuditSlots, HoldBack, NEEDS_ADMISSION, WakeWaiters};
pub use define::StopLimit;
pub use define::{AdjustBudget, AdjustQuota, DefineBudget, DefineQuota, DeleteLimit, LimitOutcome, ResetUsage};
pub use keys::{AdjustKey, TakeKeySlots};
pub use linger::FreeSlot;
pub(super) use linger::{follow_answer, keep_slots, prolong_slot};
pub use maintenance::{ApplyEffects, ExpireRecords, RecountLimit, TendLimit};
pub use reservations::{EndReservations, TieLease};
pub use reset_calendar::CalendarChange;
pub use slots::{AdmissionOutcome, AdmissionResult, Ask, CheckBudget, Refusal, TakeGuard, TakeSlots};
pub use spending::{Counted, SpendBudget, Spending, UsageOutcome};
pub use stop::StopLease;
pub use total::{RecountTotal, TendTotal};

use super::flow::{FlowView, Halt, On};
use super::{PartitionRule, Subject};
use crate::error::EngineError;
use crate::view::View;

/// Updates the admission state and the reservations of the executions that a decision has changed.
pub(super) fn follow(view: &mut View<'_>) -> Result<(), EngineError> {
    admission::follow(view)?;
    reservations::follow(view)
}

/// Implements `PartitionRule` for commands that run in a limit's partition, by calling their `rule` with a fresh
/// `LimitRecords`.
macro_rules! partition_rules {
    ($($command:ident),*) => {$(
        impl PartitionRule for $command {
            fn subject(&self) -> Subject {
                Subject::Partition(self.home)
            }

            fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Self::Outcome, Halt> {
                let mut records = records::LimitRecords::open(&mut view.view, on.context);
                let outcome = self.rule(&mut records)?;
                records.close()?;
                Ok(outcome)
            }
        }
    )*};
}

partition_rules!(DefineBudget, AdjustBudget, ResetUsage, DefineQuota, AdjustQuota, DeleteLimit, SpendBudget);
partition_rules!(CheckBudget, TakeSlots, TakeGuard, ApplyEffects, ExpireRecords, RecountLimit, TendLimit);
partition_rules!(AdjustKey, EndReservations, StopLimit, TakeKeySlots);
partition_rules!(RecountTotal, TendTotal);
