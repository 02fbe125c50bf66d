//! Implements polls for tasks, and waits for an execution's result.
//!
//! A poll registers with the dispatcher, with one credit for each task that the worker can accept. The dispatcher
//! asks partitions to claim, and the claimed tasks arrive in the poll's `PollInbox`. `prefetch` is how many of the
//! credits are for the worker's prefetch queue instead of a free slot.

use crate::cluster::protocol::Claim;
use crate::cluster::remote_claims;
use crate::engine::EngineHandle;
use crate::services::executions::reads::in_record;
use crate::write::delivery::{CLAIMS_WAIT, CLAIMS_WAIT_MAX, IMMEDIATE_CLAIMS_WAIT, PollInbox};
use crate::write::dispatcher::WorkerSpec;
use bytes::Bytes;
use leasehold_backend::urgency;
use leasehold_contract::{Ending, EngineResult, PollTasks, Reads, Task, Work};
use leasehold_core::erasure::result_erased;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{Execution, Holder};
use leasehold_core::state::PublicState;
use leasehold_macros::async_impl;
use std::sync::Arc;
use std::time::Duration;

/// Describes the sender of a poll to the dispatcher.
pub(crate) fn worker_spec(poll: PollTasks, holder: Holder) -> WorkerSpec {
    let PollTasks { lanes, worker_id, worker_instance_id, capabilities, lease_ttl_ms, request_id, .. } = poll;
    WorkerSpec { lanes, worker_id, worker_instance_id, holder, capabilities, lease_ttl_ms, request_id }
}

#[async_impl]
impl Work for EngineHandle {
    async fn poll_tasks(&self, args: PollTasks) -> EngineResult<Vec<Task>> {
        args.validate()?;
        self.router.admit_claims()?;
        self.asks_for_work(&args.worker_instance_id, &args.lanes, &args.capabilities);

        // Record whether this poll gets a task. The finding `work_stalled` is based on the polls that get none.
        let unserved = &self.env.workers.unserved;
        let lanes = args.lanes.clone();
        unserved.polled(&lanes, &args.capabilities, self.env.clock.monotonic());
        let tasks = urgency::needed(self.claim_for_poll(args)).await?;
        if !tasks.is_empty() {
            unserved.served(&lanes);
        }
        Ok(tasks)
    }

    async fn wait_result(&self, execution_id: ExecutionId, max_wait: Duration) -> EngineResult<Option<Ending>> {
        self.wait_outcome(execution_id, max_wait).await
    }

    async fn wait_terminal(&self, execution_id: ExecutionId, max_wait: Duration) -> EngineResult<Option<PublicState>> {
        let ended = self.wait_ended(execution_id, max_wait).await?;
        Ok(ended.map(|execution| execution.vector().public_state()))
    }
}

impl EngineHandle {
    /// Waits up to `max_wait` for the first task, and then collects the claims that are still in flight.
    async fn claim_for_poll(&self, args: PollTasks) -> EngineResult<Vec<Task>> {
        let PollTasks { credits, prefetch, max_wait, lease_ttl_ms, .. } = args;
        let spec = worker_spec(args, Holder::Remote);
        let clock = self.env.clock.as_ref();

        // A partition reads a lane's queue only when the lane's first worker arrives.
        let reads = self.router.read_lanes(&spec.lanes);
        let until = clock.monotonic() + max_wait;

        // A repeated poll gets the tasks that it claimed before, and no new ones.
        if let Some(request_id) = spec.request_id {
            let again = self.claimed_before(request_id, &spec, credits as usize).await?;
            if !again.is_empty() {
                return Ok(again);
            }
        }

        // Wait for those reads, so that the first partition to finish does not overtake more urgent work.
        if !reads.end_soon().await {
            return Ok(Vec::new());
        }
        let dispatcher = self.node.dispatcher.get();
        // Keep what the later steps need from `spec`: for a claim at other nodes if the worker has a free slot, and for
        // the wait below if the poll has no wait of its own.
        let worker_for_peers = self.env.cluster.as_ref().filter(|_| credits > prefetch).map(|_| spec.clone());
        let offered = max_wait.is_zero().then(|| spec.capabilities.clone());
        // Dropping the inbox gives back any task that was claimed for it but not taken, even if the caller disconnects.
        let mut inbox = PollInbox::open(self.router.clone(), dispatcher.clone(), spec, credits, prefetch);

        // Wait for the first task. Before giving up, also wait for work that is about to become ready: a durable
        // actor's next message, which a `finish_messages` call in flight unblocks.
        let given_up = async {
            clock.sleep_until(until).await;
            if let Some(offered) = &offered {
                self.finishes.answered(offered, clock).await;
            }
            dispatcher.match_now();
        };
        tokio::select! {
            biased;
            () = inbox.first() => {}
            () = given_up => {}
        }

        // Collect the claims that are still being committed.
        let least = if max_wait.is_zero() { IMMEDIATE_CLAIMS_WAIT } else { CLAIMS_WAIT };
        inbox.collect(least, lease_ttl_ms).await;

        let has_time = clock.monotonic() < until + CLAIMS_WAIT_MAX;
        match (inbox.take(), worker_for_peers) {
            // A peer may have acknowledged new work without this node knowing yet, so ask the peers directly.
            (tasks, Some(worker)) if tasks.is_empty() && has_time => {
                let claim = Claim { worker, credits: credits - prefetch, searches: false, floors: None };
                Ok(Box::pin(remote_claims::claim_elsewhere(self, claim)).await)
            }
            (tasks, _) => Ok(tasks),
        }
    }

    /// Waits like [`Work::wait_terminal`], and also returns the result. A small result needs no further read.
    ///
    /// # Errors
    ///
    /// Those of [`Work::wait_terminal`] and [`Reads::get_execution_result`], and the cause `result_erased`.
    pub async fn wait_outcome(
        &self,
        execution_id: ExecutionId,
        max_wait: Duration,
    ) -> EngineResult<Option<(PublicState, Option<Bytes>)>> {
        let Some(execution) = self.wait_ended(execution_id, max_wait).await? else { return Ok(None) };
        let result = match execution.result.as_ref().map(in_record) {
            None if execution.is_result_erased() => return Err(result_erased(execution_id)),
            None => None,
            Some(Some(bytes)) => Some(bytes),
            Some(None) => {
                let stored = self.get_execution_result(execution_id).await?;
                // An erasure may have happened between the two reads.
                if stored.is_none() && self.get("wait_result", execution_id).await?.is_result_erased() {
                    return Err(result_erased(execution_id));
                }
                stored
            }
        };
        Ok(Some((execution.vector().public_state(), result)))
    }

    /// Returns the execution once it has finished, or `None` after `max_wait`.
    async fn wait_ended(&self, execution_id: ExecutionId, max_wait: Duration) -> EngineResult<Option<Arc<Execution>>> {
        tokio::select! {
            biased;
            ended = self.watch(execution_id) => ended.map(Some),
            () = self.env.clock.sleep(max_wait) => {
                // With a very short wait, the watch may not have responded yet, although the execution has finished.
                let execution = self.get("wait_terminal", execution_id).await?;
                Ok(execution.has_ended_for_good().then_some(execution))
            }
        }
    }
}
