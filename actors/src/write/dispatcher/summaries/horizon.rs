//! Limits how much older work a claim may overtake.
//!
//! A claim takes several executions from one partition, because that is cheaper than one from each of several. But the
//! next execution of a partition may be thousands of places further back in its lane. So a claim stops at its
//! [`Horizon`]: the last [rank](leasehold_core::record::Execution::rank) that has at most [`PASSED_MAX`] executions
//! before it.
//!
//! Summaries list their first executions as run-length encoded ranks, so a run here is a pair of a rank and a count.
//! The horizon is computed after the [summaries](super) have chosen the queue and partition whose turn it is.
//!
//! A task can also overtake the tasks that workers have prefetched, up to 1,024 for each worker. If a worker has a
//! free slot, a task can also overtake those that the node is still loading from the store.

use super::{NextQueue, Summaries};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::partition::Partition;
use std::collections::BinaryHeap;

/// The most executions that a claim may overtake. With the 1,024 tasks in a worker's prefetch, a task then starts fewer
/// than 1,500 places early.
const PASSED_MAX: usize = 400;

/// A partition is *dense* if it has more than this many executions in memory. The number is below the length of a
/// queue's first scan, so that a long claim also stops where another partition's first scan has ended.
const DENSE: u32 = 16;

/// A cached horizon is reused for this many credits. That is safe, because claims only move the true horizon back.
const REUSED_FOR: u32 = 128;

/// A horizon that has been computed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Horizon {
    /// The best rank when it was computed. If a better rank appears, the horizon must be computed again.
    first: i64,
    /// The last rank that a claim may take.
    last: i64,
    /// The number of tasks that may still be claimed before it is computed again.
    credits_left: u32,
}

impl Summaries {
    /// Returns the last rank that a turn may take, and charges `credits` to the cached horizon.
    pub fn horizon(&self, turn: &NextQueue, offered: &CapabilitySet, credits: u32) -> i64 {
        let Some(group) = self.group(&turn.group) else { return i64::MAX };

        // Also stop where another partition's part in memory ends, if that part is dense, or has more executions than
        // this claim takes. Such a partition may have thousands more in the store, which the horizon has not counted.
        let is_denser = |other: &Partition| {
            *other != turn.partition
                && group.by_partition.get(other).is_some_and(|summary| summary.count() > credits.min(DENSE) as usize)
        };
        let mut unread = group.unread.range((turn.rank, Partition::flow(0))..);
        let read_until = unread.find(|(_, other)| is_denser(other)).map_or(i64::MAX, |(rank, _)| *rank);

        let is_valid = |known: &Horizon| known.credits_left > 0 && (known.first..=known.last).contains(&turn.rank);
        let known = group.horizon.get().filter(is_valid);
        let Some(mut horizon) = known.or_else(|| self.find_horizon(turn, offered)) else { return read_until };

        horizon.credits_left = horizon.credits_left.saturating_sub(credits);
        group.horizon.set(Some(horizon));
        horizon.last.min(read_until)
    }

    /// Computes the horizon. Returns `None` if the backlog is too short to need one.
    fn find_horizon(&self, turn: &NextQueue, offered: &CapabilitySet) -> Option<Horizon> {
        let mut oldest = OldestRuns::default();
        for group in self.fitting(&turn.group.lane_id, offered) {
            for (best, summary) in group.in_order() {
                if !oldest.accepts(best) {
                    break;
                }
                oldest.merge(&summary.runs);
            }
        }
        Some(Horizon { first: turn.rank, last: oldest.last()?.max(turn.rank), credits_left: REUSED_FOR })
    }
}

/// The fewest oldest runs that together exceed [`PASSED_MAX`].
#[derive(Default)]
struct OldestRuns {
    runs: BinaryHeap<(i64, usize)>,
    total: usize,
}

impl OldestRuns {
    /// Returns the last rank, once there are enough executions.
    fn last(&self) -> Option<i64> {
        self.runs.peek().filter(|_| self.total > PASSED_MAX).map(|(rank, _)| *rank)
    }

    /// Returns true if executions of this rank would be among the oldest.
    fn accepts(&self, rank: i64) -> bool {
        self.last().is_none_or(|last| rank < last)
    }

    /// Adds one partition's runs, and drops the newest runs that are no longer needed to exceed the limit.
    fn merge(&mut self, ascending: &[(i64, usize)]) {
        for &(rank, count) in ascending {
            if !self.accepts(rank) {
                return;
            }
            self.runs.push((rank, count));
            self.total += count;

            while let Some(&(_, newest)) = self.runs.peek().filter(|(_, newest)| self.total - newest > PASSED_MAX) {
                self.total -= newest;
                self.runs.pop();
            }
        }
    }
}
