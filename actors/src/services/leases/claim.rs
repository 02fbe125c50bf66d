//! Implements `claim`, which leases one execution of a lane.
//!
//! A claim that may wait is a poll for one task. A claim without a wait first polls for urgent work, because only the
//! dispatcher knows the order across partitions. It then asks the local partitions in turn, and finally the other
//! nodes.

use crate::cluster::protocol::Claim;
use crate::cluster::remote_claims;
use crate::engine::{EngineHandle, arguments, rotation};
use crate::shared::workers::rank_below;
use crate::write::dispatcher::WorkerSpec;

use leasehold_contract::{ClaimPolicy, EngineResult, Handle, PollTasks, Work};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::Holder;
use std::time::Duration;

/// The most urgent executions that a claim without a wait tries, before it searches the partitions in turn.
const URGENT_TRIES: usize = 64;

impl EngineHandle {
    /// Returns the lowest rank among a lane's ready work, and its partition if that is on this node.
    ///
    /// Returns `None` if order does not matter, because the lane is not fair and no priority is above 0.
    pub(crate) fn urgent_work(&self, lane: &LaneId, offered: &CapabilitySet) -> Option<(i64, Option<Partition>)> {
        let dispatcher = self.node.dispatcher.get();
        // A lower rank runs first.
        let urgent = rank_below(self.env.time.now(), 1);
        dispatcher.best(lane, offered).filter(|(rank, _)| *rank < urgent || dispatcher.is_fair(lane))
    }

    /// Takes the next execution of a lane, waiting for one if asked to.
    pub(super) async fn claim_next(
        &self,
        lane_id: &LaneId,
        capabilities: &CapabilitySet,
        policy: &ClaimPolicy,
    ) -> EngineResult<Option<Handle>> {
        let lease_ttl_ms = u64::from(policy.lease_ttl_ms);
        arguments::lease_ttl("lease_ttl_ms", lease_ttl_ms)?;
        arguments::offered(capabilities)?;

        let poll = |wait_ms| PollTasks {
            lanes: vec![lane_id.clone()],
            worker_id: policy.worker_id.clone(),
            worker_instance_id: policy.worker_instance_id.clone(),
            capabilities: capabilities.clone(),
            credits: 1,
            prefetch: 0,
            lease_ttl_ms,
            max_wait: Duration::from_millis(wait_ms),
            request_id: policy.request_id,
        };

        let wait_ms = policy.max_wait_ms.unwrap_or(0);
        if wait_ms > 0 {
            let task = self.poll_tasks(poll(wait_ms)).await?.into_iter().next();
            return Ok(task.map(|task| task.claimed.handle(self.tag())));
        }

        self.asks_for_work(&policy.worker_instance_id, std::slice::from_ref(lane_id), capabilities);
        let worker = WorkerSpec {
            lanes: vec![lane_id.clone()],
            worker_id: policy.worker_id.clone(),
            worker_instance_id: policy.worker_instance_id.clone(),
            holder: Holder::Remote,
            capabilities: capabilities.clone(),
            lease_ttl_ms,
            request_id: policy.request_id,
        };
        // A retried request gets the task that it claimed before.
        if let Some(request_id) = policy.request_id
            && let Some(task) = self.claimed_before(request_id, &worker, 1).await?.into_iter().next()
        {
            return Ok(Some(task.claimed.handle(self.tag())));
        }

        // Only a lane that the partitions have read has a known order.
        if !self.router.read_lanes(&worker.lanes).end_soon().await {
            return Ok(None);
        }

        // A budget or quota may reject the dispatcher's choice. Keep polling while that brings up different work.
        let mut tried = None;
        for _ in 0..URGENT_TRIES {
            let best = self.urgent_work(lane_id, capabilities);
            if best.is_none() || best == tried {
                break;
            }
            tried = best;
            if let Some(task) = self.poll_tasks(poll(0)).await?.pop() {
                return Ok(Some(task.claimed.handle(self.tag())));
            }
        }

        // Ask the local partitions in turn, and then the other nodes.
        let start = rotation::home(&policy.worker_instance_id, self.partition_count());
        let task = match self.router.claim_one(start, worker.request(None, 1)).await? {
            None if self.env.cluster.is_some() => {
                self.router.admit_claims()?;
                Box::pin(remote_claims::claim_elsewhere(
                    self,
                    Claim { worker, credits: 1, searches: true, floors: None },
                ))
                .await
                .pop()
            }
            task => task,
        };
        Ok(task.map(|task| task.claimed.handle(self.tag())))
    }
}
