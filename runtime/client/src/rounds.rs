//! Decides if a call tries all addresses again, and pauses before it does.

use crate::overload::TokioTimer;
use leasehold_contract::retry::Backoff;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

const PAUSE_MIN: Duration = Duration::from_millis(50);

/// The retry state of one call. A *round* is one try at each address.
pub(crate) struct Rounds {
    began: Instant,
    patience: Duration,
    /// The pause that a node last advised, because its partitions are moving or it is shutting down.
    pause: Option<Duration>,
    /// True if a connection has broken during this call.
    has_broken: bool,
    /// True until the first round without a 429 has ended.
    is_first: bool,
    /// Set if this round got a 429: the pause that the response advised, or zero if it advised none.
    overload_ms: Option<u64>,
    backoff: Backoff,
    timer: TokioTimer,
}

impl Rounds {
    /// Starts the retries of a call. Another round may begin within `patience`, and a 429 is retried for
    /// `overload_limit`. `wait` is how long a long poll asks to wait, and extends a `patience` that is not zero.
    pub fn new(patience: Duration, wait: Duration, overload_limit: Duration) -> Self {
        let patience = if patience.is_zero() { patience } else { patience.saturating_add(wait) };
        Self {
            began: Instant::now(),
            patience,
            pause: None,
            has_broken: false,
            is_first: true,
            overload_ms: None,
            backoff: Backoff::new(overload_limit),
            timer: TokioTimer::default(),
        }
    }

    /// Notes that a node expects the call to succeed later.
    pub fn come_back_after(&mut self, ms: Option<u64>) {
        self.pause = Some(Duration::from_millis(ms.unwrap_or(0)).max(PAUSE_MIN));
    }

    /// Notes that a node or a proxy was too busy for the call.
    pub fn overloaded(&mut self, advice_ms: Option<u64>) {
        self.overload_ms = Some(advice_ms.unwrap_or(0));
    }

    /// Notes a broken connection, even one that a proxy reports. Behind a load balancer, a new connection may reach
    /// another node.
    pub fn connection_broke(&mut self) {
        self.has_broken = true;
    }

    /// Waits for the next round. Returns false if there is none.
    pub async fn next(&mut self) -> bool {
        if let Some(advice_ms) = self.overload_ms.take() {
            let has_time = self.backoff.wait(&self.timer, Some(advice_ms)).await;
            // Restart the patience, so that a long overload leaves time to retry if a node then restarts.
            self.began = Instant::now();
            return has_time;
        }

        // A broken connection earns one immediate retry, after the first round only.
        let at_once = (std::mem::take(&mut self.is_first) && self.has_broken).then_some(Duration::ZERO);
        let fits = |pause: &Duration| *pause < self.patience.saturating_sub(self.began.elapsed());
        let Some(pause) = self.pause.or(at_once).filter(fits) else { return false };
        sleep_until(Instant::now() + pause).await;
        true
    }
}
