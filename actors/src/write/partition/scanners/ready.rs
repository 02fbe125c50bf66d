//! Holds the ready work of a partition by [group](leasehold_backend::ReadyGroup), and tracks what the dispatcher knows
//! of it.
//!
//! Only the start of each group's queue is in memory, in a [`Window`]. It is ordered by
//! [rank](leasehold_core::record::Execution::rank), and so by priority [band](leasehold_core::record::band).
//!
//! The partition offers the dispatcher a [`QueueSummary`] for each group, and marks a group as dirty when its summary
//! may have changed since the last offer.
//!
//! An execution with a `grant` is reserved for one named worker, so the window leaves it out.

mod offers;

use super::window::Window;
use crate::env::EngineOptions;
use crate::write::dispatcher::{Demand, QueueSummary};
use crate::write::messages::ClaimRequest;
use crate::write::partition::commit::record_cache::RecordCache;
use leasehold_backend::ReadyGroup;
use leasehold_contract::{may_be_prefetched, next_timeout_ms};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use leasehold_core::record::{Execution, band};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::RangeFrom;
use std::sync::Arc;
use uuid::Uuid;

/// The rank and id of an execution.
type Key = (i64, Uuid);

/// The ready queues of one partition.
#[derive(Default)]
pub(crate) struct Ready {
    /// The most entries in one window.
    capacity: usize,
    /// The length of a queue's first scan.
    preview: usize,
    /// True if executions with lost leases are offered again, which requires the `automatic` option.
    offers_reclaims: bool,
    windows: BTreeMap<ReadyGroup, Window<Key>>,
    /// Groups with stored work whose lane has had no worker yet. They have no window.
    unread: BTreeSet<ReadyGroup>,
    /// Executions whose lease was lost, and that another worker may claim. All of them are in memory.
    reclaimable: BTreeMap<ReadyGroup, BTreeSet<Key>>,
    /// Candidates of claims that wait for records or admission.
    reserved: HashSet<Uuid>,
    /// Groups in which an execution has had a limit since they were last empty.
    with_limit: BTreeSet<ReadyGroup>,
    /// The key of each group's last execution that must not be prefetched, until the queue has passed it.
    needing_slots: BTreeMap<ReadyGroup, Key>,
    /// The same for an execution that may be prefetched, but has a timeout.
    with_timeout: BTreeMap<ReadyGroup, Key>,
    /// Lanes that are known to be paused or disabled.
    closed_lanes: BTreeSet<LaneId>,
    /// Lanes with fairness settings, and whether fairness is on.
    fair_lanes: BTreeMap<LaneId, bool>,
    /// The summaries last sent to the dispatcher.
    offered: BTreeMap<ReadyGroup, QueueSummary>,
    dirty: BTreeSet<ReadyGroup>,
}

/// A scan that a window has asked for.
pub(crate) struct Refill {
    pub group: Arc<ReadyGroup>,
    /// The key after which to read, or `None` for the start of the queue.
    pub after: Option<Key>,
    /// The number of executions to read.
    pub asked: usize,
    /// True if nothing of this queue has been read yet.
    pub is_first: bool,
}

/// Returns the length of a queue's first scan. It is short, because a lane's first worker waits for the first scans of
/// all partitions, although few of them hold the oldest work.
fn preview_length(options: &EngineOptions) -> usize {
    /// The total number of records that the first scans of all partitions read.
    const TOTAL: usize = 12_288;
    let share = TOTAL / usize::from(options.partitions.num_flow_partitions).max(1);

    // Prefetching leaves an eighth of the window for workers with free slots. Read at least one claim more than that.
    share.max(options.ready_window / 8 + options.claim_batch as usize).max(1)
}

pub(crate) fn group_of(execution: &Execution) -> ReadyGroup {
    ReadyGroup { lane_id: execution.lane_id.clone(), requirements: execution.spec.requirements.clone() }
}

fn key_of(execution: &Execution) -> Key {
    (execution.rank(), execution.id.uuid())
}

/// Returns a ready execution's group and key. An execution reserved by a grant has none until the grant expires.
fn position_of(execution: &Execution) -> Option<(ReadyGroup, Key)> {
    (execution.vector().is_eligible() && execution.grant.is_none()).then(|| (group_of(execution), key_of(execution)))
}

/// Returns the range of groups that starts with the first group of a lane.
fn from_lane(lane: &LaneId) -> RangeFrom<ReadyGroup> {
    ReadyGroup { lane_id: lane.clone(), requirements: CapabilitySet::EMPTY }..
}

