//! Decides whether a claimed task still starts, or goes back to its queue.
//!
//! Time limits count from the claim. A task that has waited for a blocked runtime would start with too little time, so
//! it is given back unstarted and gets its full time with the next claim. The fleet then claims one task at a time,
//! and one more with each start.

use crate::lease::Lease;
use crate::places::State;
use crate::pool::Pool;
use crate::renew::renew;
use crate::run::give_back;
use crate::timing::Stage;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

/// The wait after which a prefetched task is renewed before it starts.
const FRESH_MS: u64 = 1000;

/// The longest wait of a task with a time limit, unless a tenth of that limit is less.
const WAIT_MS_MAX: u64 = 1000;

/// Returns the steady time at which an unstarted task has waited too long.
pub(crate) fn late_at(pool: &Pool, lease: &Lease) -> Option<TimestampMs> {
    let stage = lease.timing().stage;
    let last = match (stage, lease.limits.shortest_ms()) {
        (Stage::Started | Stage::Withdrawn, _) | (Stage::Waiting, None) => return None,
        // Renewals would otherwise keep it in a frozen process for ever.
        (Stage::Scheduled { at, .. }, None) => at.plus(lease.claimed.lease_ttl_ms.max(WAIT_MS_MAX)),
        // Only a frozen runtime returns the first task, or a fleet that is merely slow would never start any.
        (Stage::Scheduled { is_first: true, .. }, Some(limit_ms))
            if !pool.blocking.has_blocked_since(lease.arrived_at) =>
        {
            lease.arrived_at.plus(WAIT_MS_MAX.max(limit_ms / 10))
        }
        (_, Some(limit_ms)) => lease.arrived_at.plus(WAIT_MS_MAX.min(limit_ms / 10)),
    };
    Some(last.plus(1))
}

fn is_late(pool: &Pool, lease: &Lease, now: TimestampMs) -> bool {
    late_at(pool, lease).is_some_and(|at| now >= at)
}

/// Waits for the turn of a scheduled task. On true the caller must call its handler at once. On false it has gone back.
pub(crate) async fn begin(pool: &Arc<Pool>, lease: &Arc<Lease>) -> bool {
    if lease.is_suspect {
        pool.suspects.alone().await;
    }

    // It may have been cancelled or replaced while it waited.
    if pool.profile.prefetch > 0 && lease.may_wait() && pool.host.steady_now() > lease.arrived_at.plus(FRESH_MS) {
        let renewing = pool.clone();
        let renewed = lease.clone();
        let ttl_ms = lease.claimed.lease_ttl_ms;
        pool.background.run(Box::pin(async move { renew(&renewing, renewed, ttl_ms).await })).await;
    }

    pool.blocking.before_start(&lease.kind).await;
    try_start(pool, lease)
}

fn try_start(pool: &Arc<Pool>, lease: &Arc<Lease>) -> bool {
    let now = pool.host.steady_now();
    let mut state = pool.lock();
    state.scheduled -= 1;

    let stage = lease.timing().stage;
    let Stage::Scheduled { is_first, .. } = stage else {
        // It was withdrawn while the runtime was blocked. The runtime responds again, so the fleet may claim.
        state.offer();
        return false;
    };

    let is_late = is_late(pool, lease, now);
    let has_no_time = lease.limits.has_reached_timeout(now) && !(is_first && are_claims_too_slow(&state, lease));
    if is_late || has_no_time || lease.limits.forbids_start(now) || lease.token.is_cancelled() {
        lease.timing().stage = Stage::Withdrawn;
        if has_no_time {
            state.out_of_time_at.get_or_insert(now);
        }
        if is_late {
            state.unstarted_max = Some(1);
            pool.fit_credits(&mut state);
        }
        drop(state);
        give_back(pool, vec![lease.clone()]);
        return false;
    }

    lease.timing().start(&lease.limits, now);
    pool.check_limits_at(&mut state, lease.timing().enforce_at);
    state.out_of_time_at = None;
    if let Some(most) = state.unstarted_max {
        state.unstarted_max = (most < state.slots).then_some(most + 1);
        state.offer();
    }
    true
}

/// Returns true if this task was claimed after another had gone back without any time left, and none has started since.
/// Its timeout is then shorter than a claim takes, and giving it back again would never end.
fn are_claims_too_slow(state: &State, lease: &Lease) -> bool {
    state.out_of_time_at.is_some_and(|at| lease.limits.claimed_at >= at)
}

/// Gives back the unstarted tasks that are late or cancelled. This works while the application's runtime is blocked.
pub(crate) fn withdraw_late(pool: &Arc<Pool>) {
    let now = pool.host.steady_now();
    let mut state = pool.lock();
    let mut withdrawn = state.waiting.remove(|lease| lease.is_lost() || is_late(pool, lease, now));

    let mut is_blocked = false;
    for lease in state.leases.values().filter(|lease| matches!(lease.timing().stage, Stage::Scheduled { .. })) {
        let is_late = is_late(pool, lease, now);
        is_blocked |= is_late;
        if is_late || lease.token.is_cancelled() {
            lease.timing().stage = Stage::Withdrawn;
            withdrawn.push(lease.clone());
        }
    }

    if is_blocked {
        state.unstarted_max = Some(1);
        pool.fit_credits(&mut state);
    }
    drop(state);
    give_back(pool, withdrawn);
}
