//! Implements the operations of the worker registry, the stored list of workers that `leasehold workers` shows.
//!
//! A worker registers and then sends heartbeats. These writes are commands to the partition of global records.
//! `registry.rs` reads the list from the store, and `tasks.rs` has the catalogue of the kinds that workers can run.

mod by_lane;
pub(crate) mod registry;
pub(crate) mod tasks;

use crate::engine::EngineHandle;
use leasehold_contract::{
    EngineError, EngineResult, HeartbeatOutcome, HeartbeatWorker, ListWorkers, MarkDeadOutcome, MarkWorkerDead,
    RegisterOutcome, RegisterWorker, WorkerEntry, WorkerPage,
};
use leasehold_core::command::EnlistWorker;
use leasehold_core::ids::{Namespace, WorkerInstanceId};
use leasehold_core::record::{RecordKey, Registration};
use registry::PAGES_MAX;

const LIMIT_MAX: u32 = 1000;

pub(crate) async fn register_worker(engine: &EngineHandle, worker: RegisterWorker) -> EngineResult<RegisterOutcome> {
    engine.router.submit(EnlistWorker { worker, node: None }).await
}

pub(crate) async fn heartbeat_worker(engine: &EngineHandle, args: HeartbeatWorker) -> EngineResult<HeartbeatOutcome> {
    engine.router.submit(args).await
}

pub(crate) async fn mark_worker_dead(engine: &EngineHandle, args: MarkWorkerDead) -> EngineResult<MarkDeadOutcome> {
    let instance = args.worker_instance_id.clone();
    engine.router.submit(args).await.inspect(|_| engine.env.workers.forget(&instance))
}

pub(crate) async fn list_workers(engine: &EngineHandle, args: ListWorkers) -> EngineResult<WorkerPage> {
    let limit = args.limit.unwrap_or(LIMIT_MAX);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: must be from 1 to {LIMIT_MAX}, but is {limit}")));
    }

    // Start at the wanted namespace or at the cursor, whichever comes later.
    let mut after = args.namespace.as_ref().map(|namespace| Registration::key_of(namespace.as_str(), ""));
    if let Some(cursor) = args.cursor.as_deref().filter(|cursor| !cursor.is_empty()) {
        let key = parse(cursor).ok_or_else(|| {
            EngineError::invalid_input("cursor: must be a cursor that an earlier page of this list returned")
        })?;
        after = after.max(Some(key));
    }

    // `last` is the last worker examined, which becomes the cursor. It is `None` at the end of the list.
    let mut found = Vec::new();
    let mut last = None;
    'walk: for _ in 0..PAGES_MAX {
        let page = registry::page(engine, "list_workers", after.as_ref()).await?;
        let now = engine.env.time.now();
        for worker in page.workers {
            // The registry is sorted by namespace, so the first other namespace ends the list.
            if args.namespace.as_ref().is_some_and(|namespace| *namespace != worker.namespace) {
                last = None;
                break 'walk;
            }
            let serves = args.lane_id.as_ref().is_none_or(|lane| worker.lanes.contains(lane));
            if serves && worker.lives(now, &page.dead_nodes) {
                if found.len() == limit as usize {
                    break 'walk;
                }
                found.push(worker.clone());
            }
            last = Some(worker);
        }
        after = page.next;
        if after.is_none() {
            last = None;
            break;
        }
    }

    // Build the response, in which each worker has the executions that it holds a lease on.
    let mut page = WorkerPage::default();
    page.next = last.map(|last| format!("{}:{}:{}", last.namespace.as_str().len(), last.namespace, last.instance));
    if !found.is_empty() {
        let held = registry::holdings(engine, "list_workers").await?;
        page.is_partial = held.is_partial;
        for worker in found {
            page.items.push(WorkerEntry::new(&worker, held.of(&worker.instance).iter().map(|execution| execution.id)));
        }
    }
    Ok(page)
}

/// Reads a cursor: the length of the namespace, the namespace and the instance.
fn parse(cursor: &str) -> Option<RecordKey> {
    let (length, names) = cursor.split_once(':')?;
    let (namespace, rest) = names.split_at_checked(length.parse().ok()?)?;
    let instance = WorkerInstanceId::try_new(rest.strip_prefix(':')?).ok()?;
    Some(Registration::key_of(Namespace::try_new(namespace).ok()?.as_str(), instance.as_str()))
}
