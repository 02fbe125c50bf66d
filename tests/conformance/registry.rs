//! Shares the steps of the cases about workers and lanes.

use crate::case::Case;
use leasehold_contract::{EventFamily, ListWorkers, RegisterWorker, WorkerEntry};
use leasehold_core::ids::{LaneId, WorkerId};
use leasehold_core::partition::Partition;
use leasehold_tests::harness::{LANE, WORKER};

pub fn worker(instance: &str) -> RegisterWorker {
    RegisterWorker::new(WorkerId::new(WORKER), instance.parse().unwrap(), vec![LaneId::new(LANE)])
}

pub async fn listed(case: &Case) -> Vec<WorkerEntry> {
    case.engine.list_workers(ListWorkers::default()).await.unwrap().items
}

/// Returns the types of the notices in the system partition's log.
pub async fn notices(case: &Case) -> Vec<serde_json::Value> {
    let log = case.backend.read_events(Partition::SYSTEM, None, 100).await.unwrap();
    let notices = log.iter().flat_map(|logged| logged.event.all_notices());
    let notices = notices.filter(|notice| notice.family() != EventFamily::Audit);
    notices.map(|notice| serde_json::json!(notice)["type"].clone()).collect()
}
