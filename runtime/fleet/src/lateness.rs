//! Limits how long a claimed task may wait before its handler starts.
//!
//! A task's time limits count from the claim, so a late task is requeued instead (see [`crate::starts`]). A task is
//! `Waiting` until it gets a slot, and then `Scheduled` until the runtime polls it.

use crate::lease::Lease;
use crate::timing::Stage;
use leasehold_core::time::TimestampMs;

/// The longest wait of a task with a time limit, unless a tenth of that limit is less.
const WAIT_MS_MAX: u64 = 1000;

/// The first scheduled task may always wait this long, however short its time limit is.
const FIRST_WAIT_MS_MIN: u64 = 100;

/// Returns the time, on the host's steady clock, from which a task is late. `None` if it cannot become late.
pub(crate) fn late_at(lease: &Lease) -> Option<TimestampMs> {
    let stage = lease.timing().stage;
    let last = match (stage, lease.limits.shortest_ms()) {
        (Stage::Started | Stage::Withdrawn, _) | (Stage::Waiting, None) => return None,
        // Even without a time limit, renewals must not keep a task on a blocked runtime for ever.
        (Stage::Scheduled { at, .. }, None) => at.plus(lease.claimed.lease_ttl_ms.max(WAIT_MS_MAX)),
        // The first task waits longer, or a runtime that is always busy would never start any.
        (Stage::Scheduled { is_first: true, was_returned, .. }, Some(limit_ms)) => {
            let half_ms = FIRST_WAIT_MS_MIN.max(limit_ms / 2);
            let usual_ms = WAIT_MS_MAX.max(limit_ms / 10);
            lease.arrived_at.plus(if was_returned { half_ms } else { usual_ms.min(half_ms) })
        }
        (_, Some(limit_ms)) => lease.arrived_at.plus(WAIT_MS_MAX.min(limit_ms / 10)),
    };

    // A task goes back only once for this reason, or a slow store would never let it start.
    let may_return = matches!(stage, Stage::Scheduled { was_returned: false, .. });
    let last_full_start = lease.limits.last_full_start().filter(|_| may_return);
    Some(last_full_start.map_or(last, |at| at.min(last)).plus(1))
}

pub(crate) fn is_late(lease: &Lease, now: TimestampMs) -> bool {
    late_at(lease).is_some_and(|at| now >= at)
}
