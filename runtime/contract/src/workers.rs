//! The types of the worker registry.

pub use leasehold_core::command::{
    HeartbeatOutcome, HeartbeatWorker, MarkDeadOutcome, MarkWorkerDead, RegisterOutcome, RegisterWorker,
};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace, WorkerId, WorkerInstanceId};
use leasehold_core::record::Registration;
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `list_workers`. Refused with `invalid_input` for a malformed cursor or a limit out of range.
///
/// The call reads the leases of every partition, so do not repeat it in a tight loop.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ListWorkers {
    /// Lists only this namespace.
    pub namespace: Option<Namespace>,
    /// Lists only workers that serve this lane.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// The `next` of the previous page.
    pub cursor: Option<String>,
    /// The most workers in the page, from 1 to the default of 1,000.
    pub limit: Option<u32>,
}

/// Live workers by namespace, then instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct WorkerPage {
    /// The workers.
    pub items: Vec<WorkerEntry>,
    /// The cursor of the next page. A short page may have one too.
    pub next: Option<String>,
    /// True if not every lease was counted, so that `busy` may be too low.
    pub is_partial: bool,
}

/// A live instance of a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct WorkerEntry {
    /// The process.
    pub worker_instance_id: WorkerInstanceId,
    /// The logical worker.
    pub worker_id: WorkerId,
    /// The namespace in which it is listed.
    pub namespace: Namespace,
    /// The version of its program.
    pub version: Option<String>,
    /// The lanes that it serves.
    pub lanes: Vec<LaneId>,
    /// The capabilities that it offers.
    pub capabilities: Vec<String>,
    /// The kinds that it has handlers for; empty if unknown.
    pub kinds: Vec<String>,
    /// The number of executions that it runs at most.
    pub slots: Option<u32>,
    /// The number of leases that it holds.
    pub busy: u32,
    /// The executions of its 100 oldest leases.
    pub running: Vec<ExecutionId>,
    /// True while it takes no new work.
    pub resting: bool,
    /// The time of its first registration.
    pub registered_at: Rfc3339,
    /// The time of its last heartbeat. A worker in a node's process sends none.
    pub last_heartbeat_at: Option<Rfc3339>,
    /// The time that it stays listed after a heartbeat.
    pub liveness_ttl_ms: u64,
}

impl WorkerEntry {
    /// Describes a registration whose instance holds these executions, oldest lease first.
    pub fn new(worker: &Registration, held: impl ExactSizeIterator<Item = ExecutionId>) -> Self {
        Self {
            worker_instance_id: worker.instance.clone(),
            worker_id: worker.worker_id.clone(),
            namespace: worker.namespace.clone(),
            version: worker.version.clone(),
            lanes: worker.lanes.iter().cloned().collect(),
            capabilities: worker.capabilities.iter().map(str::to_owned).collect(),
            kinds: worker.kinds.iter().cloned().collect(),
            slots: worker.slots,
            busy: held.len() as u32,
            running: held.take(100).collect(),
            resting: worker.resting,
            registered_at: Rfc3339(worker.registered_at),
            last_heartbeat_at: worker.node.is_none().then_some(Rfc3339(worker.heard_at)),
            liveness_ttl_ms: worker.ttl_ms,
        }
    }
}
