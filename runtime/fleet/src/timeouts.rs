//! Watches the time limits of a fleet's tasks.
//!
//! The engine times an attempt out only when its worker renews the lease after the limit. That lets the engine tell a
//! hung handler from a crashed worker, whose tasks run again. So this loop renews the lease of a running task once its
//! limit is reached, until the engine refuses the renewal.
//!
//! The loop also gives back the tasks that have waited too long to start, and ends the pause of claims around a task
//! that is suspected of crashing workers.

use crate::capacity::State;
use crate::lateness::late_at;
use crate::lease::Lease;
use crate::pool::Pool;
use crate::renew::renew;
use crate::{run, starts};
use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::FuturesUnordered;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use std::time::Duration;

/// The minimum interval between checks, because each one scans every lease.
const CHECK_PAUSE_MS: u64 = 20;

impl Pool {
    /// Moves the loop's next check forward to `time` on the host's steady clock, unless an earlier check is planned.
    pub(crate) fn check_limits_at(&self, state: &mut State, time: Option<TimestampMs>) {
        if time.is_some_and(|time| state.next_check.is_none_or(|next| time < next)) {
            state.next_check = time;
            self.check_moved.notify_one();
        }
    }
}

/// Runs until the fleet stops.
pub(crate) async fn run(pool: Arc<Pool>) {
    let mut renewals = FuturesUnordered::new();
    loop {
        let next_check = pool.lock().next_check;
        let check = next_check.map(|at| pool.sleep(Duration::from_millis(at.since(pool.host.steady_now()))));
        tokio::select! {
            biased;
            Some(()) = OptionFuture::from(check) => {}
            () = pool.check_moved.notified() => continue,
            Some(()) = renewals.next() => continue,
        }

        run::give_back(&pool, starts::withdraw_late(&pool));
        for lease in take_overdue(&pool) {
            renewals.push(renew(&pool, lease, pool.options.lease_ttl_ms()));
        }
        // This comes last, because `take_overdue` replaces the time of the next check.
        pool.end_isolation();
    }
}

/// Returns the leases that must be renewed now, and schedules the next check.
fn take_overdue(pool: &Pool) -> Vec<Arc<Lease>> {
    let now = pool.host.steady_now();
    let mut state = pool.lock();
    let limited = || state.leases.values().filter(|lease| lease.limits.shortest_ms().is_some() && !lease.is_lost());

    let overdue = limited().filter(|lease| lease.begin_enforcement(now)).cloned().collect();
    // An unstarted task is next checked when it becomes late, and a running one at its limit.
    let next = limited().filter_map(|lease| late_at(lease).or_else(|| lease.timing.lock().enforce_at)).min();
    state.next_check = next.map(|at| at.max(now.plus(CHECK_PAUSE_MS)));
    overdue
}
