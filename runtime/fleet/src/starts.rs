//! Decides whether a claimed task still starts, or goes back to its queue.
//!
//! Time limits count from the claim. A task that has waited for a blocked runtime would start with too little time, so
//! it is given back unstarted and gets its full time with the next claim. The fleet then claims one task at a time,
//! and one more with each start.
//!
//! [`crate::lateness`] defines how long a task may wait. A task is *scheduled* from getting a slot until the
//! application's Tokio runtime polls it.

use crate::capacity::State;
use crate::lateness::is_late;
use crate::lease::Lease;
use crate::pool::Pool;
use crate::renew::renew;
use crate::timing::Stage;
use std::sync::Arc;

/// The wait after which a prefetched task is renewed before it starts.
const FRESH_MS: u64 = 1000;

/// The maximum number of requeued tasks that a fleet remembers.
const RETURNED_MAX: usize = 4096;

/// The next step of a scheduled task.
pub(crate) enum StartDecision {
    /// Call its handler at once.
    Start,
    /// The caller must return it to its queue.
    GiveBack,
    /// It has been given back already.
    Withdrawn,
}

/// Waits until a task that has a slot may start, then checks that it still should.
pub(crate) async fn begin(pool: &Arc<Pool>, lease: &Arc<Lease>) -> StartDecision {
    // A *suspect* is a task that keeps losing its workers, and may be crashing them (`suspects.rs`).
    if lease.suspect.is_some() {
        // An open poll may still claim another suspect, which must go back before this one can crash the process.
        pool.until_polls_end().await;
        pool.suspects.alone().await;
        pool.suspects.start(lease, pool.host.steady_now());
        pool.end_isolation();
    }

    // A renewal reveals whether the task was cancelled or replaced while it waited.
    if pool.profile.prefetch > 0 && lease.may_wait() && pool.host.steady_now() > lease.arrived_at.plus(FRESH_MS) {
        let renewing = pool.clone();
        let renewed = lease.clone();
        let ttl_ms = lease.claimed.lease_ttl_ms;
        pool.background.run(Box::pin(async move { renew(&renewing, renewed, ttl_ms).await })).await;
    }

    pool.blocking.before_start(&lease.kind).await;
    try_start(pool, lease)
}

/// Makes the final decision under the pool's lock, so that it cannot race with `withdraw_late`.
fn try_start(pool: &Pool, lease: &Lease) -> StartDecision {
    let now = pool.host.steady_now();
    let mut state = pool.lock();
    state.scheduled -= 1;

    let stage = lease.timing.lock().stage;
    let Stage::Scheduled { was_returned, .. } = stage else {
        // It was withdrawn while the runtime was blocked. The runtime responds again, so the fleet may claim.
        state.offer();
        return StartDecision::Withdrawn;
    };

    let is_late = is_late(lease, now);
    // A task whose timeout has already passed is requeued only once. With a timeout shorter than a claim's latency, it
    // would otherwise loop for ever.
    let has_no_time = lease.limits.has_reached_timeout(now) && !was_returned;
    if is_late || has_no_time || lease.limits.forbids_start(now) || lease.token.is_cancelled() {
        lease.timing.lock().stage = Stage::Withdrawn;
        remember_return(&mut state, lease);
        if is_late {
            state.unstarted_max = Some(1);
            pool.fit_credits(&mut state);
        }
        return StartDecision::GiveBack;
    }

    lease.timing.lock().start(&lease.limits, now);
    pool.check_limits_at(&mut state, lease.timing.lock().enforce_at);
    state.returned.remove(&lease.claimed.execution_id);

    // While the fleet recovers, each start raises the cap by one. At the number of slots, the cap is lifted.
    if let Some(most) = state.unstarted_max {
        state.unstarted_max = (most < state.slots).then_some(most + 1);
        state.offer();
    }
    StartDecision::Start
}

/// Remembers that a task was given back. If it arrives here again, it may wait longer, so that it starts
/// eventually.
fn remember_return(state: &mut State, lease: &Lease) {
    // Clearing the set loses little, because other workers have already run most of these tasks.
    if state.returned.len() >= RETURNED_MAX {
        state.returned.clear();
    }
    state.returned.insert(lease.claimed.execution_id);
}

/// Withdraws the unstarted tasks that are late or cancelled, even while the application's runtime is blocked.
/// The caller must give them back.
pub(crate) fn withdraw_late(pool: &Pool) -> Vec<Arc<Lease>> {
    let now = pool.host.steady_now();
    let mut state = pool.lock();
    let mut withdrawn = state.waiting.remove(|lease| lease.is_lost() || is_late(lease, now));

    let mut is_blocked = false;
    for lease in state.leases.values().filter(|lease| matches!(lease.timing.lock().stage, Stage::Scheduled { .. })) {
        let is_late = is_late(lease, now);
        is_blocked |= is_late;
        if is_late || lease.token.is_cancelled() {
            lease.timing.lock().stage = Stage::Withdrawn;
            withdrawn.push(lease.clone());
        }
    }

    for lease in &withdrawn {
        remember_return(&mut state, lease);
    }
    if is_blocked {
        state.unstarted_max = Some(1);
        pool.fit_credits(&mut state);
    }
    withdrawn
}
