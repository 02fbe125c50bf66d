//! Times the tries of a heartbeat, for stores on a server.
//!
//! Silence has two causes that look alike: a slow store, whose answer will come, and a dead connection. So a silent
//! try goes on while another starts on a new connection, and the first answer counts. A late answer is safe, because
//! the node counts its lease from before the first try.

use crate::{Clock, StoreResult, SystemClock};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The round trips that a login may take, with TLS and a password.
const LOGIN_TRIPS: u32 = 8;

/// The heartbeats of one store.
pub struct Heartbeats {
    clock: Arc<dyn Clock>,
    /// The time of the last answered try.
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

    /// Returns the timeout of a login: the configured one, or more on a far store.
    pub fn login_time(&self, configured: Duration) -> Duration {
        configured.max(self.last() * LOGIN_TRIPS)
    }

    /// Returns the result of `first`, unless a further try succeeds earlier. Returns `None` after a whole lease.
    pub async fn send<T, F: Future<Output = StoreResult<T>>>(
        &self,
        lease: Duration,
        first: impl Future<Output = StoreResult<T>>,
        further: impl Fn() -> F,
    ) -> Option<StoreResult<T>> {
        let began = self.clock.monotonic();
        // A store that is always slow must not get a login with each heartbeat.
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

    async fn timed<T>(&self, call: impl Future<Output = StoreResult<T>>) -> StoreResult<T> {
        let sent = self.clock.monotonic();
        let answer = call.await?;
        self.last_ms.store(self.clock.monotonic().saturating_sub(sent).as_millis() as u64, Relaxed);
        Ok(answer)
    }
}
