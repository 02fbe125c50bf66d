//! Keeps a fleet listed in the engine's registry of workers. Claims work even if this fails.
//!
//! Each heartbeat sends the whole registration, so the fleet is listed again after an outage or a server upgrade.

use crate::Fault;
use crate::pool::Pool;
use leasehold_contract::{EngineError, MarkWorkerDead};
use leasehold_core::command::WORKER_TTL_MS;
use std::sync::Arc;
use std::time::Duration;

/// The interval between heartbeats. It is a third of a registration's lifetime, so one lost heartbeat does no harm.
const EVERY_MS: u64 = WORKER_TTL_MS / 3;

/// The time that a shutdown waits for the fleet to be deregistered.
const LEAVE_WAIT: Duration = Duration::from_secs(1);

/// Runs until the fleet has left the registry or its host has stopped.
pub(crate) async fn run(pool: Arc<Pool>) {
    tokio::select! {
        biased;
        () = pool.host.stopped() => {}
        () = keep_registered(&pool) => {}
    }
}

/// Registers the fleet periodically and after each change. Deregisters it when it shuts down.
async fn keep_registered(pool: &Pool) {
    let worker = &pool.options.worker_instance_id;
    let mut is_listed = false;
    let mut has_warned = false;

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
                tracing::warn!(
                    %worker,
                    %error,
                    "could not register the worker; it still runs tasks, but is not listed"
                );
            }
            // No warning is needed, because the polls already log an outage.
            Err(error) => tracing::debug!(%worker, %error, "could not register the worker"),
        }

        tokio::select! {
            biased;
            () = pool.leaving.cancelled() => {}
            () = pool.resized.notified() => {}
            () = pool.host.clock().sleep_until(next) => {}
        }
    }

    // `left` lets the shutdown continue. It waits for one try at most, and for none if the fleet was never listed.
    if !is_listed {
        pool.left.cancel();
    }
    loop {
        let answer = pool.host.engine().mark_worker_dead(MarkWorkerDead::new(worker.clone(), "stopped")).await;
        pool.left.cancel();
        let Err(error) = answer else { return };
        tracing::debug!(%worker, %error, "could not unregister the worker");
        if pool.host.fault(&error) != Fault::Outage {
            return;
        }
        // Retry, because an embedded fleet's entry never expires. For a remote fleet, stopping its host ends this loop.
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
