//! Shows, stops and calls live actors for callers outside the application. Any node serves these operations, even one
//! that has registered no actors.

use crate::apps::live::{self, METHOD_FAILED};
use crate::engine::{EngineHandle, remote_calls};
use crate::write::router::unserved;
use bytes::Bytes;
use leasehold_contract::{
    CallLiveActor, DescribeLiveActor, EngineError, EngineResult, JsonText, ListLiveActors, LiveActorCalled,
    LiveActorCount, LiveActorPage, LiveActorStopped, LiveActorView, LiveCallOutcome, LiveInstance, StopLiveActor,
};

pub(crate) const LIST: &str = "list_live_actors";
pub(crate) const DESCRIBE: &str = "describe_live_actor";

pub(crate) async fn list_live_actors(engine: &EngineHandle, args: ListLiveActors) -> EngineResult<LiveActorPage> {
    let (others, missing) = remote_calls::gather::<Vec<LiveActorCount>>(engine, LIST, &args).await;
    let mut page = LiveActorPage::default();
    page.items = list_here(engine, &args);
    page.items.extend(others.into_iter().flatten());
    page.items.sort();
    page.missing_nodes = missing;
    Ok(page)
}

pub(crate) fn list_here(engine: &EngineHandle, args: &ListLiveActors) -> Vec<LiveActorCount> {
    let mut items = Vec::new();
    for (name, instances) in live::instance_counts(engine) {
        if args.name.as_ref().is_none_or(|wanted| *wanted == name) {
            let mut item = LiveActorCount::default();
            item.name = name;
            item.node = own_label(engine);
            item.instances = instances;
            items.push(item);
        }
    }
    items
}

pub(crate) async fn describe_live_actor(engine: &EngineHandle, args: DescribeLiveActor) -> EngineResult<LiveActorView> {
    let args = &args;
    let partition = live::partition_of(engine, &args.name, &args.key);
    let view = engine.router.at_owner(partition, |peer| async move {
        match peer {
            Some(peer) => remote_calls::call(&peer, DESCRIBE, args).await,
            None => describe_here(engine, args),
        }
    });
    view.await
}

pub(crate) fn describe_here(engine: &EngineHandle, args: &DescribeLiveActor) -> EngineResult<LiveActorView> {
    let DescribeLiveActor { name, key, .. } = args;
    let found = live::inspect(engine, name, key);
    let partition = live::partition_of(engine, name, key);
    // The key has just moved, and may be running on its next owner.
    if found.is_none() && engine.router.routes().get(partition).is_none() {
        return Err(unserved(partition));
    }

    let mut view = LiveActorView::default();
    view.node = own_label(engine);
    view.is_registered = engine.node.kinds.names().contains(name);
    view.start_error = live::start_error(engine, name, key);
    view.instance = found.map(|found| {
        let mut instance = LiveInstance::default();
        instance.age_ms = found.age.as_millis() as u64;
        instance.queued = found.queued;
        instance.running = found.running;
        instance
    });
    Ok(view)
}

fn own_label(engine: &EngineHandle) -> Option<String> {
    engine.env.cluster.as_ref().map(|cluster| cluster.label().to_owned())
}

pub(crate) async fn stop_live_actor(engine: &EngineHandle, args: StopLiveActor) -> EngineResult<LiveActorStopped> {
    let was_running = live::hold(engine, &args.name, &args.key).await?.was_running();
    Ok(if was_running { LiveActorStopped::Stopped } else { LiveActorStopped::NotRunning })
}

/// Clients and proxies retry some errors. So once the method may have run, the only errors are `timeout` and
/// `outcome_unknown`, and a method's own failure is an outcome.
pub(crate) async fn call_live_actor(engine: &EngineHandle, args: CallLiveActor) -> EngineResult<LiveActorCalled> {
    const UNKNOWN: EngineError = EngineError::OutcomeUnknown { op: "call_live_actor" };
    let argument = args.argument.as_ref().map_or(Bytes::from_static(b"null"), |json| json.bytes().clone());
    let timeout = args.ask.then(|| args.timeout());

    let mut called = LiveActorCalled::default();
    match live::call_json(engine, &args.name, &args.key, &args.method, argument, timeout).await {
        Ok(None) => called.outcome = LiveCallOutcome::Accepted,
        Ok(Some(result)) => {
            called.outcome = LiveCallOutcome::Replied;
            called.result = Some(JsonText::new(result).ok_or(UNKNOWN)?);
        }
        Err(EngineError::Transport { backend: METHOD_FAILED, message, .. }) => {
            called.outcome = LiveCallOutcome::Failed;
            called.reason = Some(message);
        }
        Err(EngineError::Bug { detail, .. }) => {
            called.outcome = LiveCallOutcome::Panicked;
            called.reason = Some(detail);
        }
        Err(error) if live::has_not_run(&error) || matches!(error, EngineError::Timeout { .. }) => return Err(error),
        Err(error) => {
            tracing::debug!(kind = args.name, key = args.key, %error, "the outcome of a live actor's call is unknown");
            return Err(UNKNOWN);
        }
    }
    Ok(called)
}
