//! Sends one lease renewal, or extends a [lingering](crate::linger) lease, and records the result in the lease.

use crate::lease::Lease;
use crate::pool::Pool;
use crate::{Fault, linger};
use leasehold_contract::{EngineError, RenewLease};
use std::sync::Arc;
use std::time::Duration;

/// The minimum timeout of a renewal.
const TIMEOUT_MS_MIN: u64 = 2000;

/// Builds the command that renews a lease for `ttl_ms`.
pub(crate) fn renewal(lease: &Lease, ttl_ms: u64) -> RenewLease {
    RenewLease {
        execution_id: lease.claimed.execution_id,
        attempt_index: lease.claimed.attempt_index,
        fence: lease.claimed.fence().into(),
        lease_ttl_ms: ttl_ms,
    }
}

/// Renews or extends a lease once. It does not retry: the renewal loop does that in its next round.
pub(crate) async fn renew(pool: &Pool, lease: Arc<Lease>, ttl_ms: u64) {
    let sent = pool.host.steady_now();
    let is_lingering = lease.is_lingering();
    // The engine times an attempt out at the first renewal after its limit. Send none if the handler has returned
    // in time, or is making up for time that it lost.
    if !is_lingering && lease.skip_harmful_renewal(sent) {
        return;
    }

    let call = async {
        if is_lingering {
            return linger::prolong(pool, &lease).await;
        }
        let renewed = pool.host.engine().renew_lease(renewal(&lease, ttl_ms)).await?;
        lease.renewed(renewed.expires_at, sent, &*pool.host);
        Ok(())
    };

    // Time out early enough to retry before the lease expires, in case the connection hangs.
    let elapsed_ms = (ttl_ms / 3).max(TIMEOUT_MS_MIN);
    let answer = tokio::select! {
        biased;
        answer = call => answer,
        () = pool.sleep(Duration::from_millis(elapsed_ms)) => {
            Err(EngineError::Timeout { op: "renew_lease", elapsed_ms })
        }
    };
    let Err(error) = answer else { return pool.host.note_renewal(None) };

    if is_lingering {
        tracing::debug!(execution = %lease.claimed.execution_id, %error, "could not extend an ended lease");
        // During an outage, retry in the next round until the lease has expired. After any other error, stop
        // extending.
        let should_retry = pool.host.fault(&error) == Fault::Outage && sent < lease.lapses_at();
        return lease.prolong_at(should_retry.then_some(sent));
    }

    lease.renewal_failed();
    lease.learn(&error);
    if pool.host.fault(&error) == Fault::Outage {
        pool.host.note_renewal(Some(&error));
    }
    // An outage is logged once, not for each lease.
    if !lease.is_lost() && !pool.host.logs_outage() {
        tracing::warn!(
            execution = %lease.claimed.execution_id,
            %error,
            "could not renew a lease; the worker keeps trying until the lease expires"
        );
    }
}
