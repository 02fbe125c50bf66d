//! Sends a node's heartbeat to a remote store as a hedged request.
//!
//! A slow store and a dead connection look the same to the node. So the first request keeps running while up to two
//! more start on new connections, and the first response wins. A late response is safe, because the node counts its
//! lease from before the first request. The second request starts after a third of the lease, or up to half of it on a
//! slow store.
//!
//! A node that misses its lease loses all its partitions, so it cannot afford to wait for one dead connection.

use crate::{Clock, StoreResult, SystemClock};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The round trips that a login may take, with TLS and a password.
const LOGIN_TRIPS: u32 = 8;

/// Sends the heartbeats to one store, and remembers their latency.
pub struct Heartbeats {
    clock: Arc<dyn Clock>,
    /// The latency of the last successful request.
    last_ms: AtomicU64,
}

impl Default for Heartbeats {
    fn default() -> Self {
        Self::new(Arc::new(SystemClock::default()))
    }
}

impl Heartbeats {
    /// Returns heartbeats that wait by this clock.
    pub const fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, last_ms: AtomicU64::new(0) }
    }

    fn last(&self) -> Duration {
        Duration::from_millis(self.last_ms.load(Relaxed))
    }

    /// Returns the login timeout: the configured one, or longer if the store's latency is high.
    pub fn login_time(&self, configured: Duration) -> Duration {
        configured.max(self.last() * LOGIN_TRIPS)
    }

    /// Returns the result of `first`, unless a request from `further` succeeds earlier. Returns `None` if nothing
    /// arrives within `lease`.
    ///
    /// `further` starts the same request on a new connection. Its failures are ignored, because `first` may still
    /// succeed.
    pub async fn send<T, F: Future<Output = StoreResult<T>>>(
        &self,
        lease: Duration,
        first: impl Future<Output = StoreResult<T>>,
        further: impl Fn() -> F,
    ) -> Option<StoreResult<T>> {
        let began = self.clock.monotonic();
        // Wait longer than the last latency, so that a slow store does not get a new connection for every heartbeat.
        let pause = (self.last() * 3 / 2).clamp(lease / 3, lease / 2);
        let further = &further;
        let after = |pause| async move {
            self.clock.sleep_until(began + pause).await;
            self.timed(further()).await
        };

        tokio::select! {
            biased;
            result = self.timed(first) => Some(result),
            () = self.clock.sleep_until(began + lease) => None,
            Ok(answer) = after(pause) => Some(Ok(answer)),
            Ok(answer) = after(pause * 2) => Some(Ok(answer)),
        }
    }

    /// Runs a request, and remembers its latency if it succeeds.
    async fn timed<T>(&self, call: impl Future<Output = StoreResult<T>>) -> StoreResult<T> {
        let sent = self.clock.monotonic();
        let answer = call.await?;
        self.last_ms.store(self.clock.monotonic().saturating_sub(sent).as_millis() as u64, Relaxed);
        Ok(answer)
    }
}