/// Methods that keep the queues in step with the records.
impl Ready {
    pub fn new(options: &EngineOptions) -> Self {
        Self {
            capacity: options.ready_window,
            preview: preview_length(options),
            offers_reclaims: options.automatic,
            ..Self::default()
        }
    }

    /// Returns the state for the next generation, which has no work but keeps the properties of groups and lanes.
    ///
    /// All offered groups become dirty, so that the next offer withdraws them from the dispatcher.
    pub fn successor(&mut self, options: &EngineOptions) -> Self {
        let mut old = std::mem::take(self);
        old.dirty.extend(old.offered.keys().cloned());
        Self {
            with_limit: old.with_limit,
            needing_slots: old.needing_slots,
            with_timeout: old.with_timeout,
            closed_lanes: old.closed_lanes,
            fair_lanes: old.fair_lanes,
            offered: old.offered,
            dirty: old.dirty,
            ..Self::new(options)
        }
    }

    /// Registers the groups that recovery found, and forgets which lanes were closed or fair.
    pub fn recover(&mut self, groups: Vec<ReadyGroup>) {
        self.closed_lanes.clear();
        self.fair_lanes.clear();
        self.unread = groups.into_iter().collect();
    }

    /// Registers a claimed execution that recovery found.
    pub fn inherit(&mut self, execution: &Execution) {
        self.follow_reclaimable(execution, true);
    }

    /// Updates the windows for a staged change.
    pub fn follow(&mut self, old: Option<&Execution>, new: Option<&Execution>, commit: u64) {
        let before = old.and_then(position_of);
        let after = new.and_then(position_of);
        if let Some(execution) = new.filter(|_| after.is_some()) {
            self.note_restrictions(execution);
        }

        if before != after {
            if let Some((group, key)) = before {
                self.open_group(&group);
                if let Some(window) = self.windows.get_mut(&group) {
                    window.remove(key, commit);
                }
                self.dirty.insert(group);
            }
            if let Some((group, key)) = after {
                self.open_group(&group);
                self.windows.entry(group.clone()).or_insert_with(|| Window::empty(self.capacity)).insert(key, commit);
                self.dirty.insert(group);
            }
        }

        if let Some(execution) = old {
            self.follow_reclaimable(execution, false);
        }
        if let Some(execution) = new {
            self.follow_reclaimable(execution, true);
        }
    }

    /// Records whether an execution has a limit, or restricts prefetching in its group.
    fn note_restrictions(&mut self, execution: &Execution) {
        if execution.limits().next().is_some() {
            self.with_limit.insert(group_of(execution));
        }

        // An *aged* execution has waited so long that it overtakes higher priorities. It must not be prefetched,
        // because the worker would queue it behind them again.
        let last_keys = if !may_be_prefetched(execution) || execution.is_aged() {
            &mut self.needing_slots
        } else if next_timeout_ms(execution).is_some() {
            &mut self.with_timeout
        } else {
            return;
        };
        let last = last_keys.entry(group_of(execution)).or_insert_with(|| key_of(execution));
        *last = key_of(execution).max(*last);
    }

    /// Returns the strictest prefetch restriction in a group. A reclaimed execution must start as soon as it is
    /// claimed.
    fn demand(&self, group: &ReadyGroup) -> Demand {
        let is_fair = self.is_fair(&group.lane_id) == Some(true);
        if is_fair || self.needing_slots.contains_key(group) || self.reclaimable.contains_key(group) {
            Demand::Slot
        } else if self.with_timeout.contains_key(group) {
            Demand::ExtendedTimeout
        } else {
            Demand::Nothing
        }
    }

    /// Adds an execution to `reclaimable`, or removes it if `present` is false. Ignores an execution whose lease is not
    /// lost, or that a grant or a limit keeps from being claimed.
    fn follow_reclaimable(&mut self, execution: &Execution, present: bool) {
        let is_reclaimable = execution.vector().is_reclaimable() && execution.grant.is_none();
        if !self.offers_reclaims || !is_reclaimable || execution.admission().waits_for.is_some() {
            return;
        }

        self.note_restrictions(execution);
        let group = group_of(execution);
        let keys = self.reclaimable.entry(group.clone()).or_default();
        if present {
            keys.insert(key_of(execution));
        } else {
            keys.remove(&key_of(execution));
        }
        if keys.is_empty() {
            self.reclaimable.remove(&group);
        }
        self.dirty.insert(group);
    }

