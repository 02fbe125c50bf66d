//! Takes a snapshot of a test's nodes: whether their partitions and live actors are busy, and which timers, leases and
//! ready work they have.
//!
//! A [skip](super::skip) uses it to decide whether, and how far, the test's clock may jump.

use crate::cluster::Pipes;
use crate::embed::EngineHandle;
use leasehold_actors::apps::live;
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
    /// The expiry that the worker was last told.
    pub(super) promised_until: TimestampMs,
}

/// The running nodes of one test.
#[derive(Debug)]
pub(super) struct Nodes {
    /// There is at least one.
    pub engines: Vec<EngineHandle>,
    /// The network of a cluster.
    pub network: Option<Pipes>,
}

/// The degree to which a skip takes live actors into account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// It waits only for their writes and tells in progress, because a jump would make those time out.
    Sending,
    /// It also waits for their methods and hooks.
    Methods,
    /// It also stops the clock at each of their timers.
    Timers,
}

impl Nodes {
    /// Takes a snapshot that is idle only if no partition has changed between two passes, and no node has called
    /// another.
    ///
    /// A single pass could miss work that moves from a partition that is asked later to one that was asked earlier.
    pub async fn snapshot(&self, awaited: Awaited) -> NodeSnapshot {
        let traffic = self.traffic();
        let first = NodeSnapshot::take(&self.engines).await;
        let mut snapshot = NodeSnapshot::take(&self.engines).await;
        snapshot.is_idle &= first.is_idle && first.versions == snapshot.versions;

        // Add the live actors of each node, as far as `awaited` includes them.
        let mut has_actors = false;
        for actors in self.engines.iter().map(live::outlook) {
            has_actors |= !actors.is_unused;
            let busy = actors.busy.filter(|_| actors.is_sending || awaited != Awaited::Sending);
            snapshot.busy_actor = snapshot.busy_actor.or(busy);
            let timer = actors.next_timer.filter(|_| awaited == Awaited::Timers);
            snapshot.alarm = snapshot.alarm.into_iter().chain(timer).min();
        }
        snapshot.is_idle &= snapshot.busy_actor.is_none();
        if has_actors && awaited != Awaited::Sending {
            // An actor that has just finished may have submitted a task.
            snapshot.is_idle &= NodeSnapshot::take(&self.engines).await.versions == snapshot.versions;
        }

        // No message between the nodes may be on its way, or have arrived since the first pass.
        snapshot.is_idle &= traffic.is_some() && traffic == self.traffic();
        snapshot
    }

    /// Returns a number that grows with each message between the nodes, or `None` while one is on its way.
    fn traffic(&self) -> Option<u64> {
        self.network.as_ref().map_or(Some(0), Pipes::delivered_writes)
    }

    /// Returns true if a worker on some node has a free slot for this lane.
    pub fn has_free_slot(&self, lane: &LaneId) -> bool {
        let mut free = self.engines.iter().map(|engine| engine.dispatcher().get().free_slots());
        free.any(|slots| slots.get(lane).is_some_and(|slots| *slots > 0))
    }
}

/// Returns a snapshot of each partition, or `None` if one of them is not served.
async fn partition_snapshots(engines: &[EngineHandle]) -> Option<Vec<PartitionSnapshot>> {
    let mut answers = Vec::new();
    for partition in engines[0].router().routes().partitions() {
        let (reply, answer) = oneshot::channel();
        let owner = engines.iter().find_map(|engine| engine.router().routes().get(*partition))?;
        owner.send(PartitionMsg::Snapshot(reply)).ok()?;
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
    async fn take(engines: &[EngineHandle]) -> Self {
        let Some(snapshots) = partition_snapshots(engines).await else { return Self::default() };
        let leased = snapshots.iter().flat_map(|one| &one.leased);
        let leases = leased.filter_map(|(execution, promised_until)| {
            let (lease, attempt_index) = (execution.lease.as_deref()?.clone(), execution.current_attempt_index());
            Some(Held { execution_id: execution.id, lease, attempt_index, promised_until: *promised_until })
        });
        let partitions = engines[0].router().routes().partitions().iter().zip(&snapshots);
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
    let snapshot = NodeSnapshot::take(std::slice::from_ref(engine)).await;
    snapshot.is_idle.then_some(snapshot.leases)
}
