//! Lists the background loops of a node. The node supervises each as a linked child.
//!
//! A duty reads the store and sends commands like any caller. Only partition actors write.

use super::EngineHandle;
use crate::node::Duty;
use crate::supervision::{Job, Role};
use futures::FutureExt;
use std::time::Duration;

/// The pause between two requests to make room in the cache.
const RELIEF_PAUSE: Duration = Duration::from_millis(100);

/// Starts a duty. A duty that acts on timers returns immediately if the option `automatic` is off, as in some tests.
type Loop = fn(EngineHandle) -> Job;

/// Each duty, with its role in the supervision tree.
const DUTIES: &[(Role, Loop)] = &[
    (Role::Cluster, crate::cluster::duty),
    (Role::Census, crate::services::stats::census::duty),
    (Role::Findings, |engine| keep_findings(engine).boxed()),
    (Role::Cache, |engine| relieve_cache(engine).boxed()),
    (Role::Bulk, crate::services::bulk::duty),
    (Role::Ageing, |engine| crate::services::lanes::ageing::run(engine).boxed()),
    (Role::LaneOrders, |engine| crate::services::lanes::orders::complete(engine).boxed()),
    (Role::WorkerSweep, |engine| crate::services::workers::registry::sweep(engine).boxed()),
    (Role::TagIndex, |engine| crate::services::tag_index::build::run(engine).boxed()),
    (Role::Retention, crate::services::retention::run),
];

/// Counts the *findings*, which are problems that need an operator, for the metrics. Also searches for the stuck
/// workflows that they list.
async fn keep_findings(engine: EngineHandle) {
    let count = crate::services::stats::findings::duty(engine.clone());
    futures::future::join(count, crate::services::steps::stranded::watch(&engine)).await;
}

/// Makes all partitions evict records while the node's cache is over its limit. Without this, an idle partition would
/// evict only at the next heartbeat.
async fn relieve_cache(engine: EngineHandle) {
    loop {
        engine.env.cache.overflow.notified().await;
        while engine.env.cache.overflows() {
            // This message makes each partition do its housekeeping, which includes eviction.
            crate::node::advertise(engine.router.routes());
            engine.env.clock.sleep(RELIEF_PAUSE).await;
        }
    }
}

/// Returns the duties of an engine.
pub(super) fn of(engine: &EngineHandle) -> Vec<Duty> {
    let duty = |&(role, run): &(Role, Loop)| {
        let engine = engine.clone();
        Duty { role, start: Box::new(move || run(engine.clone())) }
    };
    DUTIES.iter().filter(|(role, _)| *role != Role::Cluster || engine.env.cluster.is_some()).map(duty).collect()
}
