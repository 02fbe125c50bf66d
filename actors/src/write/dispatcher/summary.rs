//! Describes the ready work that one partition has in one [group](leasehold_backend::ReadyGroup).
//!
//! The dispatcher compares these summaries to choose the partition for each claim, without seeing the executions. A
//! summary counts them by priority [band](leasehold_core::record::band), and lists the first of them by
//! [rank](leasehold_core::record::Execution::rank). It also says which ones a worker may prefetch, that is, claim
//! before it has a free slot.

use leasehold_contract::CREDITS_MAX;
use leasehold_core::record::band;

/// The most ranks that a summary lists. One poll cannot take more.
const RANKS_MAX: usize = CREDITS_MAX as usize;

/// The demands of an execution on the worker that claims it, in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Demand {
    /// Any worker may prefetch it.
    #[default]
    Nothing,
    /// A worker that prefetches it must add the wait to its timeout.
    ExtendedTimeout,
    /// It needs a free slot, because it must start as soon as it is claimed.
    Slot,
}

/// The ready executions of a partition in one group, counted by priority.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueSummary {
    /// The best rank and the number of executions of each priority, most urgent first.
    pub(crate) levels: Vec<(i64, usize)>,
    /// The rank after which the partition has not read the store yet. Lower priorities wait for that read.
    pub(crate) unread: Option<i64>,
    /// True if an execution may have a budget or a quota.
    pub(crate) has_limit: bool,
    /// The highest demand that one of its executions may have.
    pub(crate) demand: Demand,
    /// The number of executions that must not be prefetched. If prefetching emptied the window, claims for free slots
    /// would go to other partitions and overtake the work that this one has not read yet.
    pub(crate) kept_for_slots: usize,
    /// True in a fair lane, where a claim ends as soon as another partition has a lower rank.
    pub(crate) is_fair: bool,
    /// The first executions as `(rank, count)` pairs, called *runs*. The ranks 5, 5, 7 are `[(5, 2), (7, 1)]`.
    pub(crate) runs: Vec<(i64, usize)>,
}

impl QueueSummary {
    /// Adds executions of one priority.
    pub(crate) fn add(&mut self, rank: i64, count: usize) {
        match self.levels.binary_search_by_key(&band(rank), |(best, _)| band(*best)) {
            Ok(at) => self.levels[at] = (self.levels[at].0.min(rank), self.levels[at].1 + count),
            Err(at) => self.levels.insert(at, (rank, count)),
        }
    }

    /// Sets `runs` from the lowest ranks of the queues, each of which must be in ascending order.
    pub(crate) fn name(&mut self, queues: impl Iterator<Item = impl Iterator<Item = i64>>) {
        let mut ranks: Vec<_> = queues.flat_map(|queue| queue.take(RANKS_MAX)).collect();
        ranks.sort_unstable();
        ranks.truncate(RANKS_MAX);
        self.runs = ranks.chunk_by(i64::eq).map(|run| (run[0], run.len())).collect();
    }

    /// Subtracts the first `count` executions, and advances the best rank to the next run.
    pub(crate) fn take(&mut self, count: usize) {
        subtract(&mut self.levels, count);
        let Some(ended) = subtract(&mut self.runs, count) else { return };
        let next = self.runs.first().map_or(ended, |(rank, _)| *rank);
        if let Some((best, _)) = self.levels.first_mut().filter(|(best, _)| band(*best) == band(next)) {
            *best = next.max(*best);
        }
    }

    /// Returns true if a claim must compare its executions one by one with those of other partitions.
    pub(crate) const fn interleaves(&self) -> bool {
        self.is_fair && !self.runs.is_empty()
    }

    /// Returns the best rank.
    pub(crate) fn rank(&self) -> Option<i64> {
        self.levels.first().map(|(rank, _)| *rank)
    }

    /// Counts the executions up to and including a band.
    pub(crate) fn count_until(&self, floor: i64) -> usize {
        self.levels.iter().take_while(|(rank, _)| band(*rank) <= floor).map(|(_, count)| count).sum()
    }

    /// Counts the executions up to and including a rank. Those that `runs` omits count as part of the last run.
    pub(crate) fn count_within(&self, horizon: i64) -> usize {
        if self.runs.last().is_none_or(|(rank, _)| *rank <= horizon) {
            return self.count();
        }
        self.runs.iter().take_while(|(rank, _)| *rank <= horizon).map(|(_, count)| count).sum()
    }

    /// Counts the executions that may go to a worker without a free slot.
    pub(crate) fn count_prefetchable(&self) -> usize {
        self.count().saturating_sub(self.kept_for_slots)
    }

    pub(crate) fn count(&self) -> usize {
        self.count_until(i64::MAX)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.levels.is_empty() && self.unread.is_none()
    }

    /// Returns the summary of so many executions of one rank.
    #[cfg(test)]
    pub(super) fn of(rank: i64, count: usize) -> Self {
        Self { levels: vec![(rank, count)], ..Self::default() }
    }
}

/// Subtracts executions from the front of a list. Returns the rank of the last entry that it removes.
fn subtract(list: &mut Vec<(i64, usize)>, mut count: usize) -> Option<i64> {
    let mut ended = 0;
    for (_, left) in list.iter_mut() {
        if *left > count {
            *left -= count;
            break;
        }
        count -= *left;
        ended += 1;
    }
    list.drain(..ended).next_back().map(|(rank, _)| rank)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rank_after(summary: &mut QueueSummary, count: usize) -> Option<i64> {
        summary.take(count);
        summary.rank()
    }

    #[test]
    fn a_fair_summary_rises_with_each_named_rank() {
        let mut summary = QueueSummary { is_fair: true, ..QueueSummary::of(1, 6) };
        summary.name([vec![1, 4, 9], vec![1, 7]].into_iter().map(Vec::into_iter));
        assert!(summary.interleaves());
        assert_eq!([1, 1, 3].map(|count| rank_after(&mut summary, count)), [1, 4, 9].map(Some));
        assert!(!summary.interleaves());
        assert_eq!(rank_after(&mut summary, 1), None);
    }

    #[test]
    fn a_plain_summary_counts_its_executions_up_to_a_rank() {
        let mut summary = QueueSummary::of(1, 5);
        summary.name([[1, 1, 2, 50, 50].into_iter()].into_iter());
        assert!(!summary.interleaves());
        assert_eq!([1, 49, 50].map(|horizon| summary.count_within(horizon)), [2, 3, 5]);
        assert_eq!([1, 2, 2].map(|count| rank_after(&mut summary, count)), [Some(1), Some(50), None]);
    }
}
