//! Implements the maintenance operations, which concern the whole engine.

use crate::engine::EngineHandle;
use leasehold_backend::urgency;
use leasehold_contract::{Capabilities, EngineResult, Identity, Maintenance, Prepared, Version};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::time::Duration;
use tracing::instrument;

#[async_impl]
impl Maintenance for EngineHandle {
    /// The node prepared the store when it started, so this only checks that the store still matches.
    #[instrument(level = "debug", skip_all)]
    async fn prepare(&self) -> EngineResult<Prepared> {
        let prepared = self.env.backend.prepare(&self.env.options.partitions).await;
        prepared.map_err(self.store_failed("prepare"))?;
        Ok(Prepared::NoOp)
    }

    #[instrument(level = "debug", skip_all)]
    async fn ping(&self) -> EngineResult<()> {
        urgency::needed(self.env.backend.ping()).await.map_err(self.store_failed("ping"))
    }

    #[instrument(level = "debug", skip_all)]
    async fn shutdown_prepare(&self, grace: Duration) -> EngineResult<()> {
        self.router.drain(grace).await
    }

    async fn server_time_ms(&self) -> EngineResult<TimestampMs> {
        Ok(self.router.partition_time())
    }

    async fn store_id(&self) -> EngineResult<Option<String>> {
        Ok(self.env.retention.object_owner.get().map(ToString::to_string))
    }

    fn capabilities(&self) -> Capabilities {
        Capabilities {
            identity: Identity { family: self.backend_label(), version: Version::CURRENT },
            supports: leasehold_operations::all().map(|operation| (operation.name, true)).collect(),
        }
    }

    fn backend_label(&self) -> &'static str {
        self.tag().as_str()
    }
}
