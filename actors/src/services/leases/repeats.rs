//! Finds the tasks that a poll has already claimed, when a worker repeats it because the response was lost.
//!
//! Each lease records the id of the request that claimed it. A repeat asks the partitions for those leases, rebuilds
//! the tasks from the store, and marks them as delivered, so that they are not also returned to their queue.
//!
//! There are two paths, depending on the request id:
//!
//! * If it contains a `PollId`, `recover` handles the repeat. It has time limits, renews the leases that it finds, and
//!   never fails: a task that it misses runs again after its lease has expired.
//! * For any other id, there is no such time limit or renewal, and an error fails the poll.

use crate::cluster::remote_claims;
use crate::engine::EngineHandle;
use crate::services::actors::task_of;
use crate::write::delivery::{CLAIMS_WAIT_MAX, count_fitting, redeliver};
use crate::write::dispatcher::WorkerSpec;
use crate::write::partition;
use crate::write::task_steps::of_task;
use futures::future::join_all;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use leasehold_contract::{EngineResult, Leases, RenewLease, TIMEOUTS_CAPABILITY, Task};
use leasehold_core::command::ClaimedExecution;
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, PollId, RequestId, WorkerInstanceId};
use leasehold_core::record::{BlobKey, BlobKind, Execution};
use std::time::Duration;

/// The time that `recover` has to find its leases. A stalled partition must not keep a worker from the others.
const LOOKUP_MAX: Duration = Duration::from_secs(5);

/// The tasks of an unanswered poll that are read at once.
const RECOVERY_READS: usize = 8;

impl EngineHandle {
    /// Returns the tasks that an earlier delivery of the same request has claimed, and that are still leased.
    pub(crate) async fn claimed_before(
        &self,
        request_id: RequestId,
        worker: &WorkerSpec,
        most: usize,
    ) -> EngineResult<Vec<Task>> {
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

    /// Marks tasks as delivered, and drops those whose lease has ended.
    ///
    /// Redelivery restarts an attempt's timeout. If the worker enforces timeouts itself, this reads the new one for it.
    async fn deliver_again(&self, tasks: Vec<Task>, worker: &WorkerSpec) -> EngineResult<Vec<Task>> {
        let tasks = redeliver(&self.router, tasks).await?;
        if !worker.capabilities.contains(TIMEOUTS_CAPABILITY) {
            return Ok(tasks);
        }
        let reads = stream::iter(tasks).map(|task| self.with_stored_timeout(task).boxed());
        reads.buffered(RECOVERY_READS).try_collect().await
    }

    async fn with_stored_timeout(&self, mut assignment: Task) -> EngineResult<Task> {
        if let Some(timeout_at) = assignment.terms.as_mut().and_then(|terms| terms.attempt_timeout_at.as_mut()) {
            let execution = self.get("poll_tasks", assignment.claimed.execution_id).await?;
            *timeout_at = execution.attempt_timeout_at().unwrap_or(*timeout_at);
        }
        Ok(assignment)
    }

    /// Returns the tasks of an unanswered poll. A task that cannot be recovered now is left to lapse.
    async fn recover(&self, request_id: RequestId, worker: &WorkerSpec, most: usize) -> Vec<Task> {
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
    async fn renewed(&self, mut assignment: Task) -> EngineResult<Task> {
        let claimed = &mut assignment.claimed;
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
    ) -> EngineResult<Vec<Task>> {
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
                    let steps = of_task(&worker.capabilities, &execution, None);
                    let actor = task_of(self, &execution).await?.map(Box::new);
                    tasks.push(Task { steps, actor, ..partition::task(&execution, claimed, payload) });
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

/// Returns the execution's lease, if this request of this worker has claimed it.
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
