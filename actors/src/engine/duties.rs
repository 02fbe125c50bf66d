//! Runs the background loops of a node. A loop that panics starts again, and all end with the node.
//!
//! A duty reads the store and sends commands like any caller. Only partition actors write.

use super::EngineHandle;
use futures::FutureExt;
use futures::future::BoxFuture;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

/// The pause after a panic.
const RESTART_PAUSE: Duration = Duration::from_secs(5);

/// The pause between two requests to make room in the cache.
const RELIEF_PAUSE: Duration = Duration::from_millis(100);

/// A loop. One that acts on timers returns at once unless the engine is `automatic`.
type Duty = fn(EngineHandle) -> BoxFuture<'static, ()>;

const DUTIES: &[(&str, Duty)] = &[
    ("cluster", crate::cluster::duty),
    ("census", crate::services::stats::census::duty),
    ("findings", crate::services::stats::findings::duty),
    ("cache", |engine| relieve_cache(engine).boxed()),
    ("bulk", crate::services::bulk::duty),
    ("ageing", |engine| crate::services::lanes::ageing::run(engine).boxed()),
    ("lane_orders", |engine| crate::services::lanes::orders::complete(engine).boxed()),
    ("worker_sweep", |engine| crate::services::workers::registry::sweep(engine).boxed()),
    ("retention", crate::services::retention::run),
];

/// Makes all partitions evict while the cache is over its limit. An idle one would wait for the next heartbeat.
async fn relieve_cache(engine: EngineHandle) {
    loop {
        engine.env.cache.overflow.notified().await;
        while engine.env.cache.overflows() {
            crate::node::advertise(engine.router.routes());
            engine.env.clock.sleep(RELIEF_PAUSE).await;
        }
    }
}

/// Starts every duty.
pub(crate) fn start(engine: &EngineHandle) {
    for &(name, duty) in DUTIES {
        let engine = engine.clone();
        tokio::spawn(async move {
            let supervised = async {
                while AssertUnwindSafe(duty(engine.clone())).catch_unwind().await.is_err() {
                    tracing::error!(duty = name, "a duty panicked; it starts again");
                    engine.env.clock.sleep(RESTART_PAUSE).await;
                }
            };
            tokio::select! {
                biased;
                () = engine.node.stopped.cancelled() => {}
                () = supervised => {}
            }
        });
    }
}
