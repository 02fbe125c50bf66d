//! Defines the stored lease, a worker's exclusive right to run the current attempt until a given time. It is part of
//! its execution's record, so that a rule can check a write's fence without reading anything else.

use crate::ids::{AttemptId, LeaseEpoch, LeaseFence, LeaseId, NodeId, RequestId, WorkerId, WorkerInstanceId};
use crate::time::TimestampMs;

/// The location of the worker that holds a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode, serde::Serialize, serde::Deserialize)]
pub enum Holder {
    /// A worker in another process. Only the expiry of the lease shows that it is gone.
    Remote,
    /// A worker inside the process of this node; it is gone when the node is.
    Node(NodeId),
}

/// A live lease as stored with its execution.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Lease {
    /// New for every lease.
    pub lease_id: LeaseId,
    /// Grows with every lease of the execution.
    pub lease_epoch: LeaseEpoch,
    /// The attempt it drives.
    pub attempt_id: AttemptId,
    /// The worker's name, which stays the same when its process restarts.
    pub worker_id: WorkerId,
    /// The worker's process.
    pub worker_instance_id: WorkerInstanceId,
    /// The location of the worker, in this process or remote.
    pub holder: Holder,
    /// The request that claimed the lease, so that a retry of that request gets the same lease.
    pub request_id: Option<RequestId>,
    /// When it was issued.
    pub acquired_at: TimestampMs,
    /// When it lapses unless renewed.
    pub expires_at: TimestampMs,
    /// The time of the last renewal, or of the claim if there was none.
    pub last_renewed_at: TimestampMs,
    /// The time before which the worker is advised to renew. Nothing happens when it passes.
    pub renewal_deadline: TimestampMs,
    /// The duration of the lease after each renewal.
    pub ttl_ms: u64,
}

impl Lease {
    /// Returns the three ids with which a worker proves that it holds this lease.
    pub const fn fence(&self) -> LeaseFence {
        LeaseFence { lease_id: self.lease_id, lease_epoch: self.lease_epoch, attempt_id: self.attempt_id }
    }

    /// Makes the lease expire `ttl_ms` after `now`, and advises the next renewal after two thirds of that time.
    pub fn renew(&mut self, now: TimestampMs, ttl_ms: u64) {
        self.ttl_ms = ttl_ms;
        self.expires_at = now.plus(ttl_ms);
        self.renewal_deadline = now.plus(renewal_advice_ms(ttl_ms));
        self.last_renewed_at = now;
    }
}

/// Returns the time after which a worker is advised to renew: two thirds of the lease's duration, rounded down.
pub const fn renewal_advice_ms(ttl_ms: u64) -> u64 {
    ((ttl_ms as u128 * 2) / 3) as u64
}
