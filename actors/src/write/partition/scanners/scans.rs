//! Fills each [window](crate::write::partition::scanners::window) from the store. Timers are always read; a queue is
//! read once its lane has a worker.
//!
//! Each [group](leasehold_backend::ReadyGroup) of ready executions has its own queue. The first worker of a
//! [lane](crate::reads::lanes) waits until every partition has dropped its `LaneTicket`, so that its first claim sees
//! the oldest work. A claim that waits for a scan is [parked](crate::write::partition::parked) in memory.

use super::ready::Refill;
use crate::env::Env;
use crate::env::store_error::{engine_error, is_transient};
use crate::reads::joint;
use crate::reads::lanes::LaneTicket;
use crate::supervision::{Role, Scope};
use crate::write::partition::parked::Parked;
use crate::write::partition::state::State;
use crate::write::partition::{ClaimRequest, PartitionMsg};
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_backend::{DueEntry, ReadyGroup, StoreResult};
use leasehold_core::error::EngineError;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The pause before a failed read is tried again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Runs a scan. A failure or panic is reported and then delayed, because the partition retries immediately.
async fn paced<T>(env: &Env, tasks: &Scope, scan: BoxFuture<'_, StoreResult<T>>) -> StoreResult<T> {
    let result = tasks.guard(Role::Scan, scan).await;
    if let Err(error) = &result {
        env.store_health.note(error);
        env.clock.sleep(RETRY_PAUSE).await;
    }
    result
}

/// Reads the start of a queue that no claim waits for. Shares one call with other partitions if the store supports it.
async fn first_scan(
    env: &Env,
    partition: Partition,
    group: &Arc<ReadyGroup>,
    asked: usize,
) -> StoreResult<Vec<Arc<Execution>>> {
    if env.backend.joint_reads().is_some() {
        let read = |all: Vec<Partition>| {
            let store = env.backend.clone();
            let group = group.clone();
            async move { joint::reads_of(&*store).read_queues(&all, &group, asked).await }.boxed()
        };
        let key = (group.clone(), asked);
        match env.read_order.joint_queues.ask(&env.tasks, &key, partition, &CancellationToken::new(), read).await {
            // Another partition in the joint read may have caused the error.
            Err(error) if !is_transient(&error) => {
                tracing::debug!(%partition, %error, "a batched read failed; reading the queue separately");
            }
            result => return result,
        }
    }
    env.read_order.queues.run(env.backend.scan_ready(partition, group, None, asked)).await
}

impl State {
    /// Gives the groups of all wanted lanes their windows.
    pub(crate) fn open_wanted(&mut self) {
        self.generation.ready.open_lanes(|lane| self.env.read_order.lanes.is_wanted(lane));
    }

    /// Reads a lane for its first worker, and holds the ticket meanwhile.
    pub(crate) fn read_lane(&mut self, ticket: LaneTicket) {
        // A ticket without a lane stands for all wanted lanes.
        let Some(lane) = ticket.lane.clone() else { return self.open_wanted() };
        self.generation.ready.open_lane(&lane);
        if !self.serves() || self.generation.ready.is_reading(&lane) {
            self.scanners.tickets.insert(lane, ticket);
        }
    }

    /// Returns true when a claim that names no group has to wait for a first scan, and starts reading its lanes. A
    /// claim with a group comes from the dispatcher, which knows only groups that have been read.
    pub(crate) fn awaits_scan(&mut self, request: &ClaimRequest) -> bool {
        if request.group.is_some() {
            return false;
        }
        for lane in &request.lanes {
            self.generation.ready.open_lane(lane);
        }
        request.lanes.iter().any(|lane| self.generation.ready.is_reading(lane))
    }

    /// Scans the store where windows have room.
    pub(crate) fn refill(&mut self) {
        if !self.serves() {
            return;
        }

        let partition = self.partition;
        let generation = self.generation.number;
        if let Some((after, asked)) = self.generation.timers.begin_scan() {
            let env = self.env.clone();
            let tasks = self.generation.tasks.clone();
            let myself = self.myself.clone();
            self.generation.tasks.spawn(Role::Scan, async move {
                let result = paced(&env, &tasks, env.backend.scan_due(partition, after, asked)).await;
                drop(myself.cast(PartitionMsg::DueScanned { asked, result, generation }));
            });
        }

        for Refill { group, after, asked, is_first } in self.generation.ready.begin_scans() {
            self.generation.backlog.begin_scan(group.clone(), self.commit.durable);
            let wants = |parked: &Parked| match parked {
                Parked::Claim(request, ..) => request.lanes.contains(&group.lane_id),
                _ => false,
            };
            let is_background = is_first && !self.parked.iter().any(wants);

            let env = self.env.clone();
            let tasks = self.generation.tasks.clone();
            let myself = self.myself.clone();
            self.generation.tasks.spawn(Role::Scan, async move {
                let scan = if is_background {
                    first_scan(&env, partition, &group, asked).boxed()
                } else {
                    env.backend.scan_ready(partition, &group, after, asked)
                };
                let result = paced(&env, &tasks, scan).await;
                drop(myself.cast(PartitionMsg::ReadyScanned { group, asked, result, generation }));
            });
        }
    }

    /// Applies the result of a timer scan.
    pub(crate) fn due_scanned(&mut self, asked: usize, result: StoreResult<Vec<DueEntry>>) {
        self.generation.timers.end_scan(result.ok(), asked);
    }

    /// Applies the result of a queue scan, and buffers the records that are not cached.
    pub(crate) fn ready_scanned(&mut self, group: &ReadyGroup, asked: usize, result: StoreResult<Vec<Arc<Execution>>>) {
        let found = result.iter().filter(|_| self.env.read_order.lanes.is_wanted(&group.lane_id)).flatten();
        let found = found.filter(|execution| self.generation.cache.execution(execution.id.uuid()).is_none());
        self.generation.backlog.end_scan(group, found, self.env.clock.monotonic());

        if self.generation.ready.end_scan(group, result.as_deref().ok(), asked) {
            let failure = result.err().map(|error| engine_error("claim", self.env.backend.tag(), error));
            self.first_scan_ended(&group.lane_id, failure.as_ref());
        }

        // Continue reading ahead, which had to stop at the previous end of the window.
        if let Some(bytes) = self.generation.backlog.usual_bytes(group) {
            self.read_next(group, bytes);
        }
    }

    /// Resumes the claims and workers that waited for a lane's first scan.
    fn first_scan_ended(&mut self, lane: &LaneId, failure: Option<&EngineError>) {
        for parked in std::mem::take(&mut self.parked) {
            match parked {
                Parked::Claim(request, sink, chosen) if chosen.is_empty() && request.lanes.contains(lane) => {
                    match failure {
                        Some(error) => drop(sink(Err(error.clone()))),
                        None => self.claim_candidates(request, sink, chosen),
                    }
                }
                other => self.parked.push_back(other),
            }
        }

        if !self.generation.ready.is_reading(lane) {
            self.scanners.tickets_done.extend(self.scanners.tickets.remove(lane));
        }
    }
}
