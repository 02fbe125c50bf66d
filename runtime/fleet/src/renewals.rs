//! Renews all leases of a fleet in one loop.
//!
//! An execution that finishes within a third of its lease needs no renewal. Renewals run concurrently, so a slow one
//! does not delay the others. The loop runs several rounds for each lease duration.
//!
//! Each round also requeues the tasks that have waited too long to start, and warns about blocked handlers.

use crate::pool::Pool;
use crate::renew::renew;
use crate::{run, slow_polls, starts};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::sync::Arc;
use std::time::Duration;

/// Runs until the fleet stops.
pub(crate) async fn run(pool: Arc<Pool>) {
    let ttl_ms = pool.options.lease_ttl_ms();
    let round_ms = (ttl_ms / pool.host.renewal_rounds()).max(1);
    let mut in_flight = FuturesUnordered::new();

    loop {
        // While the fleet is idle there is nothing to renew, so sleep until it has work.
        if in_flight.is_empty() && pool.is_idle() {
            pool.busy.notified().await;
        }

        let mut round = pool.host.clock().sleep(Duration::from_millis(round_ms));
        // Drive the renewals that are in flight until the next round is due.
        loop {
            tokio::select! {
                biased;
                () = &mut round => break,
                Some(()) = in_flight.next(), if !in_flight.is_empty() => {}
            }
        }

        let now = pool.host.steady_now();
        // Include the leases that would become due before the next round.
        for lease in pool.to_renew(now, now.plus(round_ms)) {
            in_flight.push(renew(&pool, lease, ttl_ms));
        }

        run::give_back(&pool, starts::withdraw_late(&pool));
        slow_polls::warn_of_blocked(&pool);
    }
}
