//! Keeps a fleet listed in the registry of workers. No claim depends on it.
//!
//! The fleet repeats its whole registration, so it is listed again after an outage or an upgrade of its server.

use crate::Fault;
use crate::pool::Pool;
use leasehold_contract::{EngineError, MarkWorkerDead};
use leasehold_core::command::WORKER_TTL_MS;
use std::sync::Arc;
use std::time::Duration;

const EVERY_MS: u64 = WORKER_TTL_MS / 3;

/// The time that a fleet's end waits for the registry.
const LEAVE_WAIT: Duration = Duration::from_secs(1);

/// Runs until the fleet has left the registry or its host has stopped.
pub(crate) async fn run(pool: Arc<Pool>) {
    tokio::select! {
        biased;
        () = pool.host.stopped() => {}
        () = stay(&pool) => {}
    }
}

async fn stay(pool: &Pool) {
    let worker = &pool.options.worker_instance_id;
    let (mut is_listed, mut has_warned) = (false, false);
    while !pool.leaving.is_cancelled() {
        let next = pool.host.clock().monotonic() + Duration::from_millis(EVERY_MS);
        let answer = tokio::select! {
            biased;
            answer = pool.host.register(pool.registration()) => answer,
            () = pool.host.clock().sleep_until(next) => {
                Err(EngineError::Timeout { op: "register_worker", elapsed_ms: EVERY_MS })
            }
        };
        match answer {
            Ok(()) => is_listed = true,
            Err(error) if !has_warned && pool.host.fault(&error) == Fault::Content => {
                has_warned = true;
                tracing::warn!(%worker, %error, "the worker is not listed; it works all the same");
            }
            // An older server has no registry, and the polls report an outage.
            Err(error) => tracing::debug!(%worker, %error, "the worker was not registered"),
        }
        tokio::select! {
            biased;
            () = pool.leaving.cancelled() => {}
            () = pool.resized.notified() => {}
            () = pool.host.clock().sleep_until(next) => {}
        }
    }
    if !is_listed {
        pool.left.cancel();
    }
    loop {
        let answer = pool.host.engine().mark_worker_dead(MarkWorkerDead::new(worker.clone(), "stopped")).await;
        pool.left.cancel();
        let Err(error) = answer else { return };
        tracing::debug!(%worker, %error, "the worker has not left the registry");
        if pool.host.fault(&error) != Fault::Outage {
            return;
        }
        // The entry of a fleet in a node's process does not expire. A remote fleet's host stops with it.
        pool.sleep(Duration::from_millis(EVERY_MS)).await;
    }
}

/// Removes the fleet from the registry.
pub(crate) async fn leave(pool: &Pool) {
    pool.leaving.cancel();
    tokio::select! {
        biased;
        () = pool.left.cancelled() => {}
        () = pool.over.cancelled() => {}
        () = pool.sleep(LEAVE_WAIT) => {}
    }
}