    /// Lets the windows forget the changes up to a durable commit, because scans now see those.
    pub fn durable(&mut self, commit: u64) {
        for window in self.windows.values_mut() {
            window.durable(commit);
        }
    }

    /// Removes an execution from every group that names it.
    pub fn remove(&mut self, id: Uuid, commit: u64) {
        for (group, window) in &mut self.windows {
            let stale: Vec<_> = window.iter().filter(|(_, key)| *key == id).collect();
            for key in stale {
                window.remove(key, commit);
                self.dirty.insert(group.clone());
            }
        }

        self.reclaimable.retain(|group, keys| {
            let before = keys.len();
            keys.retain(|(_, key)| *key != id);
            if keys.len() != before {
                self.dirty.insert(group.clone());
            }
            !keys.is_empty()
        });
    }

    /// Opens or closes a lane. Returns true if that is a change.
    pub fn set_lane(&mut self, lane: &LaneId, hands_out: bool) -> bool {
        let has_changed =
            if hands_out { self.closed_lanes.remove(lane) } else { self.closed_lanes.insert(lane.clone()) };
        if has_changed {
            let groups = self.windows.keys().chain(self.reclaimable.keys());
            self.dirty.extend(groups.filter(|group| group.lane_id == *lane).cloned());
        }
        has_changed
    }

    /// Turns a lane's fairness on or off.
    pub fn set_fair(&mut self, lane: &LaneId, is_fair: bool) {
        self.fair_lanes.insert(lane.clone(), is_fair);
        self.dirty.extend(self.offered.keys().filter(|group| group.lane_id == *lane).cloned());
    }

    /// Returns whether a lane's fairness is on, or `None` if the lane has no fairness settings.
    pub fn is_fair(&self, lane: &LaneId) -> Option<bool> {
        self.fair_lanes.get(lane).copied()
    }

    /// Returns true if a candidate's lane turned out to be closed. The candidate keeps its place.
    pub fn is_in_closed_lane(&self, id: Uuid, cache: &RecordCache) -> bool {
        !self.closed_lanes.is_empty()
            && cache.execution(id).is_some_and(|execution| self.closed_lanes.contains(&execution.lane_id))
    }

    /// Returns each group's lane, with the length of its queue if all of it is in memory.
    pub fn lengths(&self) -> impl Iterator<Item = (&LaneId, Option<usize>)> {
        let read =
            self.windows.iter().map(|(group, window)| (&group.lane_id, window.holds_all().then(|| window.len())));
        read.chain(self.unread.iter().map(|group| (&group.lane_id, None)))
    }
}

/// Methods that read the queues from the store.
impl Ready {
    /// Gives a group that has not been read yet its window.
    fn open_group(&mut self, group: &ReadyGroup) {
        if let Some(group) = self.unread.take(group) {
            self.windows.insert(group, Window::with_preview(self.capacity, self.preview));
        }
    }

    /// Gives all groups of a lane their windows.
    pub fn open_lane(&mut self, lane: &LaneId) {
        while let Some(group) = self.unread.range(from_lane(lane)).next().filter(|group| group.lane_id == *lane) {
            self.open_group(&group.clone());
        }
    }

    /// Gives the groups of all wanted lanes their windows.
    pub fn open_lanes(&mut self, is_wanted: impl Fn(&LaneId) -> bool) {
        for group in self.unread.extract_if(.., |group| is_wanted(&group.lane_id)) {
            self.windows.insert(group, Window::with_preview(self.capacity, self.preview));
        }
    }

    pub fn window_mut(&mut self, group: &ReadyGroup) -> Option<&mut Window<Key>> {
        self.windows.get_mut(group)
    }

    fn windows_of(&self, lane: &LaneId) -> impl Iterator<Item = &Window<Key>> {
        self.windows.range(from_lane(lane)).take_while(|(group, _)| group.lane_id == *lane).map(|(_, window)| window)
    }

    /// Returns true if ready work of the lane is in memory.
    pub fn has_work(&self, lane: &LaneId) -> bool {
        self.windows_of(lane).any(|window| window.len() > 0)
    }

    /// Returns true while a window of the lane waits for its first scan.
    pub fn is_reading(&self, lane: &LaneId) -> bool {
        self.windows_of(lane).any(Window::is_unread)
    }

