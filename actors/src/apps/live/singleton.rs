//! Keeps a singleton, a live actor that must never stop, running on the node that owns its key.
//!
//! That node subscribes to the actor. Like any subscriber, it thereby starts the actor, prevents its idle stop, and
//! starts it again after it has ended.

use super::delivery::Upstream;
use super::kind::Kind;
use super::restart_pause::RestartPause;
use super::target::Target;
use crate::apps::ownership_term::LOOK_EVERY;
use crate::engine::EngineHandle;
use futures::FutureExt;
use leasehold_contract::EngineError;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Spawns the task that keeps this key's actor running whenever this node owns the key.
pub(super) fn start(engine: &EngineHandle, kind: &Kind, key: &str) {
    let target = Target { kind: kind.name.clone(), key: key.into() };
    let counters = kind.counters.clone();
    // The test kit waits until each singleton has made its first try.
    counters.unstarted_singletons.fetch_add(1, Ordering::AcqRel);

    let owner = engine.node.kinds.shared(engine);
    let run = async move {
        let first_try_ended = move || {
            counters.unstarted_singletons.fetch_sub(1, Ordering::AcqRel);
        };
        owner.env.terms.node_ended.unless(keep_running(&owner, &target, first_try_ended)).await;
    };
    engine.env.tasks.spawn_application(run.boxed());
}

/// Subscribes to the actor whenever its partition is on this node. Never returns.
async fn keep_running(engine: &EngineHandle, target: &Target, first_try_ended: impl FnOnce()) {
    let partition = target.partition(engine);
    let mut first_try_ended = Some(first_try_ended);
    let mut restart_pause = RestartPause::new();
    loop {
        // The topic does not matter, because only the subscription's lifetime is used.
        let subscribed = Upstream::here(engine, target, "").await;
        if let Some(notify) = first_try_ended.take() {
            notify();
        }

        match subscribed {
            Ok(mut upstream) => {
                restart_pause = RestartPause::new();
                while upstream.next().await.is_some() {}
            }
            Err(error @ EngineError::ResourceExhausted { .. }) => {
                let (kind, key) = (&*target.kind, &*target.key);
                tracing::warn!(kind, key, %error, "an actor that must always run cannot start");
                engine.env.clock.sleep(restart_pause.after(Duration::ZERO)).await;
            }
            Err(_) => {}
        }

        // A partition that is still here is being handed over or reloaded, which ends soon.
        if engine.router.routes().get(partition).is_some() {
            engine.env.clock.sleep(LOOK_EVERY).await;
        }
        engine.router.routes().until_served(partition).await;
    }
}
