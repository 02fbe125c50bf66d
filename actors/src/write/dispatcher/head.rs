//! Describes the ready work that one partition has in one group.

use leasehold_core::record::band;

/// The most ranks that a head names.
const RANKS_MAX: usize = 256;

/// A plain head gives so many executions under its first rank. A worker with more credits then goes on to the older
/// work of other partitions, and does not outrun what this one has read ahead.
const BURST: usize = 32;

/// The ready executions of a partition in one group, counted by priority.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The best rank and the number of executions of each priority, most urgent first.
    pub(crate) levels: Vec<(i64, usize)>,
    /// The rank behind which the partition has yet to read. Lower priorities wait for that.
    pub(crate) unread: Option<i64>,
    /// True if an execution may have a budget or a quota.
    pub(crate) has_limit: bool,
    /// True if an execution may have to start at its claim, and so must not be prefetched.
    pub(crate) needs_slot: bool,
    /// True in a fair lane, where a claim ends as soon as another partition has a lower rank.
    pub(crate) is_fair: bool,
    /// The first executions as ascending runs, each a rank and a count. The head's rank rises when a run ends.
    pub(crate) runs: Vec<(i64, usize)>,
}

impl Head {
    /// Adds executions of one priority.
    pub(crate) fn add(&mut self, rank: i64, count: usize) {
        match self.levels.binary_search_by_key(&band(rank), |(best, _)| band(*best)) {
            Ok(at) => self.levels[at] = (self.levels[at].0.min(rank), self.levels[at].1 + count),
            Err(at) => self.levels.insert(at, (rank, count)),
        }
    }

    /// Adds a run for each of the ascending ranks of a fair lane.
    pub(crate) fn name(&mut self, ranks: impl Iterator<Item = i64>) {
        self.is_fair = true;
        self.runs.extend(ranks.take(RANKS_MAX).map(|rank| (rank, 1)));
        self.runs.sort_unstable();
        self.runs.truncate(RANKS_MAX);
    }

    /// Splits the ascending ranks of a plain lane into two runs, the burst and the rest.
    pub(crate) fn end_burst(&mut self, mut ranks: impl Iterator<Item = i64>) {
        if self.runs.is_empty()
            && let Some((first, behind)) = ranks.next().zip(ranks.nth(BURST - 1))
        {
            self.runs = vec![(first, BURST), (behind, usize::MAX)];
        }
    }

    /// Subtracts the first executions.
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

    pub(crate) fn count(&self) -> usize {
        self.count_until(i64::MAX)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.levels.is_empty() && self.unread.is_none()
    }

    /// Returns the head of so many executions of one rank.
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
    use leasehold_core::record::RANK_PER_PRIORITY;

    fn rank_after(head: &mut Head, count: usize) -> Option<i64> {
        head.take(count);
        head.rank()
    }

    #[test]
    fn a_fair_head_rises_with_each_named_rank() {
        let mut head = Head::of(1, 6);
        head.name([1, 4, 9].into_iter());
        head.name([1, 7].into_iter());
        assert!(head.interleaves());
        assert_eq!([1, 1, 3].map(|count| rank_after(&mut head, count)), [1, 4, 9].map(Some));
        assert!(!head.interleaves());
        assert_eq!(rank_after(&mut head, 1), None);
    }

    #[test]
    fn a_plain_head_rises_once_and_only_within_its_priority() {
        for (first, behind) in [(1, 33), (1 + RANK_PER_PRIORITY, 1)] {
            let mut head = Head::of(1, 100);
            head.end_burst(first..first + 100);
            assert!(!head.interleaves());
            assert_eq!([31, 1, 40].map(|count| rank_after(&mut head, count)), [1, behind, behind].map(Some));
        }
    }
}
