//! Orders the ready work that partitions advertise, lowest [rank](leasehold_core::record::Execution::rank) first, and
//! lets lanes take turns.
//!
//! The dispatcher uses this order to choose the partition for each claim. Each partition sends one
//! [summary](super::summary) for each [group](leasehold_backend::ReadyGroup). Priorities are compared by
//! [band](leasehold_core::record::band), and `offered` is always the set of capabilities that the worker has.
//!
//! A *turn* is the choice of one lane, and of its best summary, for a worker's next claim. A worker's lanes alternate,
//! so that a busy lane cannot starve the others.
//!
//! A partition holds only the start of each queue in memory. The *unread* rest may have more work of the same priority,
//! so less urgent work must wait until that rest has been read.

mod horizon;

use super::needs::Need;
use super::summary::{Demand, QueueSummary};
use crate::shared::workers::URGENT_TURNS;
use horizon::Horizon;
use leasehold_backend::ReadyGroup;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{RANK_PER_PRIORITY, band, last_of_band};
use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most entries that a node advertises to its peers.
const NEEDS_MAX: usize = 4096;

/// The most priorities of one group that a node advertises. The response to each claim lists the next ones.
const LEVELS_MAX: usize = 128;

/// The summaries of all partitions for one lane and one set of required capabilities.
#[derive(Debug)]
struct Group {
    shared: Arc<ReadyGroup>,
    /// The best rank of each partition.
    ranked: BTreeSet<(i64, Partition)>,
    /// The rank after which each partition has not read the store yet.
    unread: BTreeSet<(i64, Partition)>,
    by_partition: BTreeMap<Partition, QueueSummary>,
    /// The number of its summaries that have several priorities.
    mixed: usize,
    /// The turns that went to other lanes since this group's last one. A new group starts with a count of 1.
    passed: Cell<u32>,
    /// True until its first turn.
    is_new: Cell<bool>,
    /// The best band of which other nodes know.
    announced: Cell<i64>,
    /// The cached last rank that a claim may take without overtaking too much older work.
    horizon: Cell<Option<Horizon>>,
}

impl Group {
    /// Gives this group the turn, and resets its count of missed turns.
    fn serve(&self, rank: i64, partition: Partition, most: usize) -> NextQueue {
        self.is_new.set(false);
        self.passed.set(0);
        NextQueue { group: self.shared.clone(), partition, rank, most }
    }

    /// Adds a partition's summary to the indexes. Any earlier one must have been removed with [`Self::take`].
    fn put(&mut self, partition: Partition, summary: QueueSummary) {
        self.mixed += usize::from(summary.levels.len() > 1);
        self.ranked.extend(summary.rank().map(|rank| (rank, partition)));
        self.unread.extend(summary.unread.map(|rank| (rank, partition)));
        self.by_partition.extend((!summary.is_empty()).then_some((partition, summary)));
    }

    /// Removes a partition's summary from the indexes, and returns it.
    fn take(&mut self, partition: Partition) -> Option<QueueSummary> {
        let summary = self.by_partition.remove(&partition)?;
        self.mixed -= usize::from(summary.levels.len() > 1);
        for (ranks, rank) in [(&mut self.ranked, summary.rank()), (&mut self.unread, summary.unread)] {
            ranks.remove(&(rank.unwrap_or_default(), partition));
        }
        Some(summary)
    }

    /// Returns true if each summary has a single priority, and none is less urgent than the band `last`.
    fn ends_with(&self, last: i64) -> bool {
        self.mixed == 0 && self.ranked.last().is_none_or(|(rank, _)| band(*rank) <= last)
    }

    /// Iterates over its summaries with their ranks, best first.
    fn in_order(&self) -> impl Iterator<Item = (i64, &QueueSummary)> {
        self.ranked.iter().filter_map(|(rank, partition)| Some((*rank, self.by_partition.get(partition)?)))
    }

    /// Returns the band of its best summary.
    fn band(&self) -> i64 {
        self.ranked.first().map_or(i64::MAX, |(rank, _)| band(*rank))
    }
}

/// Returns the last band that may be claimed before the groups are read further.
fn read_until<'a>(groups: impl Iterator<Item = &'a Group>) -> i64 {
    groups.filter_map(|state| state.unread.first()).map(|(rank, _)| band(*rank)).min().unwrap_or(i64::MAX)
}

