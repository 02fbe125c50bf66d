//! Reads the registered workers and their leases from the store, and removes the registrations of dead workers.
//!
//! The registry is the `Registration` records in the system partition. An embedded worker's registration names its
//! node, and is dead once that node is.

use crate::engine::EngineHandle;
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_backend::{Backend, PAGE_MAX, StoreResult};
use leasehold_contract::EngineResult;
use leasehold_core::command::SweepWorkers;
use leasehold_core::ids::{NodeId, WorkerInstanceId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Named, RecordKey, RecordKind, Registration};
use leasehold_core::state::OwnershipState;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The most pages of the registry that one call reads.
pub(super) const PAGES_MAX: usize = 10;

/// A call stops counting leases after this many.
const LEASES_MAX: usize = 50_000;

const SWEEP_EVERY: Duration = Duration::from_secs(30);

/// A page of the registry.
pub(crate) struct Page {
    pub(crate) workers: Vec<Arc<Registration>>,
    /// The ended nodes among those that the workers name.
    pub(crate) dead_nodes: Vec<NodeId>,
    /// The last key of a full page.
    pub(crate) next: Option<RecordKey>,
}

/// The leased executions of each instance, oldest lease first.
#[derive(Default)]
pub(crate) struct Holdings {
    pub(crate) by_instance: BTreeMap<WorkerInstanceId, Vec<Arc<Execution>>>,
    pub(crate) is_partial: bool,
}

impl Holdings {
    pub(crate) fn of(&self, instance: &WorkerInstanceId) -> &[Arc<Execution>] {
        self.by_instance.get(instance).map_or(&[], Vec::as_slice)
    }
}

pub(crate) async fn page(engine: &EngineHandle, op: &'static str, after: Option<&RecordKey>) -> EngineResult<Page> {
    let workers: Vec<Arc<Registration>> =
        engine.scan_named(op, Partition::SYSTEM, RecordKind::Registration.into(), after, PAGE_MAX).await?;
    let own = engine.identity();
    let mut dead_nodes: Vec<_> =
        workers.iter().filter_map(|worker| worker.node).filter(|id| Some(*id) != own).collect();
    if !dead_nodes.is_empty() {
        // The nodes are read second, so each one that a worker names has registered before.
        let nodes = engine.env.backend.nodes().await.map_err(engine.store_failed(op))?;
        let now = engine.env.time.now();
        dead_nodes.retain(|id| !nodes.iter().any(|row| row.node == *id && !row.dead && now < row.expires_at));
    }
    Ok(Page { next: workers.get(PAGE_MAX - 1).map(|last| last.key()), workers, dead_nodes })
}

/// Returns the live workers of all namespaces.
pub(super) async fn living(engine: &EngineHandle, op: &'static str) -> EngineResult<Vec<Arc<Registration>>> {
    let mut found = Vec::new();
    let mut after = None;
    for _ in 0..PAGES_MAX {
        let Page { workers, dead_nodes, next } = page(engine, op, after.as_ref()).await?;
        let now = engine.env.time.now();
        found.extend(workers.into_iter().filter(|worker| worker.lives(now, &dead_nodes)));
        after = next;
        if after.is_none() {
            break;
        }
    }
    Ok(found)
}

/// Reads the leases of all partitions.
pub(super) async fn holdings(engine: &EngineHandle, op: &'static str) -> EngineResult<Holdings> {
    let partitions = stream::iter(0..engine.partition_count());
    let mut parts = partitions.map(|index| active_in(&*engine.env.backend, Partition::flow(index))).buffered(4);
    let mut active = Vec::new();
    while active.len() < LEASES_MAX
        && let Some(part) = parts.try_next().await.map_err(engine.store_failed(op))?
    {
        active.extend(part);
    }
    let mut holdings = Holdings { is_partial: active.len() >= LEASES_MAX, ..Holdings::default() };
    active.retain(|execution| execution.vector().ownership_state() == OwnershipState::Leased);
    active.sort_by_key(|execution| execution.last_transition_at);
    for execution in active {
        if let Some(lease) = &execution.lease {
            holdings.by_instance.entry(lease.worker_instance_id.clone()).or_default().push(execution);
        }
    }
    Ok(holdings)
}

async fn active_in(store: &dyn Backend, partition: Partition) -> StoreResult<Vec<Arc<Execution>>> {
    let mut found = Vec::new();
    let mut after = None;
    loop {
        let page = store.scan_active(partition, after, PAGE_MAX).await?;
        after = page.get(PAGE_MAX - 1).map(|last| last.id.uuid());
        found.extend(page);
        if after.is_none() || found.len() >= LEASES_MAX {
            return Ok(found);
        }
    }
}

/// Sweeps the registry for as long as it holds a worker outside this process.
pub(crate) async fn sweep(engine: EngineHandle) {
    if !engine.env.options.automatic {
        return;
    }
    loop {
        engine.env.workers.registry.notified().await;
        engine.env.clock.sleep(SWEEP_EVERY).await;
        if !engine.owns_system_partition() {
            continue;
        }
        match sweep_all(&engine).await {
            Ok(false) => continue,
            Ok(true) => {}
            Err(error) => tracing::debug!(%error, "postponed the cleanup of the worker list"),
        }
        // A registered worker may still expire, or the sweep has failed, so request another one.
        engine.env.workers.registry.notify_one();
    }
}

/// Returns true if the registry held a worker outside this process.
async fn sweep_all(engine: &EngineHandle) -> EngineResult<bool> {
    let mut after = None;
    let mut has_others = false;
    loop {
        let Page { mut workers, dead_nodes, next } = page(engine, "sweep_workers", after.as_ref()).await?;
        has_others |= workers.iter().any(|worker| worker.node != engine.identity());
        let now = engine.env.time.now();
        workers.retain(|worker| !worker.lives(now, &dead_nodes));
        if !workers.is_empty() {
            let keys = workers.iter().map(|worker| worker.key()).collect();
            engine.router.submit(SweepWorkers { keys, dead_nodes }).await?;
            for worker in &workers {
                engine.env.workers.forget(&worker.instance);
            }
        }
        after = next;
        if after.is_none() {
            return Ok(has_others);
        }
    }
}
