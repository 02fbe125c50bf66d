//! Sends the operations of `Maintenance` whose requests need hand-written code. `table.rs` generates the others.

use super::HttpEngine;
use leasehold_contract::{Capabilities, EngineResult};
use leasehold_wire::{PingAnswer, ShutdownPrepareAnswer, ShutdownPrepareRequest, intern, millis};
use std::time::Duration;

pub(super) async fn ping(engine: &HttpEngine) -> EngineResult<()> {
    let answer: PingAnswer = engine.call(call!(ping)).await?;
    engine.known.lock().identity.family = intern(&answer.backend);
    Ok(())
}

pub(super) async fn shutdown_prepare(engine: &HttpEngine, grace: Duration) -> EngineResult<()> {
    let call = call!(shutdown_prepare).json(&ShutdownPrepareRequest { grace_ms: Some(millis(grace)) });
    engine.call(call.waiting(grace).for_one_node()).await.map(|ShutdownPrepareAnswer::Ok| ())
}

pub(super) async fn store_id(engine: &HttpEngine) -> EngineResult<Option<String>> {
    // Do not cache the id, because the same address may later serve another store.
    Ok(engine.whoami().await?.store_id)
}

pub(super) fn capabilities(engine: &HttpEngine) -> Capabilities {
    engine.known.lock().clone()
}

pub(super) fn backend_label(engine: &HttpEngine) -> &'static str {
    engine.known.lock().identity.family
}
