//! Checks, for `leasehold doctor`, that the leases of workers are long enough to survive the failover of a node.
//!
//! After a node crashes, its partitions have no owner until its own lease, `node.lease_ms`, expires. Workers cannot
//! renew their leases during that time.

use super::{DoctorArgs, Finding};
use leasehold_contract::{ListWorkers, Reads, WorkerEntry, Workers};
use std::time::Duration;

const CHECK: &str = "worker leases";

/// The most workers whose lease is read.
const SAMPLE: usize = 32;

const DEADLINE: Duration = Duration::from_secs(3);

/// Warns of a worker whose lease may lapse while the partitions of a crashed node have no owner.
///
/// Only busy workers are checked, because the length of a lease is visible only on a running execution.
pub async fn worker_leases(args: &DoctorArgs, node_lease_ms: u64) -> Finding {
    let least_ms = node_lease_ms.saturating_mul(3);
    let rule = format!("at least {least_ms} ms, 3 times node.lease_ms");
    match tokio::time::timeout(DEADLINE, shortest(args)).await.ok().flatten() {
        Some((ms, worker)) if ms < least_ms => Finding::warning(
            CHECK,
            format!("worker {worker} has a lease of about {ms} ms, so its executions may run twice if a node crashes"),
            format!("give workers a lease of {rule}, or lower node.lease_ms"),
        ),
        Some((ms, _)) => {
            Finding::ok(CHECK, format!("the shortest seen is about {ms} ms; worker leases should be {rule}"))
        }
        None => Finding::ok(CHECK, format!("none seen; worker leases should be {rule}")),
    }
}

/// Returns the length in ms of the shortest lease among the sampled workers, and the id of that worker.
async fn shortest(args: &DoctorArgs) -> Option<(u64, String)> {
    let engine = &args.connection.engine().ok()?;
    let workers = engine.list_workers(ListWorkers { namespace: None, lane_id: None, cursor: None, limit: None });
    let lease_of = |worker: WorkerEntry| async move {
        let lease = engine.describe_execution(*worker.running.last()?).await.ok()??.current_lease?;
        Some((lease.expires_at.since(lease.last_heartbeat_at?), worker.worker_id.to_string()))
    };
    let busy = workers.await.ok()?.items.into_iter().filter(|worker| !worker.running.is_empty());
    futures::future::join_all(busy.take(SAMPLE).map(lease_of)).await.into_iter().flatten().min()
}
