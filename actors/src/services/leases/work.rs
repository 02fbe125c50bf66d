//! Claims work through the dispatcher and waits for executions to end.

use crate::cluster::protocol::Claim;
use crate::cluster::remote_claims;
use crate::engine::EngineHandle;
use crate::services::actors::task_of;
use crate::services::executions::reads::in_record;
use crate::write::delivery::{
    CLAIMS_WAIT, CLAIMS_WAIT_MAX, IMMEDIATE_CLAIMS_WAIT, PollInbox, count_fitting, redeliver,
};
use crate::write::dispatcher::WorkerSpec;
use crate::write::partition;
use crate::write::task_steps::of_task;
use bytes::Bytes;
use futures::future::join_all;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use leasehold_backend::urgency;
use leasehold_contract::{
    Assignment, Ending, EngineResult, Leases, PollTasks, Reads, RenewLease, TIMEOUTS_CAPABILITY, Task, TaskTerms, Work,
};
use leasehold_core::command::ClaimedExecution;
use leasehold_core::erasure::result_erased;
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, PollId, RequestId, WorkerInstanceId};
use leasehold_core::record::{BlobKey, BlobKind, Execution, Holder};
use leasehold_core::state::PublicState;
use leasehold_macros::async_impl;
use std::sync::Arc;
use std::time::Duration;

/// The time that a marked repeat has to find its leases. A stalled partition must not keep a worker from the others.
const LOOKUP_MAX: Duration = Duration::from_secs(5);

