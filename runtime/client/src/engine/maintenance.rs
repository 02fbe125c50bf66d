//! Implements [`Maintenance`] over HTTP.

use super::HttpEngine;
use leasehold_contract::{Capabilities, EngineResult, Maintenance, Prepared};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use leasehold_wire::{PingAnswer, ServerTimeMsAnswer, ShutdownPrepareAnswer, ShutdownPrepareRequest, intern, millis};
use std::time::Duration;

#[async_impl]
impl Maintenance for HttpEngine {
    async fn prepare(&self) -> EngineResult<Prepared> {
        self.call(call!(prepare)).await
    }

    async fn ping(&self) -> EngineResult<()> {
        let answer: PingAnswer = self.call(call!(ping)).await?;
        self.cached_capabilities().identity.family = intern(&answer.backend);
        Ok(())
    }

    async fn shutdown_prepare(&self, grace: Duration) -> EngineResult<()> {
        let call = call!(shutdown_prepare).json(&ShutdownPrepareRequest { grace_ms: Some(millis(grace)) });
        self.call(call.waiting(grace).for_one_node()).await.map(|ShutdownPrepareAnswer::Ok| ())
    }

    async fn server_time_ms(&self) -> EngineResult<TimestampMs> {
        Ok(self.call::<ServerTimeMsAnswer>(call!(server_time_ms)).await?.server_time_ms)
    }

    async fn store_id(&self) -> EngineResult<Option<String>> {
        // Another store may come to stand behind the same address, so the answer is not kept.
        Ok(self.whoami().await?.store_id)
    }

    fn capabilities(&self) -> Capabilities {
        self.cached_capabilities().clone()
    }

    fn backend_label(&self) -> &'static str {
        self.cached_capabilities().identity.family
    }
}
