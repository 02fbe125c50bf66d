//! An engine in the test's process, with a clock that the test moves. The runtime's time must be paused.

use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Clock, ManualClock, SeededEntropy};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_memory::{MemoryBackend, MemoryStore};
use leasehold_sdk::Client;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The longest wait, on the engine's clock.
const PATIENCE: Duration = Duration::from_mins(2);

pub struct Stage {
    pub engine: EngineHandle,
    pub client: Client,
    clock: Arc<ManualClock>,
}

impl Stage {
    pub async fn at(now: TimestampMs) -> Self {
        let clock = Arc::new(ManualClock::new(now));
        let backend = MemoryBackend::new(MemoryStore::new(), clock.clone()).exclusively();
        let partitions = PartitionConfig { num_flow_partitions: 4, ..PartitionConfig::default() };
        let options = EngineOptions { partitions, ..EngineOptions::default() };
        let env = Env::new(Arc::new(backend), clock.clone(), Arc::new(SeededEntropy::new(7)), options);
        let engine = EngineHandle::start(env).await.unwrap();
        Self { client: Client::embedded(engine.clone()), engine, clock }
    }

    /// Lets everything happen that needs no time. Paused time moves only when the runtime is idle.
    pub async fn settle(&self) {
        timeout(Duration::from_millis(1), pending()).await.unwrap_or(());
    }

    /// Moves the clock from timer to timer until a condition holds.
    pub async fn until(&self, holds: impl Fn() -> bool) {
        let end = self.clock.monotonic() + PATIENCE;
        self.settle().await;
        while !holds() {
            assert!(self.clock.monotonic() < end, "the condition never holds");
            let idle = self.clock.next_wake().unwrap_or(end).saturating_sub(self.clock.monotonic());
            self.clock.advance((idle.as_millis() as u64).next_multiple_of(50).clamp(50, 1_000));
            self.settle().await;
        }
    }
}
