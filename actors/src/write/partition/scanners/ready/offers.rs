//! Computes what a partition offers to the dispatcher: a summary of the ready work in each
//! [group](leasehold_backend::ReadyGroup).
//!
//! The dispatcher chooses the partition for each claim from these summaries. Only those that may have changed are
//! computed again. A summary counts the executions in the group's [`Window`] by priority
//! [band](leasehold_core::record::band), and lists the first ones by [rank](leasehold_core::record::Execution::rank).
//! It leaves out those that a waiting claim has reserved.

use super::{Key, Ready};
use crate::write::dispatcher::QueueSummary;
use crate::write::messages::ClaimRequest;
use crate::write::partition::scanners::window::Window;
use leasehold_backend::ReadyGroup;
use leasehold_core::ids::LaneId;
use leasehold_core::record::band;
use std::collections::BTreeSet;

impl Ready {
    /// Deducts a claim from the offered summary, as the dispatcher has. If the claim succeeds, no new offer is needed.
    pub fn took(&mut self, request: &ClaimRequest) {
        let Some(group) = &request.group else { return };
        let Some(summary) = self.offered.get_mut(&**group) else { return };
        summary.take(request.max as usize);
        if summary.is_empty() {
            self.offered.remove(&**group);
        }
        self.dirty.insert((**group).clone());
    }

    /// Returns the summaries that changed since the last offer, and true if one of them has more work than before.
    /// A partition that does not serve has no summaries.
    pub fn changed_summaries(&mut self, serves: bool) -> (Vec<(ReadyGroup, Option<QueueSummary>)>, bool) {
        let mut summaries = Vec::new();
        let mut has_more_work = false;
        for group in std::mem::take(&mut self.dirty) {
            let window = self.windows.get(&group);
            let is_empty = window.is_none_or(|window| window.holds_all() && window.len() == 0);
            // Lift a prefetch restriction once the last execution that needed it has left the queue.
            for last_keys in [&mut self.needing_slots, &mut self.with_timeout] {
                let has_passed = window.and_then(|window| window.keys().first()) > last_keys.get(&group);
                if is_empty || has_passed {
                    last_keys.remove(&group);
                }
            }

            let summary = if serves { self.summary(&group) } else { None };
            if is_empty && !self.reclaimable.contains_key(&group) {
                self.with_limit.remove(&group);
            }

            let offered = self.offered.get(&group);
            if offered == summary.as_ref() {
                continue;
            }
            has_more_work |= summary.as_ref().map_or(0, QueueSummary::count) > offered.map_or(0, QueueSummary::count);

            match &summary {
                Some(offered) => {
                    self.offered.insert(group.clone(), offered.clone());
                }
                None => {
                    self.offered.remove(&group);
                    if self.windows.get(&group).is_some_and(Window::is_exhausted) {
                        self.windows.remove(&group);
                    }
                }
            }
            summaries.push((group, summary));
        }
        (summaries, has_more_work)
    }

    /// Returns all summaries that the dispatcher should have.
    pub fn offered_summaries(&self) -> Vec<(ReadyGroup, Option<QueueSummary>)> {
        self.offered.iter().map(|(group, offered)| (group.clone(), Some(offered.clone()))).collect()
    }

    /// Returns the lane of each group that is offered or not read yet.
    pub fn lanes(&self) -> impl Iterator<Item = &LaneId> {
        self.offered.keys().chain(&self.unread).map(|group| &group.lane_id)
    }

    /// Notes that the dispatcher has dropped this partition's summaries.
    pub fn withdrawn(&mut self) {
        self.offered.clear();
    }

    /// Returns the work of a group that is known to be ready. What a claim under way has chosen is not offered again.
    fn summary(&self, group: &ReadyGroup) -> Option<QueueSummary> {
        if self.closed_lanes.contains(&group.lane_id) {
            return None;
        }

        let window = self.windows.get(group);
        let queues = || window.map(Window::keys).into_iter().chain(self.reclaimable.get(group));
        let mut summary = QueueSummary {
            has_limit: self.with_limit.contains(group),
            demand: self.demand(group),
            is_fair: self.is_fair(&group.lane_id) == Some(true),
            ..QueueSummary::default()
        };
        // List the lowest ranks, so that the dispatcher can compare the age of this work with other partitions'.
        summary.name(queues().map(|keys| self.unreserved_ranks(keys)));
        for keys in queues() {
            match (keys.first(), keys.last()) {
                // Avoid iterating: a window may hold thousands of keys, and this runs after every claim.
                (Some(first), Some(last)) if self.reserved.is_empty() && band(first.0) == band(last.0) => {
                    summary.add(first.0, keys.len());
                }
                _ => self.unreserved_ranks(keys).for_each(|rank| summary.add(rank, 1)),
            }
        }

        // A window full of work that waits for a limit is not refilled, so its unread part must not block other work.
        let may_not_refill = summary.has_limit && !self.reserved.is_empty();
        summary.unread = if may_not_refill { None } else { window.and_then(Window::unread_from).map(|(rank, _)| rank) };
        // If more work is stored, keep some executions from being prefetched, so that the window does not run empty
        // during its refill.
        summary.kept_for_slots = if summary.unread.is_some() { self.capacity / 8 } else { 0 };
        Some(summary).filter(|summary| !summary.is_empty())
    }

    fn unreserved_ranks(&self, keys: &BTreeSet<Key>) -> impl Iterator<Item = i64> {
        keys.iter().filter(|(_, id)| !self.reserved.contains(id)).map(|(rank, _)| *rank)
    }
}
