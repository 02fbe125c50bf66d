//! Defines the JSON of a lease in responses, and the JSON with which a request proves that it holds a lease.
//!
//! The proof is either the fence or the *handle*: opaque bytes that come with the lease and contain the fence.

use crate::base64::Base64;
use crate::values::{Named, tagged, unreadable};
use leasehold_contract::{Claimed, ClaimedExecution, EngineError, EngineResult, FenceTriple, Handle};
use leasehold_core::handle::{BackendTag, HandleKind};
use leasehold_core::ids::{AttemptId, AttemptIndex, LaneId, LeaseEpoch, LeaseFence, LeaseId, WorkerInstanceId};
use leasehold_core::state::AttemptType;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The fence in a request. The engine rejects an incomplete fence.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Fence {
    /// The lease.
    pub lease_id: Option<String>,
    /// Grows with every lease of the execution.
    pub lease_epoch: Option<u64>,
    /// The attempt.
    pub attempt_id: Option<String>,
}

impl From<FenceTriple> for Fence {
    fn from(fence: FenceTriple) -> Self {
        Self {
            lease_id: fence.lease_id.as_ref().map(ToString::to_string),
            lease_epoch: fence.lease_epoch.map(|epoch| epoch.0),
            attempt_id: fence.attempt_id.as_ref().map(ToString::to_string),
        }
    }
}

/// A request that only proves its lease.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct LeaseRequest {
    /// Must name the execution of the path, if given.
    pub execution_id: Option<String>,
    /// The handle that came with the lease.
    pub handle: Option<Base64>,
    /// Proves the lease, instead of `handle`.
    pub fence: Option<Fence>,
}

/// A lease in an answer.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LeaseView {
    /// The execution.
    #[serde(flatten)]
    pub execution: Named,
    /// The opaque proof of the lease.
    pub handle: Base64,
    /// The way in which the handle was issued.
    pub kind: HandleKind,
    /// The three values that prove the lease.
    pub fence: LeaseFence,
    /// The lease.
    pub lease_id: LeaseId,
    /// Grows with every lease of the execution.
    pub lease_epoch: LeaseEpoch,
    /// The attempt.
    pub attempt_id: AttemptId,
    /// The index of the attempt, from 0.
    pub attempt_index: AttemptIndex,
    /// The reason for the attempt. Absent where the operation returns only a handle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempt_type: Option<AttemptType>,
    /// The time at which the lease expires. Absent where the operation returns only a handle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_expires_at: Option<TimestampMs>,
    /// The duration of the lease.
    pub lease_ttl_ms: u64,
    /// The lane.
    pub lane_id: LaneId,
    /// The worker's process.
    pub worker_instance_id: WorkerInstanceId,
}

impl From<Claimed> for LeaseView {
    fn from(claimed: Claimed) -> Self {
        Self::new(&claimed.execution, claimed.handle)
    }
}

impl LeaseView {
    /// Builds the view of a claimed execution and its handle.
    pub fn new(execution: &ClaimedExecution, handle: Handle) -> Self {
        Self {
            execution: execution.execution_id.into(),
            handle: handle.opaque.into(),
            kind: execution.kind,
            fence: execution.fence(),
            lease_id: execution.lease_id,
            lease_epoch: execution.lease_epoch,
            attempt_id: execution.attempt_id,
            attempt_index: execution.attempt_index,
            attempt_type: Some(execution.attempt_type),
            lease_expires_at: Some(execution.lease_expires_at),
            lease_ttl_ms: execution.lease_ttl_ms,
            lane_id: execution.lane_id.clone(),
            worker_instance_id: execution.worker_instance_id.clone(),
        }
    }

    /// Builds the view from a handle alone. It lacks `attempt_type` and `lease_expires_at`.
    pub fn of_handle(handle: Handle) -> EngineResult<Self> {
        let payload = handle.decode(handle.backend)?;
        Ok(Self {
            execution: payload.execution_id.into(),
            kind: handle.kind,
            handle: handle.opaque.into(),
            fence: payload.fence(),
            lease_id: payload.lease_id,
            lease_epoch: payload.lease_epoch,
            attempt_id: payload.attempt_id,
            attempt_index: payload.attempt_index,
            attempt_type: None,
            lease_expires_at: None,
            lease_ttl_ms: payload.lease_ttl_ms,
            lane_id: payload.lane_id,
            worker_instance_id: payload.worker_instance_id,
        })
    }

    /// Returns the handle.
    pub fn to_handle(&self) -> EngineResult<Handle> {
        issued(self.handle.clone(), self.kind)
    }
}

/// Rebuilds a handle that a server has issued.
pub(crate) fn issued(handle: Base64, kind: HandleKind) -> EngineResult<Handle> {
    let opaque = Vec::from(handle.decoded("handle")?);
    let backend = BackendTag::of_handle(&opaque)
        .ok_or_else(|| unreadable("the handle was issued by an unknown kind of store"))?;
    Ok(Handle { backend, kind, opaque })
}

impl TryFrom<LeaseView> for Claimed {
    type Error = EngineError;

    fn try_from(lease: LeaseView) -> EngineResult<Self> {
        Ok(Self { handle: lease.to_handle()?, execution: lease.try_into()? })
    }
}

impl TryFrom<LeaseView> for ClaimedExecution {
    type Error = EngineError;

    fn try_from(lease: LeaseView) -> EngineResult<Self> {
        Ok(Self {
            execution_id: lease.execution.execution_id,
            lease_id: lease.lease_id,
            lease_epoch: lease.lease_epoch,
            attempt_index: lease.attempt_index,
            attempt_id: lease.attempt_id,
            attempt_type: lease.attempt_type.ok_or_else(|| unreadable("attempt_type is missing"))?,
            lease_expires_at: lease.lease_expires_at.ok_or_else(|| unreadable("lease_expires_at is missing"))?,
            lease_ttl_ms: lease.lease_ttl_ms,
            lane_id: lease.lane_id,
            worker_instance_id: lease.worker_instance_id,
            kind: lease.kind,
        })
    }
}

tagged!(ClaimAnswer: Claimed(LeaseView));

impl From<Claimed> for ClaimAnswer {
    fn from(claimed: Claimed) -> Self {
        Self::Claimed(claimed.into())
    }
}

impl TryFrom<ClaimAnswer> for Claimed {
    type Error = EngineError;

    fn try_from(ClaimAnswer::Claimed(lease): ClaimAnswer) -> EngineResult<Self> {
        lease.try_into()
    }
}
