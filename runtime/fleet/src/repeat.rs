//! Repeats calls under a lease during an outage. The engine recognises a duplicate, and its fence refuses a stale call.

use crate::Fault;
use crate::lease::Lease;
use crate::pool::Pool;
use leasehold_contract::EngineResult;
use leasehold_core::time::TimestampMs;
use std::time::Duration;

/// The pause before the first repeat. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(10);

/// The longest pause that the fleet chooses.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The longest pause on the engine's advice. A report must arrive within the grace that follows an outage.
const ADVICE_MAX: Duration = Duration::from_secs(2);

/// The end of the repeats of an unanswered call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Until {
    /// The lease has run out on this worker's clock. A running handler must learn that.
    Lapsed,
    /// The engine has refused the lease. Finished work waits for that, unless the fleet stops.
    Refused,
}

impl Until {
    fn has_come(self, pool: &Pool, lease: &Lease) -> bool {
        let is_gone = lease.is_lost() && !lease.is_lingering();
        if self == Self::Refused && !pool.abandon.is_cancelled() {
            return is_gone && !lease.is_presumed_lost();
        }
        is_gone || pool.host.steady_now() >= lease.lapses_at()
    }
}

/// Counts time as lost to retries until it is dropped.
struct Retrying<'a> {
    pool: &'a Pool,
    lease: &'a Lease,
}

impl<'a> Retrying<'a> {
    fn begin(pool: &'a Pool, lease: &'a Lease, sent: TimestampMs) -> Self {
        lease.timing().retries.begin(sent);
        Self { pool, lease }
    }
}

impl Drop for Retrying<'_> {
    fn drop(&mut self) {
        self.lease.timing().retries.end(self.pool.host.steady_now());
    }
}

/// Repeats a call until the engine has answered it.
pub(crate) async fn repeat<T, F: Future<Output = EngineResult<T>>>(
    pool: &Pool,
    lease: &Lease,
    until: Until,
    mut call: impl FnMut() -> F,
) -> EngineResult<T> {
    let sent = lease.limits.timeout.map(|_| pool.host.steady_now());
    let mut retrying = None;
    let mut pause = PAUSE_MIN;
    let mut is_last = lease.is_lost() && !lease.is_lingering() && until.has_come(pool, lease);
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
        tracing::debug!(execution = %lease.claimed.execution_id, %error, "a call under a lease is repeated");
        let advice = error.retry_after_ms().map_or(Duration::ZERO, Duration::from_millis);
        let spread = pause.mul_f64(0.5 + pool.host.entropy().unit() / 2.0);
        let advice_max = ADVICE_MAX.min(pool.options.lease_ttl / 6);
        pool.sleep(spread.max(advice.min(advice_max))).await;
        pause = (pause * 2).min(PAUSE_MAX);
        // One try follows the end. If an earlier try has ended the lease, the engine recognises this one.
        is_last = until.has_come(pool, lease);
    }
}
