//! Defines a *grant*, which reserves an execution for one named worker for a short time. It lets a scheduler choose the
//! worker in one call, and that worker take the lease in another.

use crate::ids::{WorkerId, WorkerInstanceId};
use crate::time::TimestampMs;

/// The permitted use of a grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum GrantPurpose {
    /// To claim an eligible execution, fresh or resumed.
    Claim,
    /// To reclaim an execution whose lease lapsed or was revoked.
    Reclaim,
}

/// Permission for a named worker; consumed at most once.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Grant {
    /// The permitted use of a grant.
    pub purpose: GrantPurpose,
    /// The logical worker it names.
    pub worker_id: WorkerId,
    /// The process it names.
    pub worker_instance_id: WorkerInstanceId,
    /// Digest of the worker's capabilities, for logs.
    pub capability_hash: Option<String>,
    /// The scheduler's own record of its decision, opaque here.
    pub route_snapshot_json: Option<String>,
    /// A summary of the admission decision; stored with the grant but not interpreted.
    pub admission_summary: Option<String>,
    /// When it was issued.
    pub created_at: TimestampMs,
    /// When the grant expires.
    pub expires_at: TimestampMs,
}

impl Grant {
    /// Returns true if the grant may still be used at `now`. It is void only after its last millisecond.
    pub fn is_live(&self, now: TimestampMs) -> bool {
        self.expires_at >= now
    }

    /// Returns true if the grant names this worker and this process.
    pub fn names(&self, worker_id: &WorkerId, worker_instance_id: &WorkerInstanceId) -> bool {
        self.worker_id == *worker_id && self.worker_instance_id == *worker_instance_id
    }
}
