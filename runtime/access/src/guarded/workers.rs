//! Confines polls and the registry of workers.
//!
//! Callers choose the ids of polls and instances, and the engine compares them across namespaces.

use super::Checked;
use super::creates::taken;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_contract::{
    Assignment, ClaimPolicy, DeclineTask, EngineResult, Handle, HeartbeatOutcome, HeartbeatWorker, ListWorkers,
    MarkDeadOutcome, MarkWorkerDead, PollTasks, RegisterOutcome, RegisterWorker, Task, TaskDeclined, WorkerPage,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, PollId, RequestId, WorkerInstanceId};
use sha2::{Digest, Sha256};
use uuid::Uuid;

const READS_AT_ONCE: usize = 16;

impl Checked {
    /// Returns an id that no other namespace can send. A repeat gets the tasks of its id, whatever their lanes.
    fn namespaced_request_id(&self, given: Option<RequestId>) -> Option<RequestId> {
        let (Some(own), Some(given)) = (self.caller.confinement(), given) else { return given };
        let confined = |id: RequestId| {
            let digest = Sha256::new().chain_update(id.as_uuid()).chain_update(own.as_str()).finalize();
            Uuid::from_bytes(std::array::from_fn(|index| digest[index]))
        };
        let Some(poll) = PollId::of(given) else { return Some(confined(given).into()) };
        let poll = PollId(confined(poll.repeat()).as_u64_pair().0);
        Some(if given.may_be_repeat() { poll.repeat() } else { poll.first() })
    }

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

    pub(super) async fn poll_assignments(&self, args: PollTasks) -> EngineResult<Vec<Assignment>> {
        self.poll_with_prefetch(args, 0).await
    }

    pub(super) async fn poll_with_prefetch(&self, mut args: PollTasks, prefetch: u32) -> EngineResult<Vec<Assignment>> {
        args.request_id = self.namespaced_request_id(args.request_id);
        let tasks = self.watched(self.engine().poll_with_prefetch(args, prefetch)).await?;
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

    /// Returns true if the caller is confined, and its namespace does not list the instance.
    ///
    /// It asks by a heartbeat, because the list of workers reads all leases.
    async fn lacks_instance(&self, instance: &WorkerInstanceId) -> EngineResult<bool> {
        let Some(own) = self.caller.confinement() else { return Ok(false) };
        let beat = HeartbeatWorker { worker_instance_id: instance.clone(), namespace: Some(own.clone()) };
        Ok(self.engine().heartbeat_worker(beat).await? == HeartbeatOutcome::NotRegistered)
    }

    pub(super) async fn register_worker(&self, args: RegisterWorker) -> EngineResult<RegisterOutcome> {
        let instance = &args.worker_instance_id;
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

    /// The engine also forgets the polls of an instance with this id that is not listed here.
    pub(super) async fn mark_worker_dead(&self, args: MarkWorkerDead) -> EngineResult<MarkDeadOutcome> {
        if self.lacks_instance(&args.worker_instance_id).await? {
            return Ok(MarkDeadOutcome::NotRegistered);
        }
        self.engine().mark_worker_dead(args).await
    }

    /// A private lane may hold an execution of another namespace, whose lanes the reason would name.
    pub(super) async fn decline_task(&self, args: DeclineTask) -> EngineResult<TaskDeclined> {
        let is_foreign =
            self.caller.confinement().is_some() && self.sees(args.execution_id, false).await? != Some(true);
        let mut declined = self.engine().decline_task(args).await?;
        if is_foreign {
            "no handler for a task of another namespace".clone_into(&mut declined.reason);
        }
        Ok(declined)
    }

    /// A foreign worker that never registered may hold leases under the id of a listed one.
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
