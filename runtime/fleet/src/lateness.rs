//! Limits how long a claimed task may wait before its handler starts.
//!
//! A task's time limits count from the claim, so a late task is requeued instead (see [`crate::starts`]). A task is
//! `Waiting` until it gets a slot, and then `Scheduled` until the runtime polls it.
//!
//! "The runtime" is the application's Tokio runtime, which other code may be blocking. The time limits are an attempt
//! timeout, a deadline and a start deadline.
//!
//! The allowed wait counts from the task's arrival, and depends on its shortest time limit:
//!
//! | Task | Allowed wait | Limit of 4 s | Limit of 60 s |
//! |---|---|---|---|
//! | Ordinary | A tenth of the limit, at most 1 s | 0.4 s | 1 s |
//! | First in line | A tenth, at least 1 s, but no more than half | 1 s | 6 s |
//! | First in line, and given back before | Half | 2 s | 30 s |
//!
//! A task is *first in line* if no other task of the fleet was waiting for the runtime when it got its slot.
//!
//! A task without a time limit is late only once it has been `Scheduled` for a whole lease, and at least for 1 s.

use crate::lease::Lease;
use crate::timing::Stage;
use leasehold_core::time::TimestampMs;

/// Caps the wait of an ordinary task, and is the starting point for the tasks that may wait longer.
const BASE_WAIT_MS: u64 = 1000;

/// A task that is first in line may always wait this long, however short its time limit is.
const FIRST_WAIT_MS_MIN: u64 = 100;

/// Returns the time, on the host's steady clock, from which a task is late. `None` if it cannot become late.
pub(crate) fn late_at(lease: &Lease) -> Option<TimestampMs> {
    let stage = lease.timing.lock().stage;
    let wait_ends = match (stage, lease.limits.shortest_ms()) {
        (Stage::Started | Stage::Withdrawn, _) | (Stage::Waiting, None) => return None,
        // Even without a time limit, renewals must not keep a task on a blocked runtime for ever.
        (Stage::Scheduled { at, .. }, None) => at.plus(lease.claimed.lease_ttl_ms.max(BASE_WAIT_MS)),
        // The first in line waits longer, or a runtime that is always busy would never start any.
        (Stage::Scheduled { is_first: true, was_returned, .. }, Some(limit_ms)) => {
            let half_ms = FIRST_WAIT_MS_MIN.max(limit_ms / 2);
            let extended_ms = BASE_WAIT_MS.max(limit_ms / 10);
            lease.arrived_at.plus(if was_returned { half_ms } else { extended_ms.min(half_ms) })
        }
        (_, Some(limit_ms)) => lease.arrived_at.plus(BASE_WAIT_MS.min(limit_ms / 10)),
    };

    // The fleet makes up for a prefetched task's wait by postponing its timeout, but only by a bounded time. After
    // `last_full_start` the handler would get less than its whole timeout, so the task is late then too.
    //
    // A slow response to the claim counts as waiting, so on a slow store every claim could arrive too late. This rule
    // therefore skips a task that was given back before.
    let may_return = matches!(stage, Stage::Scheduled { was_returned: false, .. });
    let last_full_start = lease.limits.last_full_start().filter(|_| may_return);
    // The task may still start at the limit itself, so it is late from the next millisecond on.
    Some(last_full_start.map_or(wait_ends, |at| at.min(wait_ends)).plus(1))
}

pub(crate) fn is_late(lease: &Lease, now: TimestampMs) -> bool {
    late_at(lease).is_some_and(|at| now >= at)
}
