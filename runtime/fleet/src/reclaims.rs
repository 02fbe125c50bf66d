//! Identifies the tasks whose lease has expired so often that they may be crashing their workers.
//!
//! Running a task again after its lease has expired uses one of its `max_reclaim_count` reclaims. A crash costs every
//! task in the process a reclaim, so fleets start such suspects apart in time to find the guilty one. See
//! `docs/design/workers.md#poison-tasks`.

use leasehold_contract::Task;
use leasehold_core::policy::DEFAULT_MAX_RECLAIM_COUNT;

/// The number of reclaims in a row that makes a task a suspect. If the task's limit is this low or lower, one
/// reclaim is enough.
const SUSPECT_FROM: u32 = 2;

/// The minimum `apart_ms` of a suspect that has at most one reclaim left.
const LAST_APART_MIN_MS: u64 = 60_000;

/// Returns true if a task keeps losing its workers. The fleet closes the intake that delivers such a task.
pub fn is_suspect(task: &Task) -> bool {
    Suspect::of(task).is_some()
}

/// The parameters for isolating a suspect from other suspects.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Suspect {
    /// The time between its start and that of another suspect. It grows with each crash.
    pub apart_ms: u64,
    /// True if it has at most one reclaim left.
    pub is_near_limit: bool,
}

impl Suspect {
    /// Returns `None` for a task that is no suspect. `apart_ms` starts at 1 s, and grows eightfold per crash.
    pub fn of(task: &Task) -> Option<Self> {
        let limit = task.terms.as_ref().map_or(DEFAULT_MAX_RECLAIM_COUNT, |terms| terms.max_reclaim_count);
        let suspect_from = if limit > SUSPECT_FROM { SUSPECT_FROM } else { 1 };
        let crashes_as_suspect = task.lease_reclaim_count.checked_sub(suspect_from)?;

        let is_near_limit = limit.saturating_sub(task.lease_reclaim_count) <= 1;
        let least_ms = if is_near_limit { LAST_APART_MIN_MS } else { 0 };
        // Capping the exponent at 5 limits the time to about nine hours.
        Some(Self { apart_ms: least_ms.max(1000 * 8_u64.pow(crashes_as_suspect.min(5))), is_near_limit })
    }
}
