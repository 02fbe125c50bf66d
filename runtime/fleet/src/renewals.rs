//! Renews all leases of a fleet in one loop.
//!
//! An execution that ends within a third of its lease needs no renewal. An unanswered renewal does not delay
//! the others.

use crate::pool::Pool;
use crate::renew::renew;
use crate::{long_polls, run, starts};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::sync::Arc;
use std::time::Duration;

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
        run::give_back(&pool, starts::withdraw_late(&pool));
        long_polls::warn_of_blocked(&pool);
    }
}
