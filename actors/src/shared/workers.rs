//! Holds what a node knows about workers and lanes only in memory, and wakes the duties that maintain them.
//!
//! It remembers which workers have recently polled each lane. It wakes a duty in four cases:
//!
//! * The stored registry of workers may hold one that can expire.
//! * An order to change a lane's state, such as a pause, must be copied to every partition.
//! * Old work of a low priority is owed a turn, because [`URGENT_TURNS`] claims have overtaken it.
//! * A lane gets its first execution with a fair key, such as a tenant. From then on, its keys take turns.

use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, WorkerInstanceId};
use leasehold_core::record::RANK_PER_PRIORITY;
use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::Notify;

/// The most entries of each table.
const ENTRIES_MAX: usize = 16_384;

/// A poller counts for this long after a call began: twice the longest poll.
const POLLER_KEPT: Duration = Duration::from_mins(2);

/// After this many claims of a higher priority, less urgent work gets one claim, so that it does not starve.
pub(crate) const URGENT_TURNS: u32 = 8;

/// Returns a [rank](leasehold_core::record::Execution::rank) that sorts after the executions of `priority`, and before
/// those of the next lower priority.
pub(crate) fn rank_below(now: TimestampMs, priority: i32) -> i64 {
    now.0 - i64::from(priority) * RANK_PER_PRIORITY + RANK_PER_PRIORITY / 2
}

/// The claims of a lane that had a priority above the lowest.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Overtaking {
    pub(crate) claims: u32,
    /// The highest priority among them.
    pub(crate) priority: i32,
}

/// For each lane and worker, the monotonic time until which the poller counts, and its capabilities.
type Pollers = BTreeMap<(LaneId, WorkerInstanceId), (Duration, CapabilitySet)>;

/// The tables and signals of one node.
#[derive(Default)]
pub(crate) struct WorkerState {
    /// Notified when the registry may hold a worker that can expire.
    pub(crate) registry: Notify,
    /// Notified when a change of a lane's state may not have reached all partitions.
    pub(crate) orders: Notify,
    /// Notified when a lane owes its old work a turn.
    pub(crate) ageing: Notify,
    /// Notified when a lane gets its first fair key.
    pub(crate) fair: Notify,
    /// The polls that get no work.
    pub(crate) unserved: super::unserved::Unserved,
    /// The lanes that have got their first fair key, and that the duty has not handled yet.
    newly_fair: Mutex<BTreeSet<LaneId>>,
    /// The lanes whose last change of state has not been copied to every partition yet.
    pub(crate) unsettled: Mutex<BTreeSet<LaneId>>,
    pollers: Mutex<Pollers>,
    /// For each lane, the urgent claims since old work last had a turn.
    overtaking: Mutex<BTreeMap<LaneId, Overtaking>>,
}

impl WorkerState {
    /// Notes a lane that is to become fair in all partitions.
    pub(crate) fn saw_fair_key(&self, lane: &LaneId) {
        self.newly_fair.lock().insert(lane.clone());
        self.fair.notify_one();
    }

    /// Takes the lanes that are to become fair.
    pub(crate) fn take_newly_fair(&self) -> BTreeSet<LaneId> {
        std::mem::take(&mut self.newly_fair.lock())
    }

    /// Records a worker's poll.
    pub(crate) fn saw(&self, instance: &WorkerInstanceId, lanes: &[LaneId], offered: &CapabilitySet, now: Duration) {
        let mut pollers = self.pollers.lock();
        if pollers.len() >= ENTRIES_MAX {
            pollers.retain(|_, (until, _)| now < *until);
            // Dropping active pollers is harmless, because their next call adds them again.
            while pollers.len() > ENTRIES_MAX / 2 {
                pollers.pop_last();
            }
        }
        for lane in lanes {
            let (until, known) = pollers.entry((lane.clone(), instance.clone())).or_default();
            *until = now + POLLER_KEPT;
            if *known != *offered {
                known.clone_from(offered);
            }
        }
    }

    /// Forgets a poller that has left.
    pub(crate) fn forget(&self, gone: &WorkerInstanceId) {
        self.pollers.lock().retain(|(_, instance), _| instance != gone);
    }

    /// Returns the recent pollers of a lane.
    pub(crate) fn pollers(&self, lane: &LaneId, now: Duration) -> Vec<(WorkerInstanceId, CapabilitySet)> {
        let pollers = self.pollers.lock();
        let recent = pollers.iter().filter(|((polled, _), (until, _))| polled == lane && now < *until);
        recent.map(|((_, instance), (_, offered))| (instance.clone(), offered.clone())).collect()
    }

    /// Counts a claim that may have passed work of a lower priority.
    pub(crate) fn overtook(&self, lane: &LaneId, priority: i32) {
        let mut lanes = self.overtaking.lock();
        if lanes.len() >= ENTRIES_MAX {
            lanes.clear();
        }
        let count = lanes.entry(lane.clone()).or_default();
        *count = Overtaking { claims: count.claims.saturating_add(1), priority: count.priority.max(priority) };
        if count.claims == URGENT_TURNS {
            self.ageing.notify_one();
        }
    }

    /// Takes the counts of the lanes that owe a turn.
    pub(crate) fn take_overtaking(&self) -> Vec<(LaneId, Overtaking)> {
        self.overtaking.lock().extract_if(.., |_, count| count.claims >= URGENT_TURNS).collect()
    }
}
