//! Counts the executions that compete for a quota by priority, so that none overtakes a more urgent one.
//!
//! A *contender* is an execution that waits for the quota, or that was woken but has not asked for its concurrency slot
//! yet.
//!
//! Each priority has a [band](crate::record::band) of [ranks](crate::record::Execution::rank), and a lower band is more
//! urgent. There is one count for each band.

use super::quota::Quota;
use crate::error::EngineError;
use crate::record::{Extension, Tag, band};
use crate::time::TimestampMs;
use std::collections::BTreeMap;
use std::ops::RangeBounds;

/// The number of contenders in each [band].
type Counts = BTreeMap<i64, i64>;

/// Splits a quota's counters `waiting` and `called` by priority. Waiters from before format 4 are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub(crate) struct Contenders {
    /// The waiters.
    waiting: Counts,
    /// The woken waiters that have not asked for a slot yet. A count is negative if its executions ask before their
    /// waking is counted.
    woken: Counts,
}

impl Extension for Contenders {
    const TAG: u16 = Tag::Contenders as u16;
}

/// Changes the count of a rank's band, but not below `least`. Zeros are not stored.
fn add(counts: &mut Counts, rank: i64, by: i64, least: i64) {
    let count = counts.remove(&band(rank)).unwrap_or(0).saturating_add(by).max(least);
    counts.extend((count != 0).then_some((band(rank), count)));
}

/// Adds up the counts of these bands. A negative count is taken as 0.
fn sum(counts: &Counts, bands: impl RangeBounds<i64>) -> u64 {
    counts.range(bands).map(|(_, count)| u64::try_from(*count).unwrap_or(0)).sum()
}

impl Contenders {
    /// Adds `by` to the waiters of this rank's band: 1 for a waiter that arrives, and -1 for one that leaves.
    pub fn count_waiter(&mut self, rank: i64, by: i64) {
        add(&mut self.waiting, rank, by, 0);
    }

    /// Counts a woken waiter that asks for its slot.
    pub fn count_ask(&mut self, rank: i64) {
        add(&mut self.woken, rank, -1, i64::MIN);
    }

    /// Counts newly woken waiters. If `writes_off` is true, it first stops counting the waiters that were woken
    /// earlier, because no worker has claimed them in time.
    pub fn count_wakings(&mut self, ranks: impl Iterator<Item = i64>, writes_off: bool) {
        self.woken.retain(|_, count| !writes_off || *count < 0);
        ranks.for_each(|rank| add(&mut self.woken, rank, 1, i64::MIN));
        self.woken.retain(|_, count| *count > 0);
    }

    /// Returns the band of the most urgent waiter.
    pub fn first_band(&self) -> Option<i64> {
        self.waiting.keys().next().copied()
    }

    /// Returns true if several priorities contend.
    pub fn is_mixed(&self) -> bool {
        let mut bands = self.waiting.keys().chain(self.woken.keys());
        bands.next().is_some_and(|first| bands.any(|band| band != first))
    }

    /// Returns the number of contenders for which an execution of this rank must leave capacity.
    ///
    /// Those of a higher priority are always ahead. Those of its own priority are ahead unless the quota has woken it.
    pub fn ahead(&self, quota: &Quota, rank: i64, was_woken: bool, now: TimestampMs) -> u64 {
        let waiting = quota.head.waiting;
        let expected = quota.expected(now);
        let own = band(rank);
        if was_woken {
            sum(&self.waiting, ..own).min(waiting) + sum(&self.woken, ..own).min(expected)
        } else {
            // Subtract the less urgent ones from the totals, so that waiters without a band count as being ahead.
            let behind = own + 1..;
            waiting.saturating_sub(sum(&self.waiting, behind.clone()))
                + expected.saturating_sub(sum(&self.woken, behind))
        }
    }

    /// Clears the counts when the quota's own counters are zero, so that an error cannot last.
    pub fn trim(&mut self, quota: &Quota) {
        self.waiting.retain(|_, _| quota.head.waiting > 0);
        self.woken.retain(|_, _| quota.called != 0);
    }

    /// Stores the counts in their quota.
    pub fn store(mut self, quota: &mut Quota) -> Result<(), EngineError> {
        self.trim(quota);
        if self == Self::default() {
            quota.extensions.remove::<Self>();
            return Ok(());
        }
        quota.extensions.set(&self)
    }
}
