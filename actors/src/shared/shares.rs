//! Keeps the low-priority waiters of a quota policy from starving.
//!
//! Executions that a quota has blocked wake in the order of their `rank`, which combines priority and age. After more
//! than [`URGENT_TURNS`] waiters with a priority above 0 have woken, one waiter of a lower priority gets a turn. The
//! lower priorities get these turns in rotation, from the highest down.
//!
//! The caller counts each wake-up with [`Shares::earn`]. If a turn is due, it looks up the waiter after the returned
//! rank, and passes that waiter to [`Shares::serve`].

use crate::shared::workers::{URGENT_TURNS, rank_below};
use leasehold_core::command::Age;
use leasehold_core::record::RANK_PER_PRIORITY;
use leasehold_core::record::limits::LimitId;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The most limits that are remembered. Forgetting one only delays the next turn of its low-priority waiters.
const LIMITS_MAX: usize = 16_384;

/// One limit's progress toward its next turn.
#[derive(Default)]
struct Share {
    /// The number of waiters with a priority above 0 that have woken since the last turn.
    earned: u32,
    /// The priority that had the last turn.
    served: Option<i32>,
}

/// The shares of all limits of a node.
#[derive(Default)]
pub(crate) struct Shares(Mutex<BTreeMap<LimitId, Share>>);

/// Recovers the priority from a rank, which is a time minus `RANK_PER_PRIORITY` for each level of priority. It rounds,
/// because that time is only close to `now`.
fn priority(rank: i64, now: TimestampMs) -> i32 {
    ((now.0 - rank + RANK_PER_PRIORITY / 2) / RANK_PER_PRIORITY) as i32
}

impl Shares {
    /// Counts `count` waiters that are about to wake, of which the last has the rank `last`.
    ///
    /// If a turn is due, returns the rank after which to look for the waiter that gets it.
    pub fn earn(&self, limit: LimitId, last: i64, count: usize, now: TimestampMs) -> Option<i64> {
        let urgent = Some(priority(last, now)).filter(|priority| *priority > 0)?;
        let mut shares = self.0.lock();
        if shares.len() >= LIMITS_MAX {
            shares.clear();
        }
        let share = shares.entry(limit).or_default();
        share.earned += count as u32;
        if share.earned <= URGENT_TURNS {
            return None;
        }

        // Continue below the priority that had the last turn. After the lowest one, start again from the top.
        share.earned = 0;
        let below = share.served.take().filter(|served| (1..urgent).contains(served)).unwrap_or(urgent);
        Some(rank_below(now, below))
    }

    /// Notes the waiter whose turn it is. Returns true if it is old enough to take it.
    pub fn serve(&self, limit: LimitId, rank: i64, now: TimestampMs) -> bool {
        let priority = priority(rank, now);
        self.0.lock().entry(limit).or_default().served = Some(priority);
        // Adding the priority back to the rank gives the time since which the waiter has waited.
        now.since(TimestampMs(rank + i64::from(priority) * RANK_PER_PRIORITY)) >= Age::YOUNG_MS
    }
}
