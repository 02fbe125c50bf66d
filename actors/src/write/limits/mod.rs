//! Carries the requests between the partitions of budgets and quota policies and the others.
//!
//! [`ask`] runs in tasks of a partition, and [`upkeep`] in its reconciler. They decide nothing, and any of them
//! may be cut off.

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

/// The result of a claim's request, for the actor that started it.
pub enum News {
    /// The limits have answered the claim of this number.
    Ruled(u64, Vec<(ExecutionId, EngineResult<Ruling>)>),
    /// Candidates whose limits did not answer may be tried again.
    Rested(Vec<Uuid>),
    /// An unused slot was reported.
    Doubted,
}
