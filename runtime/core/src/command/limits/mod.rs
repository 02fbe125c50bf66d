//! Holds the rules of budgets and quota policies.
//!
//! A limit and its executions are in different partitions, so they exchange commands. [`crate::record::limits`]
//! explains their slots, tickets, waiters and alarms.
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
//! A slot is stored before its lease is issued, and freed after that lease ends. If the claim never comes, an audit
//! invalidates the slot's ticket before it frees the slot, so that a late claim cannot use it.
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
