//! Renews all leases of a fleet in one loop.
//!
//! An execution that ends within a third of its lease needs no renewal. An unanswered renewal does not delay
//! the others.

use crate::lease::Lease;
use crate::pool::Pool;
use crate::run;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use leasehold_contract::{EngineError, RenewLease};
use std::sync::Arc;
use std::time::Duration;

/// The least time that a renewal waits for its answer, in ms.
const DEADLINE_MS_MIN: u64 = 2000;

/// Runs until it is ended with its fleet.
pub(crate) async fn run(pool: Arc<Pool>) {
    let ttl_ms = pool.options.lease_ttl_ms();
    let round_ms = (ttl_ms / pool.host.renewal_rounds()).max(1);
    let mut answers = FuturesUnordered::new();
    loop {
        if answers.is_empty() && pool.is_idle() {
            pool.busy.notified().await;
        }
        let mut round = pool.host.clock().sleep(Duration::from_millis(round_ms));
        loop {
            tokio::select! {
                biased;
                () = &mut round => break,
                Some(()) = answers.next(), if !answers.is_empty() => {}
            }
        }
        let now = pool.host.steady_now();
        // What would fall due before the next round is renewed in this one.
        for lease in pool.to_renew(now, now.plus(round_ms)) {
            answers.push(renew(&pool, lease, ttl_ms));
        }
        run::give_back(&pool, pool.take_lost());
        pool.end_isolation();
    }
}

pub(crate) async fn renew(pool: &Pool, lease: Arc<Lease>, ttl_ms: u64) {
    let args = RenewLease {
        execution_id: lease.claimed.execution_id,
        attempt_index: lease.claimed.attempt_index,
        fence: lease.claimed.fence().into(),
        lease_ttl_ms: ttl_ms,
    };
    let sent = pool.host.steady_now();
    // A connection that has gone silent must leave time for another try.
    let elapsed_ms = (ttl_ms / 3).max(DEADLINE_MS_MIN);
    let answer = tokio::select! {
        biased;
        answer = pool.host.engine().renew_lease(args) => answer,
        () = pool.sleep(Duration::from_millis(elapsed_ms)) => {
            Err(EngineError::Timeout { op: "renew_lease", elapsed_ms })
        }
    };
    match answer {
        Ok(renewed) => lease.renewed(renewed.expires_at, sent, &*pool.host),
        Err(error) => {
            lease.renewal_failed();
            lease.learn(&error);
            // A failing store is logged once, not for each lease.
            if !lease.is_lost() && !pool.host.logs_outage() {
                tracing::warn!(execution = %lease.claimed.execution_id, %error, "a lease was not renewed");
            }
        }
    }
}
