//! The arguments and outcomes of the operations that start, renew and end leases.
//!
//! A worker either claims an execution in one call, or first gets a *grant*, which reserves the execution for that
//! worker for a short time, and claims it in a second call. A [`Handle`] is the opaque form of the resulting lease.
//!
//! A worker has two ids: `worker_id` names the logical worker, and `worker_instance_id` one process of it.

use crate::named::{self, Named};
use bytes::Bytes;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::ClaimedExecution;
use leasehold_core::handle::Handle;
use leasehold_core::ids::{
    AttemptIndex, ExecutionId, LaneId, LeaseEpoch, LeaseId, Namespace, RequestId, WorkerId, WorkerInstanceId,
};
use leasehold_core::partition::PartitionKey;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The identity of a polling worker and the duration of its leases.
#[derive(Clone, Debug)]
pub struct ClaimPolicy {
    /// The logical worker.
    pub worker_id: WorkerId,
    /// Its process.
    pub worker_instance_id: WorkerInstanceId,
    /// The duration of the lease, 1 ms to 24 days.
    pub lease_ttl_ms: u32,
    /// The longest wait for work; with `None` the call returns at once.
    pub max_wait_ms: Option<u64>,
    /// A repeat with the same id is given the same execution again while its
    /// lease lives. Without one a claim is not repeatable.
    pub request_id: Option<RequestId>,
}

/// An issued lease with the handle its worker carries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claimed {
    /// The lease.
    pub execution: ClaimedExecution,
    /// The same lease as an opaque handle, which the worker passes to later calls.
    pub handle: Handle,
}

/// An opaque name of a grant; consumers only echo it.
pub type GrantKey = String;

/// Arguments of `claim_for_worker`.
#[derive(Clone, Debug)]
pub struct ClaimForWorker {
    /// From which lane.
    pub lane_id: LaneId,
    /// The logical worker.
    pub worker_id: WorkerId,
    /// Its process.
    pub worker_instance_id: WorkerInstanceId,
    /// The capabilities that the worker offers.
    pub worker_capabilities: CapabilitySet,
    /// The lifetime of the grant, in milliseconds.
    pub grant_ttl_ms: u64,
}

/// The response of `claim_for_worker`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ClaimForWorkerAnswer)]
pub struct ClaimGrant {
    /// The execution.
    #[serde(flatten, with = "named")]
    #[schema(value_type = Named)]
    pub execution_id: ExecutionId,
    /// The partition of the execution.
    pub partition_key: PartitionKey,
    /// The opaque name of the grant.
    #[schema(value_type = String)]
    pub grant_key: GrantKey,
    /// The time at which the grant expires.
    pub expires_at_ms: TimestampMs,
}

/// Permission to continue an interrupted execution: an ordinary claim grant
/// with the lane it was issued for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResumeGrant {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its partition.
    pub partition_key: PartitionKey,
    /// The grant.
    pub grant_key: GrantKey,
    /// When the grant expires.
    pub expires_at_ms: TimestampMs,
    /// The lane.
    pub lane_id: LaneId,
}

/// A resume grant and who uses it.
#[derive(Clone, Debug)]
pub struct ResumeToken {
    /// The grant.
    pub grant: ResumeGrant,
    /// The logical worker it names.
    pub worker_id: WorkerId,
    /// The process it names.
    pub worker_instance_id: WorkerInstanceId,
    /// The duration of the lease.
    pub lease_ttl_ms: u64,
}

/// Permission to reclaim one execution.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct ReclaimGrant {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its partition.
    pub partition_key: PartitionKey,
    /// The grant.
    #[schema(value_type = String)]
    pub grant_key: GrantKey,
    /// When the grant expires.
    pub expires_at_ms: TimestampMs,
    /// The lane.
    pub lane_id: LaneId,
}

/// The response of `issue_reclaim_grant`.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum ReclaimGrantOutcome {
    /// The worker may reclaim it.
    Granted(ReclaimGrant),
    /// It is not reclaimable, or not by this worker.
    NotReclaimable {
        /// The execution.
        execution_id: ExecutionId,
        /// The condition that prevents the reclaim.
        detail: String,
    },
    /// It was reclaimed too often and has ended.
    ReclaimCapExceeded {
        /// The execution.
        execution_id: ExecutionId,
        /// The number of reclaims so far.
        reclaim_count: u32,
    },
}

/// Answer of `reclaim_execution`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReclaimClaim {
    /// The worker has it, under a new attempt.
    Claimed(Box<Claimed>),
    /// It is not reclaimable.
    NotReclaimable {
        /// The execution.
        execution_id: ExecutionId,
        /// The condition that prevents the reclaim.
        detail: String,
    },
    /// It was reclaimed too often and has ended.
    ReclaimCapExceeded {
        /// The execution.
        execution_id: ExecutionId,
        /// The number of reclaims so far.
        reclaim_count: u32,
    },
    /// No live reclaim grant names this worker.
    GrantNotFound,
}

/// Why an attempt failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailureReason {
    /// A message for people, at most 4096 bytes.
    pub message: String,
    /// The failure's category, which the retry policy matches. If it is not UTF-8, the failure's class is used instead.
    pub detail: Option<Bytes>,
}

/// Arguments of `list_expired_leases`.
#[derive(Clone, Debug, Default)]
pub struct ListExpiredLeases {
    /// Lists the leases that had expired by this time. The default is now.
    pub as_of: Option<TimestampMs>,
    /// The expiry and the execution of the last entry on the previous page.
    pub after: Option<(TimestampMs, ExecutionId)>,
    /// The size of the page: 1,000 by default, and at most 10,000.
    pub limit: Option<usize>,
    /// Only of this namespace.
    pub namespace: Option<Namespace>,
}

/// A lease that ran out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = ExpiredLeaseView)]
pub struct ExpiredLeaseEntry {
    /// The execution.
    #[serde(flatten, with = "named")]
    #[schema(value_type = Named)]
    pub execution_id: ExecutionId,
    /// The lease.
    pub lease_id: LeaseId,
    /// Grows with every lease of the execution.
    pub lease_epoch: LeaseEpoch,
    /// The worker's process.
    pub worker_instance_id: WorkerInstanceId,
    /// The time at which the lease ran out.
    pub expires_at: TimestampMs,
    /// The index of the attempt, from 0.
    pub attempt_index: AttemptIndex,
}

/// A page of expired leases by (expiry, execution).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpiredLeasesPage {
    /// The entries.
    pub entries: Vec<ExpiredLeaseEntry>,
    /// The cursor of the next page; `None` on the last page.
    pub next: Option<(TimestampMs, ExecutionId)>,
}
