//! Keeps a singleton, a live actor that must never stop, running on the node that owns its key.
//!
//! Every node tries to subscribe to the key locally, which only the owner can do. That subscription starts the actor,
//! prevents its idle stop, and ends with the instance.

use super::delivery::Upstream;
use super::kind::Kind;
use super::kinds::shared;
use super::restart_pause::RestartPause;
use super::target::Target;
use crate::apps::ownership_term::LOOK_EVERY;
use crate::engine::EngineHandle;
use futures::FutureExt;
use leasehold_contract::EngineError;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Spawns the task that keeps this key's actor running whenever this node owns the key.
pub(super) fn start(engine: &EngineHandle, kind: &Kind, key: &str) {
    let target = Target { kind: kind.name.clone(), key: key.into() };
    let counters = kind.counters.clone();
    // The test kit waits until each singleton has made its first try.
    counters.unstarted_singletons.fetch_add(1, Ordering::AcqRel);

    let owner = shared(engine);
    let run = async move {
        let first_try_ended = move || {
            counters.unstarted_singletons.fetch_sub(1, Ordering::AcqRel);
        };
        owner.env.terms.node_ended.unless(keep_running(&owner, &target, first_try_ended)).await;
    };
    engine.env.tasks.spawn_application(run.boxed());
}

/// Subscribes to the actor again whenever the subscription ends or fails. Never returns.
async fn keep_running(engine: &Arc<EngineHandle>, target: &Target, first_try_ended: impl FnOnce()) {
    let clock = &engine.env.clock;
    let mut first_try_ended = Some(first_try_ended);
    let mut restart_pause = RestartPause::new();
    loop {
        // The topic does not matter, because only the subscription's lifetime is used.
        let subscribed = Upstream::here(engine, target, "".into()).await;
        if let Some(notify) = first_try_ended.take() {
            notify();
        }

        let began = clock.monotonic();
        let pause = match subscribed {
            Ok(mut upstream) => {
                while upstream.next().await.is_some() {}
                restart_pause.after(clock.monotonic().saturating_sub(began))
            }
            // Another node has the key.
            Err(EngineError::PartitionUnavailable { .. }) => LOOK_EVERY,
            // The supervisor has logged a failed start already.
            Err(error) => {
                if matches!(error, EngineError::ResourceExhausted { .. }) {
                    let (kind, key) = (&*target.kind, &*target.key);
                    tracing::warn!(kind, key, %error, "an actor that must always run cannot start");
                }
                restart_pause.after(Duration::ZERO)
            }
        };
        clock.sleep(pause).await;
    }
}
