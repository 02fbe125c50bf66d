//! Gives the HTTP router what it needs from a node: health checks, metrics, API keys and backups.
//!
//! - After a problem with the store is fixed, `/healthz` returns 200 at the node's next successful write. That can take
//!   20 s on an idle node, or 35 s if the store was full.
//! - On a standby, `/healthz` fails, and gives as the cause that 0 of its partitions are served.
//! - If Valkey or Redis has lost all its data, `/healthz` fails, but `/readyz` may not.

use crate::Node;
use crate::metrics::http_metrics;
use leasehold_access::AccessOptions;
use leasehold_actors::EngineHandle;
use leasehold_actors::apps::fleet::FleetHealth;
use leasehold_backend::SystemEntropy;
use leasehold_http::{HealthCheck, HttpOptions};
use std::sync::Arc;

/// Returns a check that a node serves all partitions under a valid lease, and that none of its fleets has stopped
/// claiming after too many failures.
///
/// In a cluster every partition must have a live owner, which may be another node, and the node must reach one.
fn health_check(engine: EngineHandle) -> HealthCheck {
    Arc::new(move || {
        let engine = engine.clone();
        Box::pin(async move { check(&engine).await })
    })
}

/// Returns the value for [`HttpOptions::readiness`], which adds `/livez` and `/readyz` to the router.
///
/// A node of a cluster follows [`EngineHandle::cluster_readiness`]. Any other node is ready while [`health_check`]
/// passes.
fn readiness_check(engine: EngineHandle) -> HealthCheck {
    let alone = health_check(engine.clone());
    Arc::new(move || {
        let Some(verdict) = engine.cluster_readiness() else { return alone() };
        Box::pin(std::future::ready(verdict.map_err(str::to_owned)))
    })
}

/// Returns the router settings that [`HttpApi`](crate::HttpApi), `leasehold serve` and `leasehold dev` start from.
#[doc(hidden)]
pub fn http_defaults(node: &Node) -> HttpOptions {
    let mut options = HttpOptions::new(node.engine().env().options.partitions, Arc::new(SystemEntropy::default()));
    options.health = health_check(node.engine().clone());
    options.readiness = Some(readiness_check(node.engine().clone()));
    options.metrics = Some(http_metrics(node.engine().clone()));
    options.access = with_keys(node.engine(), options.access);
    options.homes = node.engine().homes();
    let engine = node.engine().clone();
    options.store_trouble = Some(Arc::new(move || engine.store_trouble()));
    let engine = node.engine().clone();
    options.health_details = Some(Arc::new(move || {
        let unreachable = engine.cluster_report().map_or(0, |report| report.unreachable);
        let counts = [("loading_partitions", engine.loading_partitions()), ("unreachable_partitions", unreachable)];
        let details = counts.into_iter().filter(|(_, count)| *count > 0);
        Box::pin(std::future::ready(details.map(|(name, count)| (name.to_owned(), count.into())).collect()))
    }));
    #[cfg(feature = "sqlite")]
    {
        let node = node.clone();
        options.backup = Some(Arc::new(move || {
            let node = node.clone();
            Box::pin(async move { node.snapshot().await })
        }));
    }
    options
}

/// Makes the access checks use the node's API keys and its clock, unless the options have their own.
pub(crate) fn with_keys(engine: &EngineHandle, mut access: AccessOptions) -> AccessOptions {
    access.keystore.get_or_insert_with(|| Arc::new(engine.clone()));
    access.clock.get_or_insert_with(|| engine.env().clock.clone());
    access
}

/// Runs the health check. The error is the first problem that it finds.
async fn check(engine: &EngineHandle) -> Result<(), String> {
    if let Some(cause) = engine.store_trouble() {
        return Err(cause);
    }
    let Some(status) = engine.status().await else { return Err("the node has stopped".to_owned()) };
    if !status.lease_holds {
        return Err("the node does not hold a valid lease".to_owned());
    }

    if let Some(report) = engine.cluster_report() {
        if report.free > 0 {
            return Err(format!("{} partitions have no live owner", report.free));
        }
        if let Some(cause) = engine.cluster_isolation() {
            return Err(cause.to_owned());
        }
    } else if status.served != status.partitions {
        return Err(format!("{} of {} partitions are served", status.served, status.partitions));
    }

    let unwell = |fleet: &leasehold_actors::apps::fleet::FleetHandle| fleet.status().health == FleetHealth::Unhealthy;
    match engine.fleets().iter().find(|fleet| unwell(fleet)) {
        Some(fleet) => {
            Err(format!("fleet {} has failed too often and has stopped claiming tasks", fleet.options().worker_id))
        }
        None => Ok(()),
    }
}
