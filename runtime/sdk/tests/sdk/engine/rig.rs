//! An engine over the memory store whose time the test moves.

use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Clock, ManualClock, SeededEntropy};
use leasehold_contract::{AttemptView, CreateExecution, Reads};
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::policy::{Backoff, ExecutionPolicy, RetryPolicy, TimeoutPolicy};
use leasehold_core::time::TimestampMs;
use leasehold_memory::{FaultPlan, MemoryBackend, MemoryStore};
use leasehold_sdk::{Client, Outcome, Quota, Submission, WorkerBuilder};
use std::sync::Arc;
use std::time::Duration;

/// Turns everybody else gets before the test looks again.
const TURNS: usize = 300;

/// The longest a test lets pass while it waits for a signal.
const PATIENCE: Duration = Duration::from_mins(10);

/// The size of one clock step; much shorter than any lease in these tests.
const STEP_MS: u64 = 50;

pub struct Rig {
    pub engine: EngineHandle,
    pub client: Client,
    pub clock: Arc<ManualClock>,
    pub faults: FaultPlan,
    pub backend: Arc<MemoryBackend>,
}

impl Rig {
    pub async fn start() -> Self {
        Self::with(EngineOptions::default()).await
    }

    pub async fn with(options: EngineOptions) -> Self {
        Self::on(MemoryStore::new(), 7, Duration::ZERO, options).await
    }

    /// Returns a node on this store.
    pub async fn of(store: MemoryStore) -> Self {
        Self::on(store, 7, Duration::ZERO, EngineOptions::default()).await
    }

    /// Returns a new node on the same store, with nothing in memory.
    pub async fn restarted(self) -> Self {
        self.restarted_after(Duration::ZERO).await
    }

    /// As [`Self::restarted`], so long after the start of the first node.
    pub async fn restarted_after(self, time: Duration) -> Self {
        self.engine.shutdown().await;
        let env = self.engine.env();
        Self::on(self.backend.store().clone(), env.entropy.next_u64(), time, env.options.clone()).await
    }

    async fn on(store: MemoryStore, seed: u64, time: Duration, options: EngineOptions) -> Self {
        let clock = Arc::new(ManualClock::new(TimestampMs(1_700_000_000_000).plus(time.as_millis() as u64)));
        let faults = FaultPlan::new();
        let backend = Arc::new(MemoryBackend::with_faults(store, clock.clone(), faults.clone()).exclusively());
        let options = EngineOptions {
            partitions: PartitionConfig { num_flow_partitions: 4, ..PartitionConfig::default() },
            ..options
        };
        let env = Env::new(backend.clone(), clock.clone(), Arc::new(SeededEntropy::new(seed)), options);
        let engine = EngineHandle::start(env).await.unwrap();
        Self { client: Client::embedded(engine.clone()), engine, clock, faults, backend }
    }

    pub fn worker(&self) -> WorkerBuilder {
        WorkerBuilder::embedded(self.engine.clone())
    }

    /// Creates a quota with room for every test.
    pub async fn quota(&self, id: QuotaPolicyId) -> QuotaPolicyId {
        self.client.put_quota(Quota::new(id).max_concurrent(100)).await.unwrap().quota_policy_id
    }

    /// Lets everything happen that needs no time.
    pub async fn settle(&self) {
        for _ in 0..TURNS {
            tokio::task::yield_now().await;
        }
    }

    /// Waits for a signal, moving time on whenever nothing happens without.
    pub async fn until<T>(&self, signal: impl Future<Output = T>) -> T {
        let mut signal = std::pin::pin!(signal);
        let end = self.clock.monotonic() + PATIENCE;
        loop {
            tokio::select! {
                biased;
                value = &mut signal => return value,
                () = self.settle() => {
                    assert!(self.clock.monotonic() < end, "the signal did not come");
                    // Steps in which no timer ends are taken together.
                    let idle = self.clock.next_wake().unwrap_or_default().saturating_sub(self.clock.monotonic());
                    self.clock.advance((idle.as_millis() as u64).max(1).next_multiple_of(STEP_MS));
                }
            }
        }
    }

    /// Waits for a signal that needs no time.
    pub async fn at_once<T>(&self, signal: impl Future<Output = T>) -> T {
        let before = self.clock.monotonic();
        let value = self.until(signal).await;
        assert_eq!(self.clock.monotonic(), before, "time had to pass");
        value
    }

    /// Lets time pass.
    pub async fn pass(&self, time: Duration) {
        // tidy: sleep because the clock is the test's own
        self.until(self.clock.sleep(time)).await;
        self.settle().await;
    }

    /// Waits for an execution to end and returns its outcome.
    pub async fn outcome(&self, id: ExecutionId) -> Outcome {
        self.until(self.client.wait(id, PATIENCE)).await.unwrap()
    }

    pub async fn submit(&self, kind: &str, policy: &ExecutionPolicy) -> ExecutionId {
        self.client.submit(kind, "").policy(policy).await.unwrap().execution_id
    }

    pub async fn attempts(&self, id: ExecutionId) -> Vec<AttemptView> {
        self.engine.list_attempts(id, None, 100).await.unwrap().attempts
    }

    /// The categories under which attempts have failed, in order.
    pub async fn failures(&self, id: ExecutionId) -> Vec<Option<String>> {
        self.attempts(id).await.into_iter().map(|attempt| attempt.failure_category).collect()
    }
}

/// Returns what the engine would receive for a submission, without sending it.
pub async fn request<T>(submission: Submission<T>) -> CreateExecution {
    // The entry follows two numbers of five digits and a UUID.
    leasehold_core::inbox::decode(&submission.into_insert().await.unwrap().parameter()[26..]).unwrap()
}

/// No retries, no time limit of its own.
pub fn plain() -> ExecutionPolicy {
    ExecutionPolicy::default()
}

/// So many retries, at once.
pub fn retries(max_retries: u32) -> ExecutionPolicy {
    let retry = RetryPolicy { max_retries, backoff: Backoff::Fixed { delay_ms: 0 }, retryable_categories: Vec::new() };
    ExecutionPolicy { retry_policy: Some(retry), ..plain() }
}

/// So long for an attempt.
pub fn limited(attempt_timeout_ms: u64) -> ExecutionPolicy {
    let timeout = TimeoutPolicy { attempt_timeout_ms: Some(attempt_timeout_ms), ..TimeoutPolicy::default() };
    ExecutionPolicy { timeout_policy: Some(timeout), ..plain() }
}

impl Rig {
    /// The time since the start, in ms.
    pub fn clock_ms(&self) -> u64 {
        u64::try_from(self.clock.monotonic().as_millis()).unwrap()
    }
}