/// The best summary of a lane for one worker: its rank, partition and group.
type Candidate<'a> = (i64, Partition, &'a Group);

/// The summary whose turn it is.
#[derive(Debug)]
pub struct NextQueue {
    pub group: Arc<ReadyGroup>,
    pub partition: Partition,
    pub rank: i64,
    /// The most executions to claim: 1 while another urgent lane awaits its first turn, and otherwise unlimited.
    pub most: usize,
}

/// The executions that a turn takes from one partition.
pub struct Portion {
    pub partition: Partition,
    /// The best rank.
    pub rank: i64,
    pub count: u32,
    /// True if one of the executions may have a budget or a quota.
    pub has_limit: bool,
}

/// Summaries of all partitions.
#[derive(Debug, Default)]
pub struct Summaries {
    lanes: BTreeMap<LaneId, BTreeMap<CapabilitySet, Group>>,
    /// True if a group may have more urgent work than the other nodes have been told.
    has_news: bool,
}

impl Summaries {
    /// Replaces a partition's summary in a group. `None` or an empty summary removes it.
    pub fn set(&mut self, partition: Partition, group: ReadyGroup, summary: Option<QueueSummary>) {
        let Some(summary) = summary.filter(|summary| !summary.is_empty()) else {
            return self.took(partition, &group, None);
        };
        let groups = self.lanes.entry(group.lane_id.clone()).or_default();
        let state = groups.entry(group.requirements.clone()).or_insert_with(|| Group {
            shared: Arc::new(group),
            ranked: BTreeSet::new(),
            unread: BTreeSet::new(),
            by_partition: BTreeMap::new(),
            mixed: 0,
            passed: Cell::new(1),
            is_new: Cell::new(true),
            announced: Cell::new(i64::MAX),
            horizon: Cell::new(None),
        });

        state.take(partition);
        state.put(partition, summary);
        self.has_news |= state.band() < state.announced.get();
    }

    /// Subtracts `taken` executions from a summary, or removes the summary for `None`. The result is an estimate
    /// until the partition advertises again.
    pub fn took(&mut self, partition: Partition, group: &ReadyGroup, taken: Option<usize>) {
        let Some(groups) = self.lanes.get_mut(&group.lane_id) else { return };
        if let Some(state) = groups.get_mut(&group.requirements) {
            if let Some((mut summary, taken)) = state.take(partition).zip(taken) {
                summary.take(taken);
                state.put(partition, summary);
            }
            if state.by_partition.is_empty() {
                groups.remove(&group.requirements);
            }
        }
        if groups.is_empty() {
            self.lanes.remove(&group.lane_id);
        }
    }

    /// Removes all summaries of a partition.
    pub fn forget(&mut self, partition: Partition) {
        for groups in self.lanes.values_mut() {
            groups.retain(|_, state| {
                state.take(partition);
                !state.by_partition.is_empty()
            });
        }
        self.lanes.retain(|_, groups| !groups.is_empty());
    }

