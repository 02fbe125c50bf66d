//! Checks polls and the registration of workers, for a [confined caller](crate#terms).
//!
//! Callers choose the ids of their polls and worker instances, and the engine compares those ids across namespaces. So
//! a poll's id is combined with the namespace, and an instance id that another namespace uses is rejected.

use super::Checked;
use super::creates::taken;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_contract::{
    ClaimPolicy, DeclineTask, EngineResult, Handle, HeartbeatOutcome, HeartbeatWorker, ListWorkers, MarkDeadOutcome,
    MarkWorkerDead, PollTasks, RegisterOutcome, RegisterWorker, Task, TaskDeclined, WorkerPage,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, PollId, RequestId, WorkerInstanceId};
use sha2::{Digest, Sha256};
use uuid::Uuid;

/// The number of running executions that `list_workers` reads concurrently.
const READS_AT_ONCE: usize = 16;

impl Checked {
    /// Replaces a confined caller's poll id with one that no other namespace can send.
    ///
    /// A retried poll gets the tasks that were claimed under its id, whatever their lanes. With another tenant's id, a
    /// caller would get that tenant's tasks.
    fn namespaced_request_id(&self, given: Option<RequestId>) -> Option<RequestId> {
        let (Some(own), Some(given)) = (self.caller.confinement(), given) else { return given };
        let confined = |id: RequestId| {
            let digest = Sha256::new().chain_update(id.as_uuid()).chain_update(own.as_str()).finalize();
            Uuid::from_bytes(std::array::from_fn(|index| digest[index]))
        };

        // A `PollId` has one form for the first try and one for retries. Both must map to the same new poll.
        let Some(poll) = PollId::of(given) else { return Some(confined(given).into()) };
        let poll = PollId(confined(poll.repeat()).as_u64_pair().0);
        Some(if given.may_be_repeat() { poll.repeat() } else { poll.first() })
    }

    /// Caches the lane of a claimed task, so that the worker's calls under this lease need no read.
    fn remember_lease(&self, Task { claimed, .. }: &Task) {
        if self.caller.confinement().is_some() {
            self.access.0.leases.add(claimed.execution_id, claimed.lease_id, claimed.lane_id.clone());
        }
    }

    pub(super) async fn poll_tasks(&self, mut args: PollTasks) -> EngineResult<Vec<Task>> {
        args.request_id = self.namespaced_request_id(args.request_id);
        let tasks = self.watched(self.engine().poll_tasks(args)).await?;
        for task in &tasks {
            self.remember_lease(task);
        }
        Ok(tasks)
    }

    pub(super) async fn claim(
        &self,
        lane: &LaneId,
        capabilities: &CapabilitySet,
        policy: &ClaimPolicy,
    ) -> EngineResult<Option<Handle>> {
        let policy = ClaimPolicy { request_id: self.namespaced_request_id(policy.request_id), ..policy.clone() };
        self.watched(self.engine().claim(lane, capabilities, &policy)).await
    }

    /// Returns true if the caller is confined, and the instance is not registered in its namespace.
    ///
    /// It finds out by sending a heartbeat, because listing the workers would read all leases.
    async fn lacks_instance(&self, instance: &WorkerInstanceId) -> EngineResult<bool> {
        let Some(own) = self.caller.confinement() else { return Ok(false) };
        let beat = HeartbeatWorker { worker_instance_id: instance.clone(), namespace: Some(own.clone()) };
        Ok(self.engine().heartbeat_worker(beat).await? == HeartbeatOutcome::NotRegistered)
    }

    /// Rejects an instance id that is registered in another namespace. Only a new instance needs that search.
    pub(super) async fn register_worker(&self, args: RegisterWorker) -> EngineResult<RegisterOutcome> {
        let instance = &args.worker_instance_id;
        // `list` is the request for the next page of all workers, and `None` if nothing is left to search.
        let mut list = self.lacks_instance(instance).await?.then(ListWorkers::default);
        while let Some(next) = list {
            let page = self.engine().list_workers(next).await?;
            if page.items.iter().any(|one| one.worker_instance_id == *instance && !self.is_own(Some(&one.namespace))) {
                return Err(taken("worker_instance_id", instance));
            }
            list = page.next.map(|cursor| ListWorkers { cursor: Some(cursor), ..ListWorkers::default() });
        }
        self.engine().register_worker(args).await
    }

    /// Marks an instance as dead only if it is registered in a confined caller's namespace.
    ///
    /// Any other id must not reach the engine, which would still forget the polls of a foreign instance with that id.
    pub(super) async fn mark_worker_dead(&self, args: MarkWorkerDead) -> EngineResult<MarkDeadOutcome> {
        if self.lacks_instance(&args.worker_instance_id).await? {
            return Ok(MarkDeadOutcome::NotRegistered);
        }
        self.engine().mark_worker_dead(args).await
    }

    /// Hides the reason in the response if the task is foreign, because it would name the other namespace's lanes. Even
    /// the caller's own lanes can contain foreign tasks.
    pub(super) async fn decline_task(&self, args: DeclineTask) -> EngineResult<TaskDeclined> {
        let is_foreign = self.caller.confinement().is_some() && !self.ownership(args.execution_id).await?.is_own();
        let mut declined = self.engine().decline_task(args).await?;
        if is_foreign {
            "no handler for a task of another namespace".clone_into(&mut declined.reason);
        }
        Ok(declined)
    }

    /// Removes foreign executions from each worker's `running`. An unregistered foreign worker may hold leases under
    /// the same instance id.
    pub(super) async fn list_workers(&self, args: ListWorkers) -> EngineResult<WorkerPage> {
        let mut page = self.engine().list_workers(args).await?;
        if self.caller.confinement().is_none() {
            return Ok(page);
        }
        for worker in &mut page.items {
            let reads =
                stream::iter(std::mem::take(&mut worker.running)).map(|id| self.engine().read_execution_info(id));
            let found: Vec<_> = reads.buffered(READS_AT_ONCE).boxed().try_collect().await?;
            let own = found.iter().flatten().filter(|one| self.caller.sees(one) || self.caller.owns_lane(&one.lane_id));
            worker.running = own.map(|one| one.execution_id).collect();
            worker.busy = worker.busy.saturating_sub((found.len() - worker.running.len()) as u32);
        }
        Ok(page)
    }
}
