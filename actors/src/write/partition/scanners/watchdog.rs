//! Counts stuck executions: those missing from an index, and those with an overdue timer or commit.
//!
//! Such an execution would never run or time out, and nothing else would report it. The partition's execution counts
//! (`inventory`) come from the records. Its [windows](super::window), which hold the start of each ready queue and of
//! the timers in memory, come from the store's indexes. If a window holds a whole index but has fewer entries than the
//! counts predict, the index is missing some.
//!
//! After a restart, the watchdog skips partitions whose executions are still being counted. The checks for `not_queued`
//! and `no_timer` cover only the part of a backlog that the node has loaded into memory. The settings
//! `node.ready_window` and `node.due_window` limit how much that is.

use crate::shared::meters::{is_leased, is_queued};
use crate::write::partition::state::State;
use leasehold_core::index::stored_due;
use std::collections::{BTreeMap, BTreeSet};

/// The time after which a timer or a commit counts as stuck.
const OVERDUE_MS: u64 = 60_000;

impl State {
    /// Counts stuck executions by reason. Returns `None` while the partition is not loaded.
    pub(crate) fn stuck(&self) -> Option<[(&'static str, u64); 4]> {
        if !self.serves() {
            return None;
        }

        let cutoff = self.env.time.now().minus(OVERDUE_MS);
        let mut overdue = BTreeSet::new();
        if self.env.options.automatic {
            overdue.extend(self.generation.timers.due(cutoff, usize::MAX));
            overdue.extend(self.generation.leases.lapsed(cutoff, usize::MAX));
        }

        let unwritten = self.commit.metrics.changes().filter(|(.., at)| *at <= cutoff);
        let unwritten: BTreeSet<_> = unwritten.filter_map(|(_, new, _)| Some(new.as_ref()?.id)).collect();

        let (not_queued, no_timer) = self.unindexed();
        Some([
            ("not_queued", not_queued),
            ("no_timer", no_timer),
            ("timer_overdue", overdue.len() as u64),
            ("commit_overdue", unwritten.len() as u64),
        ])
    }

    /// Returns the number of executions missing from the ready queues, and the number missing a timer.
    fn unindexed(&self) -> (u64, u64) {
        let tally = self.commit.metrics.tally.lock();
        // The counts are not reliable until all stored executions have been counted.
        if !tally.inventory.is_exact() {
            return (0, 0);
        }

        let mut depths = BTreeMap::new();
        tally.inventory.add_to(&mut depths, None);
        // Each of these three ends up as the expected number of entries minus the number in memory.
        let mut timed = tally.inventory.timed as i64;
        let mut leased =
            depths.values().map(|depth| depth.leased as i64).sum::<i64>() - self.generation.leases.ids().count() as i64;
        let mut queued: BTreeMap<_, _> = depths.iter().map(|(lane, depth)| (lane, depth.queued as i64)).collect();

        // The windows include staged changes, so add those to the durable counts.
        for (version, delta) in self.commit.metrics.changes().flat_map(|(old, new, _)| [(old, -1), (new, 1)]) {
            let Some(execution) = version else { continue };
            timed += delta * i64::from(stored_due(execution).is_some());
            leased += delta * i64::from(is_leased(execution));
            *queued.entry(&execution.lane_id).or_default() += delta * i64::from(is_queued(execution));
        }

        for (lane, length) in self.generation.ready.lengths() {
            match (length, queued.get_mut(lane)) {
                (Some(length), Some(count)) => *count -= length as i64,
                // Part of this lane's queue is not in memory, so the lane cannot be checked.
                _ => drop(queued.remove(lane)),
            }
        }

        let missing = |count: i64| count.max(0) as u64;
        (
            queued.into_values().map(missing).sum(),
            missing(leased) + self.generation.timers.count_stored().map_or(0, |stored| missing(timed - stored as i64)),
        )
    }
}