    /// Iterates over the groups of a lane whose requirements a worker meets.
    fn fitting<'a, 'o>(
        &'a self,
        lane: &LaneId,
        offered: &'o CapabilitySet,
    ) -> impl Iterator<Item = &'a Group> + use<'a, 'o> {
        let groups = self.lanes.get(lane).into_iter().flat_map(BTreeMap::values);
        groups.filter(move |state| state.shared.requirements.is_subset_of(offered))
    }

    /// Returns the last band of a lane that a worker may get before the lane is read further.
    pub fn read_until(&self, lane: &LaneId, offered: &CapabilitySet) -> i64 {
        read_until(self.fitting(lane, offered))
    }

    /// Returns the best summary of a lane that a worker can do, unless more urgent work may be unread.
    fn entrant(&self, lane: &LaneId, offered: &CapabilitySet) -> Option<Candidate<'_>> {
        self.fitting(lane, offered)
            .filter_map(|state| state.ranked.first().map(|(rank, partition)| (*rank, *partition, state)))
            .min_by_key(|(rank, partition, _)| (*rank, *partition))
            .filter(|(rank, ..)| band(*rank) <= self.read_until(lane, offered))
    }

    /// Returns the band of the next work in a worker's lanes, if that band is the same in all lanes and all of that
    /// work may be prefetched, which means claimed before the worker has a free slot.
    ///
    /// One lane that needs a slot stops all, because the others would never leave a slot free for it.
    /// So does a less urgent lane, whose tasks would never reach the front of the worker's queue.
    pub(crate) fn prefetch_band(&self, lanes: &[LaneId], offered: &CapabilitySet, allows: Demand) -> Option<i64> {
        let best = band(self.best(lanes, offered)?.0);
        let may_prefetch = |(rank, partition, state): Candidate<'_>| {
            let summary = state.by_partition.get(&partition);
            let passes_unread = state.unread.first().is_some_and(|(unread, _)| *unread < rank);
            band(rank) == best
                && !passes_unread
                && summary.is_some_and(|summary| summary.demand <= allows && summary.count_prefetchable() > 0)
        };
        lanes.iter().filter_map(|lane| self.entrant(lane, offered)).all(may_prefetch).then_some(best)
    }

    /// Returns true unless a worker's backlog is known to have less urgent work than this band.
    pub fn ends_with(&self, lanes: &[LaneId], offered: &CapabilitySet, last: i64) -> bool {
        lanes.iter().flat_map(|lane| self.fitting(lane, offered)).all(|state| state.ends_with(last))
    }

    /// Returns true if a worker's backlog has more than `count` executions up to and including a band.
    pub fn has_more_than(&self, count: usize, lanes: &[LaneId], offered: &CapabilitySet, last: i64) -> bool {
        let groups = lanes.iter().flat_map(|lane| self.fitting(lane, offered));
        let mut summaries = groups.flat_map(|state| state.in_order().take_while(|(rank, _)| band(*rank) <= last));
        summaries.try_fold(count, |left, (_, summary)| left.checked_sub(summary.count_until(last))).is_none()
    }

    /// Gives one of a worker's lanes its turn.
    ///
    /// The lanes whose best work has the highest priority alternate. A less urgent lane competes too once it has missed
    /// [`URGENT_TURNS`] turns.
    pub fn turn(&self, lanes: &[LaneId], offered: &CapabilitySet) -> Option<NextQueue> {
        if let [lane] = lanes {
            return self
                .entrant(lane, offered)
                .map(|(rank, partition, group)| group.serve(rank, partition, usize::MAX));
        }

        let entrants = || lanes.iter().filter_map(|lane| self.entrant(lane, offered));
        let best = entrants().map(|(rank, ..)| rank).min()?;
        let is_urgent = |rank: i64| band(rank) == band(best);
        let (rank, partition, group) = entrants()
            .filter(|(rank, _, state)| is_urgent(*rank) || state.passed.get() >= URGENT_TURNS)
            // The lane that has missed the most turns goes first.
            .min_by_key(|(rank, partition, state)| (Reverse(state.passed.get()), *rank, *partition))?;

        // Count a missed turn for every lane. `serve` then resets the count of the chosen one.
        group.is_new.set(false);
        let mut most = usize::MAX;
        for (rank, _, state) in entrants() {
            state.passed.set(state.passed.get().saturating_add(1));
            if is_urgent(rank) && state.is_new.get() {
                // A batch must not take all slots before each lane has had one.
                most = 1;
            }
        }
        Some(group.serve(rank, partition, most))
    }

    /// Records that a worker's local lanes lose a turn to another node. Returns false, and records nothing, if one of
    /// them has already missed [`URGENT_TURNS`].
    pub fn miss_turn(&self, lanes: &[LaneId], offered: &CapabilitySet) -> bool {
        let missed = || lanes.iter().filter_map(|lane| self.entrant(lane, offered)).map(|(.., state)| &state.passed);
        if missed().any(|passed| passed.get() >= URGENT_TURNS) {
            return false;
        }

        for passed in missed() {
            passed.set(passed.get() + 1);
        }
        true
    }

    /// Returns the best band that a worker could get from any other summary than the turn's, or from unread work.
    pub fn rival(&self, turn: &NextQueue, lanes: &[LaneId], offered: &CapabilitySet) -> i64 {
        let best = |state: &Group| {
            let is_own = Arc::ptr_eq(&state.shared, &turn.group);
            let other = state.ranked.iter().find(|(_, partition)| !is_own || *partition != turn.partition);
            other.into_iter().chain(state.unread.first()).map(|(rank, _)| band(*rank)).min()
        };
        lanes.iter().flat_map(|lane| self.fitting(lane, offered)).filter_map(best).min().unwrap_or(i64::MAX)
    }

    /// Returns the summary of a turn.
    pub fn summary(&self, turn: &NextQueue) -> Option<&QueueSummary> {
        self.group(&turn.group)?.by_partition.get(&turn.partition)
    }

    fn group(&self, group: &ReadyGroup) -> Option<&Group> {
        self.lanes.get(&group.lane_id)?.get(&group.requirements)
    }

    /// Iterates over the summaries of a group.
    pub fn of_group(&self, group: &ReadyGroup) -> impl Iterator<Item = (&Partition, &QueueSummary)> {
        self.group(group).into_iter().flat_map(|state| &state.by_partition)
    }

    /// Returns the lowest rank of a group in the band of `near`.
    pub fn lowest(&self, group: &ReadyGroup, near: i64) -> Option<i64> {
        let state = self.group(group)?;
        // The first rank of the band, paired with the lowest partition.
        let from = (last_of_band(near) - RANK_PER_PRIORITY + 1, Partition::flow(0));
        let firsts = [&state.ranked, &state.unread].into_iter().filter_map(|ranks| ranks.range(from..).next());
        firsts.map(|(rank, _)| *rank).min().filter(|rank| band(*rank) == band(near))
    }

    /// Subtracts up to `most` of the lowest ranks in a turn's group and band, and counts them by partition.
    pub fn take_lowest(&mut self, turn: &NextQueue, offered: &CapabilitySet, most: u32) -> Vec<Portion> {
        let mut portions: Vec<Portion> = Vec::new();
        for _ in 0..most {
            let Some((rank, partition, state)) = self.entrant(&turn.group.lane_id, offered) else { break };
            if band(rank) != band(turn.rank) || state.shared != turn.group {
                break;
            }

            let has_limit = state.by_partition.get(&partition).is_some_and(|summary| summary.has_limit);
            match portions.iter_mut().find(|portion| portion.partition == partition) {
                Some(portion) => portion.count += 1,
                None => portions.push(Portion { partition, rank, count: 1, has_limit }),
            }
            self.took(partition, &turn.group, Some(1));
        }
        portions
    }

    /// Lists the queues of a lane whose summary ranks after `rank`, in ascending order.
    pub fn queues(&self, lane: &LaneId, rank: i64) -> Vec<(Arc<ReadyGroup>, Partition)> {
        let mut queues = Vec::new();
        for state in self.lanes.get(lane).into_iter().flat_map(BTreeMap::values) {
            let later = state.by_partition.iter().filter(|(_, summary)| summary.rank() > Some(rank));
            queues.extend(later.map(|(partition, _)| (state.shared.clone(), *partition)));
        }
        queues
    }

    /// Returns the best rank that a worker can get, with its partition.
    pub fn best(&self, lanes: &[LaneId], offered: &CapabilitySet) -> Option<(i64, Partition)> {
        lanes.iter().filter_map(|lane| self.entrant(lane, offered)).map(|(rank, partition, _)| (rank, partition)).min()
    }

    /// Returns true if a group has appeared or become more urgent since the last call, and still has that work.
    pub fn announce(&mut self) -> bool {
        if !std::mem::take(&mut self.has_news) {
            return false;
        }

        let mut is_more_urgent = false;
        for group in self.lanes.values().flat_map(BTreeMap::values) {
            let previous = group.announced.replace(group.band());
            is_more_urgent |= group.band() < previous;
        }
        is_more_urgent
    }

    /// Lists the ready work to advertise to other nodes, with one entry for each group and priority. The first priority
    /// of every group goes before the second of any, so that truncating the list drops the lower priorities.
    pub(crate) fn needs(&self) -> Vec<Need> {
        let mut needs = Vec::new();
        for groups in self.lanes.values() {
            let floor = read_until(groups.values());
            for state in groups.values() {
                // If the urgent work is gone, note that, so that its return is announced as news.
                state.announced.set(state.announced.get().max(state.band()));

                let mut all = QueueSummary::default();
                for summary in state.by_partition.values() {
                    all.has_limit |= summary.has_limit;
                    summary.levels.iter().for_each(|(rank, count)| all.add(*rank, *count));
                    all.levels.truncate(LEVELS_MAX);
                }

                let need = |(rank, count): (i64, usize)| {
                    let ReadyGroup { lane_id, requirements } = (*state.shared).clone();
                    Need { lane_id, requirements, rank, count: count as u32, has_limit: all.has_limit }
                };
                needs.extend(all.levels.iter().copied().filter(|(rank, _)| band(*rank) <= floor).map(need).enumerate());
            }
        }

        needs.sort_by_key(|(level, need)| (*level, need.rank));
        needs.into_iter().map(|(_, need)| need).take(NEEDS_MAX).collect()
    }

    /// Iterates over the lanes that have work.
    pub fn lanes(&self) -> impl Iterator<Item = &LaneId> {
        self.lanes.keys()
    }

    pub fn has_lane(&self, lane: &LaneId) -> bool {
        self.lanes.contains_key(lane)
    }

    /// Returns true if no partition advertises work.
    pub fn is_empty(&self) -> bool {
        self.lanes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(lane: &'static str, required: &[&str]) -> ReadyGroup {
        ReadyGroup {
            lane_id: LaneId::new(lane),
            requirements: CapabilitySet::parse_required(required.iter().copied()).unwrap(),
        }
    }

    fn offer(tokens: &[&str]) -> CapabilitySet {
        CapabilitySet::parse_offered(tokens.iter().copied()).unwrap()
    }

    #[test]
    fn the_lowest_rank_is_served_first_whatever_its_partition() {
        let mut summaries = Summaries::default();
        summaries.set(Partition::flow(1), group("a", &[]), Some(QueueSummary::of(50, 3)));
        summaries.set(Partition::flow(2), group("a", &[]), Some(QueueSummary::of(-10, 1)));
        let best = summaries.turn(&[LaneId::new("a")], &offer(&[])).unwrap();
        assert_eq!((best.partition.index, best.rank), (2, -10));
    }

    #[test]
    fn news_names_the_4096_groups_with_the_best_ranks() {
        let mut summaries = Summaries::default();
        for rank in (0..=4096).rev() {
            summaries.set(Partition::flow(0), group("a", &[&format!("c{rank}")]), Some(QueueSummary::of(rank, 1)));
        }
        assert!(summaries.needs().iter().map(|need| need.rank).eq(0..4096));
    }

    #[test]
    fn work_a_worker_cannot_do_hides_nothing() {
        let mut summaries = Summaries::default();
        summaries.set(Partition::flow(1), group("a", &["gpu"]), Some(QueueSummary::of(-100, 5)));
        summaries.set(Partition::flow(2), group("a", &[]), Some(QueueSummary::of(0, 1)));
        let lanes = [LaneId::new("a")];
        assert_eq!(summaries.turn(&lanes, &offer(&[])).unwrap().partition, Partition::flow(2));
        assert_eq!(summaries.turn(&lanes, &offer(&["gpu"])).unwrap().partition, Partition::flow(1));
        assert!(summaries.turn(&[LaneId::new("b")], &offer(&["gpu"])).is_none());
    }

    #[test]
    fn lanes_alternate_at_equal_priority_and_a_lower_one_gets_every_ninth_turn() {
        for (rank, expected) in [(86_400_000, "ababababababababab"), (RANK_PER_PRIORITY, "aaaaaaabaaaaaaaaba")] {
            let mut summaries = Summaries::default();
            summaries.set(Partition::flow(1), group("a", &[]), Some(QueueSummary::of(0, 99)));
            summaries.set(Partition::flow(2), group("b", &[]), Some(QueueSummary::of(rank, 99)));
            let lanes = ["b", "a"].map(LaneId::new);
            let turns = (0..18).map(|_| summaries.turn(&lanes, &offer(&[])).unwrap().group.lane_id.to_string());
            assert_eq!(turns.collect::<String>(), expected);
        }
    }

    #[test]
    fn what_was_taken_is_not_offered_again() {
        let mut summaries = Summaries::default();
        summaries.set(Partition::flow(1), group("a", &[]), Some(QueueSummary::of(0, 2)));
        summaries.took(Partition::flow(1), &group("a", &[]), Some(2));
        assert!(summaries.is_empty());
    }

    #[test]
    fn a_partition_that_is_gone_leaves_nothing_behind() {
        let mut summaries = Summaries::default();
        summaries.set(Partition::flow(1), group("a", &[]), Some(QueueSummary::of(0, 2)));
        summaries.set(Partition::flow(1), group("b", &["x"]), Some(QueueSummary::of(0, 2)));
        summaries.forget(Partition::flow(1));
        assert!(summaries.is_empty());
    }
}
