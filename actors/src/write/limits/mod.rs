//! The requests between the partitions of executions and those of their limits (budgets and quota policies).
//!
//! [`ask`] gets admission for a claim, in a task of the claiming partition. [`upkeep`] wakes waiting executions and
//! frees leaked slots, in the reconciler of the limit's partition. Both change state only by submitting commands, so
//! they can be cancelled at any point.

pub(crate) mod ask;
mod total;
pub(crate) mod upkeep;

use leasehold_contract::EngineResult;
use leasehold_core::command::limits::Ruling;
use leasehold_core::ids::ExecutionId;
use std::time::Duration;
use uuid::Uuid;

/// The pause before a failed request is sent again.
pub(crate) const PAUSE: Duration = Duration::from_millis(500);

/// A message from an admission task to the partition actor that started it.
pub enum News {
    /// The admission results for the claim with this number.
    Ruled(u64, Vec<(ExecutionId, EngineResult<Ruling>)>),
    /// The backoff of candidates whose admission request failed is over, so they may be tried again.
    Rested(Vec<Uuid>),
    /// An unused slot was reported.
    Doubted,
}
