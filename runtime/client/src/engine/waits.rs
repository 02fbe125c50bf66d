//! Splits a long wait into several requests, each short enough for a proxy's timeout.

use super::HttpEngine;
use leasehold_contract::POLL_WAIT_MAX;
use leasehold_wire::{WAIT_MAX_MS, millis};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The longest wait of one request. nginx allows 60 s of silence, and Debian's HAProxy 50 s.
const REQUEST_WAIT_MS: u64 = 25_000;

/// The longest wait of one request, and the clock that measures the total wait.
#[derive(Clone)]
pub(super) struct Waits {
    request_ms: u64,
    clock: Arc<dyn Fn() -> Duration + Send + Sync>,
}

impl Default for Waits {
    fn default() -> Self {
        let began = Instant::now();
        Self { request_ms: REQUEST_WAIT_MS, clock: Arc::new(move || began.elapsed()) }
    }
}

impl Waits {
    /// Splits the wait of a poll into at least one request. A wait above the server's limit is not split, so that the
    /// server rejects it.
    pub fn of_poll(&self, total_ms: u64) -> impl Iterator<Item = u64> + Send {
        let most = if total_ms > millis(POLL_WAIT_MAX) { total_ms } else { self.request_ms };
        let rests = std::iter::successors(Some(total_ms), move |left| left.checked_sub(most).filter(|left| *left > 0));
        rests.map(move |left| left.min(most))
    }

    /// Returns the waits of at least one request, until `total` has passed.
    ///
    /// Each wait is computed from the clock, because a node that shuts down ends its requests early.
    pub fn filling(&self, total: Duration) -> impl Iterator<Item = u64> + Send {
        let end = (self.clock)().saturating_add(total);
        let rests = std::iter::repeat_with(move || millis(end.saturating_sub((self.clock)())));
        std::iter::once(millis(total)).chain(rests.take_while(|left| *left > 0)).map(|left| left.min(self.request_ms))
    }
}

impl fmt::Debug for Waits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Waits").field("request_ms", &self.request_ms).finish_non_exhaustive()
    }
}

impl HttpEngine {
    /// Sets the longest wait of one request, from 1 s to 60 s; 25 s by default. Keep it below a proxy's timeout.
    ///
    /// `wait_terminal`, `poll_tasks` and `claim` send further requests for a longer wait.
    pub fn wait_per_request(mut self, wait: Duration) -> Self {
        self.waits.request_ms = millis(wait).clamp(1000, WAIT_MAX_MS);
        self
    }

    /// Measures waits with another monotonic clock, for a server whose time a test moves.
    #[must_use]
    pub fn timed_by(mut self, clock: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        self.waits.clock = Arc::new(clock);
        self
    }
}
