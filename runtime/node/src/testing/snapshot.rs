//! Takes a snapshot of all partitions of a node: whether they are busy, and which timers, leases and ready work they
//! have.

use crate::embed::EngineHandle;
use leasehold_actors::write::partition::{PartitionMsg, PartitionSnapshot};
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::Lease;
use leasehold_core::steps::NEVER;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::oneshot;

/// A lease that is held.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Held {
    /// Its execution.
    pub execution_id: ExecutionId,
    /// The lease as it is stored.
    pub lease: Lease,
    pub(super) attempt_index: AttemptIndex,
    pub(super) promised_until: TimestampMs,
}

/// Returns a snapshot of each partition, or `None` if the node does not serve one of them.
async fn partition_snapshots(engine: &EngineHandle) -> Option<Vec<PartitionSnapshot>> {
    let routes = engine.router().routes();
    let mut answers = Vec::new();
    for partition in routes.partitions() {
        let (reply, answer) = oneshot::channel();
        routes.get(*partition)?.send(PartitionMsg::Snapshot(reply)).ok()?;
        answers.push(answer);
    }

    let mut snapshots = Vec::new();
    for answer in answers {
        snapshots.push(answer.await.ok()?);
    }
    Some(snapshots)
}

/// The snapshots of all partitions, combined. The partitions respond one by one, so this is not atomic.
#[derive(Default)]
pub(super) struct NodeSnapshot {
    /// True if every partition is served, and has no load, commit or delivery in progress.
    pub is_idle: bool,
    /// The version of each partition. Two snapshots have equal versions if nothing was staged or reloaded between them.
    pub versions: Vec<(u64, u64)>,
    /// The earliest timer of any partition, apart from lease expiries.
    pub timer: Option<TimestampMs>,
    /// The earliest timer that can affect an execution. That excludes the timers of the system partition.
    pub timer_of_work: Option<TimestampMs>,
    /// The monotonic time at which the first partition actor wakes up next.
    pub alarm: Option<Duration>,
    pub leases: Vec<Held>,
    /// The lanes that have claimable work.
    pub ready: BTreeSet<LaneId>,
    /// The name of a live actor that has work.
    pub busy_actor: Option<String>,
}

impl NodeSnapshot {
    /// Returns a snapshot that is empty and not idle if a partition is not served.
    pub async fn take(engine: &EngineHandle) -> Self {
        let Some(snapshots) = partition_snapshots(engine).await else { return Self::default() };
        let leased = snapshots.iter().flat_map(|one| &one.leased);
        let leases = leased.filter_map(|(execution, promised_until)| {
            let (lease, attempt_index) = (execution.lease.clone()?, execution.current_attempt_index());
            Some(Held { execution_id: execution.id, lease, attempt_index, promised_until: *promised_until })
        });
        let partitions = engine.router().routes().partitions().iter().zip(&snapshots);
        let of_work = partitions.filter(|(partition, _)| **partition != Partition::SYSTEM);
        Self {
            is_idle: snapshots.iter().all(|one| !one.is_busy),
            versions: snapshots.iter().map(|one| one.version).collect(),
            timer: snapshots.iter().filter_map(|one| one.timer).min(),
            // A workflow that waits without a timeout has a timer at `NEVER`.
            timer_of_work: of_work.filter_map(|(_, one)| one.timer).min().filter(|at| *at < NEVER),
            alarm: snapshots.iter().filter_map(|one| one.alarm).min(),
            leases: leases.collect(),
            ready: snapshots.iter().flat_map(|one| &one.ready).cloned().collect(),
            busy_actor: None,
        }
    }
}

/// Returns all leases of a node, or `None` while a partition is busy, because the list could then be incomplete.
pub async fn held_leases(engine: &EngineHandle) -> Option<Vec<Held>> {
    let snapshot = NodeSnapshot::take(engine).await;
    snapshot.is_idle.then_some(snapshot.leases)
}
