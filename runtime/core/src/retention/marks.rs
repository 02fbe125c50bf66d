//! Defines what retention stores in a partition of executions: cleanup markers, and what remains of deleted work.
//!
//! The [sweep](crate::retention) walks the executions by completion time, and applies the rule of each lane. A
//! `CleanupMarker` makes it check something at another time, such as an execution with its own retention period.
//!
//! `Reminded` and `RecordKind::Reminder` refer to cleanup markers, and are unrelated to the reminders of durable
//! actors.

use super::flow::FlowRemoval;
use crate::ids::{ExecutionId, FlowId};
use crate::record::flow::FlowSummary;
use crate::record::{AT_ONCE, Execution, IdempotencyKey, Named, RecordKey, RecordKind, ordered};
use crate::time::TimestampMs;

/// The latest finish time of anything that retention has deleted from a partition. Work from before that time may have
/// existed even if it is not found, so a schedule's backfill does not assume that it never ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Horizon {
    /// The latest end of anything removed.
    pub up_to: TimestampMs,
}

impl Horizon {
    /// Returns the key of the one record.
    pub fn record_key() -> RecordKey {
        RecordKind::Horizon.key(&[])
    }
}

impl Named for Horizon {
    fn key(&self) -> RecordKey {
        Self::record_key()
    }
}

/// Lets a repeated submit of a deleted flow be recognised as a duplicate. It lasts as long as an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct RemovedFlow {
    /// The flow.
    pub flow_id: FlowId,
    /// The digest of its declaration.
    pub digest: u64,
    /// The number of its members.
    pub node_count: u32,
    /// The number of its dependencies.
    pub edge_count: u32,
    /// True if it was cancelled.
    pub is_cancelled: bool,
    /// The time from which its id is free.
    pub expires_at: TimestampMs,
}

impl RemovedFlow {
    /// Returns the key of a flow's record.
    pub fn key_of(flow_id: FlowId) -> RecordKey {
        RecordKind::RemovedFlow.key(&[flow_id.as_uuid().as_bytes()])
    }
}

impl Named for RemovedFlow {
    fn key(&self) -> RecordKey {
        Self::key_of(self.flow_id)
    }
}

/// The subject of a cleanup marker.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Reminded {
    /// An execution with its own retention period.
    Execution(ExecutionId),
    /// An execution whose deletion has begun, and needs further commits.
    Remains(ExecutionId),
    /// A flow with its own retention period.
    Flow(FlowId),
    /// A flow whose deletion has begun, and needs further commits.
    FlowRemains(FlowId),
    /// A flow that must be checked again, for example because it still had deferred work when the sweep reached it.
    FlowAgain(FlowId),
    /// An idempotency key that is not deleted together with an execution.
    Key(IdempotencyKey),
    /// A failed execution that its rule keeps longer.
    Failure(ExecutionId),
}

/// Tells the sweep to check something for deletion at a given time.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct CleanupMarker {
    /// The time.
    pub due_at: TimestampMs,
    /// The subject.
    pub of: Reminded,
}

impl CleanupMarker {
    /// Returns a cleanup marker that is due.
    pub const fn at_once(of: Reminded) -> Self {
        Self { due_at: AT_ONCE, of }
    }
}

impl Named for CleanupMarker {
    fn key(&self) -> RecordKey {
        // The time comes first, so that a scan finds the markers in the order in which they are due.
        let key = |tag: u8, name: &[u8]| RecordKind::Reminder.key(&[&ordered(self.due_at.0), &[tag], name]);
        match &self.of {
            Reminded::Execution(id) => key(0, id.uuid().as_bytes()),
            Reminded::Remains(id) => key(1, id.uuid().as_bytes()),
            Reminded::Flow(id) => key(2, id.as_uuid().as_bytes()),
            Reminded::FlowRemains(id) => key(3, id.as_uuid().as_bytes()),
            Reminded::FlowAgain(id) => key(4, id.as_uuid().as_bytes()),
            Reminded::Key(name) => key(5, format!("{}\0{}", name.namespace, name.key).as_bytes()),
            Reminded::Failure(id) => key(6, id.uuid().as_bytes()),
        }
    }
}

impl Execution {
    /// Returns true once its removal has begun. It then only reserves its id, and counts as not found.
    pub fn is_being_removed(&self) -> bool {
        self.extras.get().is_some_and(|extras| extras.being_removed)
    }

    /// Returns its time in the index by time of completion.
    pub fn ended_at(&self) -> Option<TimestampMs> {
        self.vector().is_terminal().then(|| self.completed_at.unwrap_or(self.last_transition_at))
    }

    /// Returns the `retention_ms` of its policy, which replaces the rule of its lane. It is at least one second: a
    /// submit's 0 is ignored.
    pub fn own_retention_ms(&self) -> Option<u64> {
        self.extras.get()?.retention_ms
    }

    /// Returns the time before which its policy forbids the removal, if it has ended.
    ///
    /// The option `stream_policy.retention_ttl_ms` can extend an execution's retention, but never shortens it.
    pub fn kept_until(&self) -> Option<TimestampMs> {
        let ended_at = self.ended_at()?;
        let stream_ms = self.spec.policy.as_ref().and_then(|policy| policy.stream_policy.as_ref()?.retention_ttl_ms);
        Some(ended_at.plus(self.own_retention_ms().max(stream_ms)?))
    }

    /// Returns the kinds of records that may be stored under its id, and that retention must therefore scan.
    pub fn ranges(&self) -> Vec<RecordKind> {
        RecordKind::listed()
            .filter(|kind| kind.attributes().under_execution.is_some_and(|may_have| may_have(self)))
            .collect()
    }
}

impl FlowSummary {
    /// Returns the time at which a member last changed its state, if the flow has members and all of them have ended.
    pub fn ended_at(&self) -> Option<TimestampMs> {
        let total = self.counts.total();
        (total > 0 && self.counts.ended() == total).then_some(self.last_summary_update_at)
    }

    /// Returns the time at which the flow's own retention period ends, if it has one and has ended.
    pub fn kept_until(&self) -> Option<TimestampMs> {
        let retention_ms = self.retention.get()?.retention_ms?;
        Some(self.ended_at()?.plus(retention_ms))
    }

    /// Returns the progress of its removal, once that has begun.
    pub fn removal(&self) -> Option<FlowRemoval> {
        self.retention.get()?.removal
    }
}
