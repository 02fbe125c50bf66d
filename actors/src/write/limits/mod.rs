//! The requests between the partitions of executions and those of their limits (budgets and quota policies).
//!
//! [`ask`] gets admission for a claim, in a task of the claiming partition. [`maintenance`] wakes waiting executions
//! and frees leaked slots, in the reconciler of the limit's partition. Both change state only by submitting commands,
//! so they can be cancelled at any point.

pub(crate) mod ask;
pub(crate) mod maintenance;
mod total;

use leasehold_contract::EngineResult;
use leasehold_core::command::limits::AdmissionResult;
use leasehold_core::ids::ExecutionId;
use std::time::Duration;
use uuid::Uuid;

/// The pause before a failed request is sent again.
pub(crate) const PAUSE: Duration = Duration::from_millis(500);

/// A message from an admission task to the partition actor that started it.
pub enum AdmissionReply {
    /// The admission results for the claim with this number.
    Decided(u64, Vec<(ExecutionId, EngineResult<AdmissionResult>)>),
    /// The backoff of candidates whose admission request failed is over, so they may be tried again.
    BackoffEnded(Vec<Uuid>),
    /// An unused slot was reported.
    AuditRequested,
}
