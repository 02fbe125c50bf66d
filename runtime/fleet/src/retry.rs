//! Retries a lease holder's calls during an outage, with exponential backoff.
//!
//! That is safe, because the engine recognises duplicates and the fence rejects calls under an old lease.
//!
//! For a remote worker, a missing response, 408, 429 and 5xx count as an outage. A call is retried within 1 s, or
//! within 2 s if `retry_after_ms` asks for longer. Reports, steps and their undos are retried until the server accepts
//! or rejects them.

use crate::Fault;
use crate::lease::Lease;
use crate::pool::Pool;
use leasehold_contract::EngineResult;
use leasehold_core::time::TimestampMs;
use leasehold_platform::Backoff;
use std::time::Duration;

/// The delay before the first retry. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(10);

/// The maximum backoff.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The cap on the engine's `retry_after`. A report must arrive within the grace period that follows an outage.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(2);

/// When to stop retrying.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// When the lease has expired on this worker's clock. For calls of a running handler, which must learn of that.
    Expired,
    /// When the engine rejects the lease. For finished work, which the engine may still accept after an outage. Once a
    /// shutdown drops the handlers, this acts like `Expired`.
    Refused,
}

impl Until {
    /// Returns true if retrying should stop.
    ///
    /// A *lingering* lease has ended, but the engine still waits for its handler and accepts its writes. A lease is
    /// *presumed lost* if it has expired only on this worker's clock.
    fn is_reached(self, pool: &Pool, lease: &Lease) -> bool {
        let is_gone = lease.is_lost() && !lease.is_lingering();
        if self == Self::Refused && !pool.abandon.is_cancelled() {
            return is_gone && !lease.is_presumed_lost();
        }
        is_gone || pool.host.steady_now() >= lease.lapses_at()
    }
}

/// A guard that records in the lease how long its calls spend on retries. The fleet postpones the attempt's timeout
/// by that time.
pub(crate) struct Retrying<'a> {
    pool: &'a Pool,
    lease: &'a Lease,
}

impl<'a> Retrying<'a> {
    pub fn begin(pool: &'a Pool, lease: &'a Lease, sent: TimestampMs) -> Self {
        lease.timing.lock().retries.begin(sent);
        Self { pool, lease }
    }
}

impl Drop for Retrying<'_> {
    fn drop(&mut self) {
        self.lease.timing.lock().retries.end(self.pool.host.steady_now());
    }
}

/// Retries a call until it succeeds, fails for a reason other than an outage, or `until` is reached.
pub(crate) async fn retry<T, F: Future<Output = EngineResult<T>>>(
    pool: &Pool,
    lease: &Lease,
    until: Until,
    mut call: impl FnMut() -> F,
) -> EngineResult<T> {
    // Time spent on retries is measured only for a task with a timeout.
    let sent = lease.limits.timeout.map(|_| pool.host.steady_now());
    let mut retrying = None;
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    // If the lease is already gone, make a single try.
    let mut is_last = lease.is_lost() && !lease.is_lingering() && until.is_reached(pool, lease);

    loop {
        let error = match call().await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        lease.learn(&error);
        if pool.host.fault(&error) != Fault::Outage || is_last || pool.is_over() {
            return Err(error);
        }

        if let Some(sent) = sent {
            retrying.get_or_insert_with(|| Retrying::begin(pool, lease, sent));
        }
        tracing::debug!(execution = %lease.claimed.execution_id, %error, "retrying a call for a running task");
        let retry_after = error.retry_after_ms().map_or(Duration::ZERO, Duration::from_millis);
        let jittered = backoff.next_pause().mul_f64(0.5 + pool.host.entropy().unit() / 2.0);
        // Also cap the engine's advice at a sixth of a lease, so that several tries fit before the lease expires.
        let retry_after_max = RETRY_AFTER_MAX.min(pool.options.lease_ttl / 6);
        pool.sleep(jittered.max(retry_after.min(retry_after_max))).await;

        // Try once more after the lease is gone. An earlier try may have succeeded and ended the lease itself, and the
        // engine then recognises the duplicate.
        is_last = until.is_reached(pool, lease);
    }
}