/// The tasks of an unanswered poll that are read at once.
const RECOVERY_READS: usize = 8;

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

    /// Tasks that an earlier delivery of the same request has claimed and
    /// that are still leased.
    pub(crate) async fn claimed_before(
        &self,
        request_id: RequestId,
        worker: &WorkerSpec,
        most: usize,
    ) -> EngineResult<Vec<Assignment>> {
        if !request_id.may_be_repeat() {
            return Ok(Vec::new());
        }
        if PollId::of(request_id).is_some() {
            return Ok(Box::pin(self.recover(request_id, worker, most)).await);
        }
        let mut ids = Vec::new();
        if self.env.cluster.is_some() {
            ids = Box::pin(remote_claims::leased_anywhere(self, request_id)).await.executions;
        } else {
            for partition in self.env.options.partitions.flows() {
                ids.extend(self.router.claimed_before(partition, request_id).await?);
                if ids.len() >= most {
                    break;
                }
            }
        }
        self.deliver_again(self.tasks_of(ids, request_id, worker, most).await?, worker).await
    }

    /// Returns the tasks that a repeated request may hand out, with the timeouts that the redelivery has restarted.
    async fn deliver_again(&self, tasks: Vec<Assignment>, worker: &WorkerSpec) -> EngineResult<Vec<Assignment>> {
        let tasks = redeliver(&self.router, tasks).await?;
        if !worker.capabilities.contains(TIMEOUTS_CAPABILITY) {
            return Ok(tasks);
        }
        let reads = stream::iter(tasks).map(|task| self.with_stored_timeout(task).boxed());
        reads.buffered(RECOVERY_READS).try_collect().await
    }

    async fn with_stored_timeout(&self, mut assignment: Assignment) -> EngineResult<Assignment> {
        if let Some(timeout_at) = assignment.terms.as_mut().and_then(|terms| terms.attempt_timeout_at.as_mut()) {
            let execution = self.get("poll_tasks", assignment.task.claimed.execution_id).await?;
            *timeout_at = execution.attempt_timeout_at().unwrap_or(*timeout_at);
        }
        Ok(assignment)
    }

    /// Returns the tasks of an unanswered poll. A task that cannot be recovered now is left to lapse.
    async fn recover(&self, request_id: RequestId, worker: &WorkerSpec, most: usize) -> Vec<Assignment> {
        let ids = tokio::select! {
            biased;
            leased = remote_claims::leased_anywhere(self, request_id) => leased.executions,
            () = self.env.clock.sleep(LOOKUP_MAX) => Vec::new(),
        };
        // On a distant store, reading all of them could take longer than their leases.
        let reads = stream::iter(ids).map(|id| self.tasks_of(vec![id], request_id, worker, 1).boxed());
        let reads = reads.buffered(RECOVERY_READS).take(most).take_until(self.env.clock.sleep(CLAIMS_WAIT_MAX));
        let found = async {
            let mut tasks = reads.try_concat().await?;
            tasks.truncate(count_fitting(&tasks));
            self.deliver_again(tasks, worker).await
        };
        let tasks = found.await.unwrap_or_else(|error| {
            tracing::debug!(%error, "could not recover the tasks of a poll whose response was lost");
            Vec::new()
        });
        join_all(tasks.into_iter().map(|task| self.renewed(task))).await.into_iter().flatten().collect()
    }

    /// Renews the lease of a recovered task, because a worker counts a whole lease from the task's arrival.
    async fn renewed(&self, mut assignment: Assignment) -> EngineResult<Assignment> {
        let claimed = &mut assignment.task.claimed;
        let ClaimedExecution { execution_id, attempt_index, lease_ttl_ms, .. } = *claimed;
        let args = RenewLease { execution_id, attempt_index, fence: claimed.fence().into(), lease_ttl_ms };
        claimed.lease_expires_at = self.renew_lease(args).await?.expires_at;
        Ok(assignment)
    }

    /// Reads the tasks that a request still holds among these executions, as far as they fit into one answer.
    pub(crate) async fn tasks_of(
        &self,
        ids: Vec<ExecutionId>,
        request_id: RequestId,
        worker: &WorkerSpec,
        most: usize,
    ) -> EngineResult<Vec<Assignment>> {
        let mut tasks = Vec::new();
        for of_partition in ids.chunk_by(|one, next| one.partition() == next.partition()) {
            for &id in of_partition {
                let payload = BlobKey { execution: id.uuid(), kind: BlobKind::Payload };
                let (Some(execution), blobs) = self.load("poll_tasks", id, &[payload]).await? else { continue };
                let Some(payload) = blobs.into_iter().next().flatten() else {
                    return Err(EngineError::corruption("execution", "payload", "missing"));
                };
                // The lease may have ended between the two reads.
                if let Some(claimed) = held_by(&execution, request_id, &worker.worker_instance_id) {
                    let steps = of_task(&self.env, &worker.capabilities, &execution, None);
                    let task = Assignment::new(partition::task(&execution, claimed, payload), steps);
                    let task = task.with_actor(task_of(self, &execution).await?).with_fair(execution.is_fair());
                    tasks.push(task.with_terms(Some(TaskTerms::of(&execution))));
                }
            }
            let fitting = count_fitting(&tasks);
            if tasks.len() >= most || fitting < tasks.len() {
                tasks.truncate(fitting);
                break;
            }
        }
        Ok(tasks)
    }
}

/// The lease of an execution as it was claimed, if this worker's request did.
fn held_by(execution: &Execution, request_id: RequestId, worker: &WorkerInstanceId) -> Option<ClaimedExecution> {
    let attempt = execution.attempt.as_ref()?;
    let lease = execution
        .lease
        .as_ref()
        .filter(|lease| request_id.covers(lease.request_id) && lease.worker_instance_id == *worker)?;
    Some(ClaimedExecution {
        execution_id: execution.id,
        lease_id: lease.lease_id,
        lease_epoch: lease.lease_epoch,
        attempt_index: attempt.index,
        attempt_id: lease.attempt_id,
        attempt_type: attempt.lineage.attempt_type(),
        lease_expires_at: lease.expires_at,
        lease_ttl_ms: lease.ttl_ms,
        lane_id: execution.lane_id.clone(),
        worker_instance_id: lease.worker_instance_id.clone(),
        kind: attempt.task_kind(),
    })
}
