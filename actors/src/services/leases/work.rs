//! Claims work through the dispatcher and waits for executions to end.

use crate::cluster::protocol::Claim;
use crate::cluster::remote_claims;
use crate::engine::EngineHandle;
use crate::services::executions::reads::in_record;
use crate::write::delivery::{CLAIMS_WAIT, CLAIMS_WAIT_MAX, IMMEDIATE_CLAIMS_WAIT, PollInbox};
use crate::write::dispatcher::WorkerSpec;
use bytes::Bytes;
use leasehold_backend::urgency;
use leasehold_contract::{Assignment, Ending, EngineResult, PollTasks, Reads, Task, Work};
use leasehold_core::erasure::result_erased;
use leasehold_core::error::EngineError;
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
        Ok(self.poll_assignments(args).await?.into_iter().map(Task::from).collect())
    }

    async fn poll_assignments(&self, args: PollTasks) -> EngineResult<Vec<Assignment>> {
        self.poll_with_prefetch(args, 0).await
    }

    async fn poll_with_prefetch(&self, args: PollTasks, prefetch: u32) -> EngineResult<Vec<Assignment>> {
        args.validate()?;
        if prefetch > args.credits {
            return Err(EngineError::invalid_input(format!("prefetch: must not exceed credits, but is {prefetch}")));
        }
        self.router.admit_claims()?;
        self.asks_for_work(&args.worker_instance_id, &args.lanes, &args.capabilities);
        let unserved = &self.env.workers.unserved;
        let lanes = args.lanes.clone();
        unserved.polled(&lanes, &args.capabilities, self.env.clock.monotonic());
        let tasks = urgency::needed(self.claim_for_poll(args, prefetch)).await?;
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
    async fn claim_for_poll(&self, args: PollTasks, prefetch: u32) -> EngineResult<Vec<Assignment>> {
        let PollTasks { credits, max_wait, lease_ttl_ms, .. } = args;
        let spec = worker_spec(args, Holder::Remote);
        let clock = self.env.clock.as_ref();
        let reads = self.router.read_lanes(&spec.lanes);
        let until = clock.monotonic() + max_wait;
        if let Some(request_id) = spec.request_id {
            let again = self.claimed_before(request_id, &spec, credits as usize).await?;
            if !again.is_empty() {
                return Ok(again);
            }
        }
        reads.ordered(clock).await;
        let dispatcher = self.node.dispatcher.get();
        let guest = self.env.cluster.as_ref().filter(|_| credits > prefetch).map(|_| spec.clone());
        let offered = max_wait.is_zero().then(|| spec.capabilities.clone());
        // Leaving in any way closes the inbox; what was claimed for it and not
        // taken is given back.
        let mut inbox = PollInbox::open(self.router.clone(), dispatcher.clone(), spec, credits, prefetch);
        let given_up = async {
            clock.sleep_until(until).await;
            if let Some(offered) = &offered {
                self.finishes.answered(offered, clock).await;
            }
            reads.ended(clock).await;
            dispatcher.match_now();
        };
        tokio::select! {
            biased;
            () = inbox.first() => {}
            () = given_up => {}
        }
        let least = if max_wait.is_zero() { IMMEDIATE_CLAIMS_WAIT } else { CLAIMS_WAIT };
        inbox.collect(least, lease_ttl_ms).await;
        let has_time = clock.monotonic() < until + CLAIMS_WAIT_MAX;
        match (inbox.take(), guest) {
            // The news of work that was answered before this poll may still be on its way.
            (tasks, Some(worker)) if tasks.is_empty() && has_time => {
                let claim = Claim { worker, credits: credits - prefetch, searches: false, floors: None };
                Ok(Box::pin(remote_claims::claim_elsewhere(self, claim)).await)
            }
            (tasks, _) => Ok(tasks),
        }
    }

    /// [`Work::wait_terminal`] with the result: a small one has come with the
    /// end, and needs no read of its own.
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

    /// An execution as it ended; none when it has not within this time.
    async fn wait_ended(&self, execution_id: ExecutionId, max_wait: Duration) -> EngineResult<Option<Arc<Execution>>> {
        tokio::select! {
            biased;
            ended = self.watch(execution_id) => ended.map(Some),
            () = self.env.clock.sleep(max_wait) => {
                // Whoever does not wait is told of an end all the same.
                let execution = self.get("wait_terminal", execution_id).await?;
                Ok(execution.has_ended_for_good().then_some(execution))
            }
        }
    }
}
