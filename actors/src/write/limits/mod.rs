//! The requests between the partitions of executions and those of their limits (budgets and quota policies).
//!
//! [`ask`] gets admission for a claim, in a task of the claiming partition. [`maintenance`] wakes waiting executions
//! and frees leaked slots, in the reconciler of the limit's partition. Both change state only by submitting commands,
//! so they can be cancelled at any point.
//!
//! # Admission
//!
//! A limit lives in a different partition from its executions, so a claim must ask it for *admission*:
//!
//! 1. The partition actor reserves the chosen executions, so that no other claim takes them, and starts a background
//!    task (`partition/leases/admission.rs`).
//! 2. The task checks the budgets, and sends `TakeSlots` to the quota's partition. The node's `AdmissionQueue` lets
//!    higher priorities ask first.
//! 3. That partition commits a result for each candidate: a rejection, or one of the quota's concurrency slots with a
//!    numbered *ticket*.
//! 4. The actor receives an [`AdmissionReply`], and decides the claim inside the command `Admitted`. A ticket is valid
//!    only if it is above the `turn` counter in the execution's `AdmissionState`, so none is used twice.
//! 5. A rejected candidate is blocked with `HoldBack`. An intent registers it as a *waiter*, and the limit's *alarm*, a
//!    stored due time, wakes it when there is capacity.
//! 6. When the lease ends, an intent returns the slot. If the claim never happened, an audit invalidates the ticket and
//!    then frees the slot.
//!
//! A policy can apply separately to each key, such as a customer, with a total across all keys (`total.rs`). Each key
//! has its own quota id. While a key is below its limit, its slots are pooled in the policy's records, which saves
//! writes.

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
