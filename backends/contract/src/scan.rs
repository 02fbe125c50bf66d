//! Defines the results of scans, loads and ownership calls.
//!
//! All stores return these types, so the engine does not depend on any store's layout. An [`ExpiredLease`] is a
//! worker's, while the lease in a [`NodeRow`] is the node's own, which its heartbeats renew.

use crate::error::{StoreError, StoreResult};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::event::EventId;
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, LeaseEpoch, LeaseId, NodeId, WorkerInstanceId};
use leasehold_core::index::{Queue, queue};
use leasehold_core::log::LogEntry;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Blob, Execution, Idempotency, IdempotencyKey, Record};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use uuid::Uuid;

/// Records and blobs in the requested order, with `None` for those that do not exist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Loaded {
    /// The records.
    pub records: Vec<Option<Record>>,
    /// The blobs.
    pub blobs: Vec<Option<Blob>>,
}

/// The ready executions that the same workers can run: those with the same lane and required capabilities.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadyGroup {
    /// The lane.
    pub lane_id: LaneId,
    /// The capabilities that a worker needs.
    pub requirements: CapabilitySet,
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueEntry {
    /// The time at which its timer fires.
    pub due_at: TimestampMs,
    /// The execution that the timer belongs to.
    pub execution: Uuid,
}

/// An entry of the index by time of completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ended {
    /// The time at which the execution ended.
    pub completed_at: TimestampMs,
    /// The execution.
    pub execution_id: ExecutionId,
}

/// A cursor in the list of expired leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiredLeaseCursor {
    /// The expiry of the last entry seen.
    pub expires_at: TimestampMs,
    /// Its execution.
    pub execution_id: ExecutionId,
}

/// An active execution whose stored lease ran out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredLease {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its last lease.
    pub lease_id: LeaseId,
    /// That lease's epoch.
    pub lease_epoch: LeaseEpoch,
    /// The worker process that held the lease.
    pub worker_instance_id: WorkerInstanceId,
    /// When it ran out, as stored.
    pub expires_at: TimestampMs,
    /// The attempt it drove.
    pub attempt_index: AttemptIndex,
}

/// An event with its position in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedEvent {
    /// The position.
    pub id: EventId,
    /// The event.
    pub event: LogEntry,
}

/// A node as the store knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRow {
    /// Its identity.
    pub node: NodeId,
    /// When the node's lease expires or expired, by the store's clock.
    pub expires_at: TimestampMs,
    /// True if the node was marked as dead.
    pub dead: bool,
}

impl NodeRow {
    /// Returns true if the node is not marked as dead and its lease lasts beyond `now`.
    pub fn lives_at(&self, now: TimestampMs) -> bool {
        !self.dead && self.expires_at > now
    }
}

/// A partition that was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Taken {
    /// The partition.
    pub partition: Partition,
    /// Its new epoch.
    pub epoch: u64,
    /// The latest time that any commit of this partition has carried. The new owner's time must not go back behind it.
    pub time: TimestampMs,
    /// The previous owner, if any.
    pub previous_owner: Option<NodeId>,
}

/// The identity that distinguishes one store from another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreIdentity {
    /// Made once, when the store was first prepared.
    pub store_id: Uuid,
    /// The schema's version.
    pub schema_version: u32,
    /// The format in which the store was set up. Formats 1 and 2 both give 2.
    pub born_format: u32,
}

/// Returns an execution's sort key in a search: its finish time (or creation time if unfinished), and its id.
pub fn newest_place(execution: &Execution) -> (TimestampMs, ExecutionId) {
    match queue(execution) {
        Queue::Terminal { completed_at } => (completed_at, execution.id),
        _ => (execution.spec.created_at, execution.id),
    }
}

/// Idempotency keys, and the cursor of the next page if there may be one.
pub type KeyPage = (Vec<Arc<Idempotency>>, Option<Vec<u8>>);

/// Returns the cursor after a key, for stores that scan keys in order. The separator 0xFF never occurs in UTF-8.
pub fn key_cursor(key: &IdempotencyKey) -> Vec<u8> {
    [key.namespace.as_str().as_bytes(), key.key.as_bytes()].join(&u8::MAX)
}

/// Returns the namespace and the key of a [`key_cursor`]. Both are empty at the start.
pub fn split_key_cursor(cursor: Option<&[u8]>) -> StoreResult<(&str, &str)> {
    let mut parts = cursor.unwrap_or(&[u8::MAX]).split(|byte| *byte == u8::MAX).map(std::str::from_utf8);
    match (parts.next(), parts.next()) {
        (Some(Ok(namespace)), Some(Ok(key))) => Ok((namespace, key)),
        _ => Err(StoreError::permanent("the cursor does not belong to a scan of idempotency keys")),
    }
}