    /// Begins a scan for each window that has room.
    pub fn begin_scans(&mut self) -> impl Iterator<Item = Refill> {
        self.windows.iter_mut().filter_map(|(group, window)| {
            let (after, asked) = window.begin_scan()?;
            Some(Refill { group: Arc::new(group.clone()), after, asked, is_first: window.is_unread() })
        })
    }

    /// Applies the result of a scan, which is `None` if it failed. Returns true if it was the group's first scan.
    pub fn end_scan(&mut self, group: &ReadyGroup, found: Option<&[Arc<Execution>]>, asked: usize) -> bool {
        let Some(window) = self.windows.get_mut(group) else { return false };
        let is_first = window.is_unread();
        match found {
            Some(found) => {
                let key = |execution: &Arc<Execution>| key_of(execution);
                let keys: Vec<_> = found.iter().map(key).collect();
                // The store's queue includes executions that a grant reserves, but the window leaves them out.
                let granted: Vec<_> = found.iter().filter(|execution| execution.grant.is_some()).map(key).collect();
                window.finish_scan_without(&keys, &granted, asked);
            }
            None => window.abandon_scan(),
        }

        found.into_iter().flatten().for_each(|execution| self.note_restrictions(execution));
        self.dirty.insert(group.clone());
        is_first
    }
}

/// Methods that choose the candidates of a claim.
impl Ready {
    /// Returns the best executions for a worker, over all groups it can do.
    pub fn candidates(&self, request: &ClaimRequest) -> Vec<Uuid> {
        let fits = |group: &ReadyGroup| {
            request.group.as_ref().is_none_or(|wanted| **wanted == *group)
                && request.lanes.contains(&group.lane_id)
                && !self.closed_lanes.contains(&group.lane_id)
                && group.requirements.is_subset_of(&request.capabilities)
                // Check again, because the group may have changed since it was offered.
                && self.demand(group) <= request.allows
        };

        let max = request.max as usize;
        let mut keys: Vec<(i64, Uuid)> = Vec::new();
        for (_, window) in self.windows.iter().filter(|(group, _)| fits(group)) {
            keys.extend(window.iter().filter(|(_, id)| !self.reserved.contains(id)).take(max));
        }
        for (_, waiting) in self.reclaimable.iter().filter(|(group, _)| fits(group)) {
            keys.extend(waiting.iter().filter(|(_, id)| !self.reserved.contains(id)).take(max).copied());
        }

        // Lower is more urgent. The request accepts bands up to its `floor`, and ranks up to its `horizon`.
        keys.retain(|(rank, _)| band(*rank) <= request.floor && *rank <= request.horizon);
        keys.sort_unstable();
        keys.truncate(max);
        keys.into_iter().map(|(_, id)| id).collect()
    }

    /// Returns the keys of a window that no claim has chosen, in order.
    pub fn unreserved(&self, group: &ReadyGroup) -> impl Iterator<Item = Key> {
        self.windows.get(group).into_iter().flat_map(Window::iter).filter(|(_, id)| !self.reserved.contains(id))
    }

    /// Returns the unreserved executions of a window, starting at the priority band `first`.
    pub fn unreserved_from(&self, group: &ReadyGroup, first: i64) -> Vec<Uuid> {
        self.unreserved(group).filter(|(rank, _)| band(*rank) >= first).map(|(_, id)| id).collect()
    }

    /// Prevents other claims from choosing these candidates.
    pub fn reserve(&mut self, candidates: &[Uuid], cache: &RecordCache) {
        self.reserved.extend(candidates);
        self.mark_dirty(candidates, cache);
    }

    /// Lets candidates be chosen again.
    pub fn unreserve(&mut self, candidates: &[Uuid], cache: &RecordCache) {
        let before = self.reserved.len();
        for id in candidates {
            self.reserved.remove(id);
        }
        if self.reserved.len() != before {
            self.mark_dirty(candidates, cache);
        }
    }

    /// Marks the candidates' groups as dirty. An uncached candidate may be in any group, so it marks all of them.
    pub fn mark_dirty(&mut self, candidates: &[Uuid], cache: &RecordCache) {
        let holds_one = |group: &&ReadyGroup| {
            candidates.iter().any(|id| cache.execution(*id).is_none_or(|found| group_of(found) == **group))
        };
        self.dirty.extend(self.windows.keys().chain(self.reclaimable.keys()).filter(holds_one).cloned());
    }
}
