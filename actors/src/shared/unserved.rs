//! Tracks the polls that get no work, and the lanes that deliberately hand out none, such as paused ones.
//!
//! If a lane has waiting work while its polls stay empty, adding workers will not help. The node reports that to
//! operators as the finding `work_stalled`.
//!
//! A `Streak` is a series of polls with the same capabilities, during which no poll of their lane has got a task.

use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most lanes, and the most sets of capabilities in one.
const LANES_MAX: usize = 1024;
const OFFERS_MAX: usize = 16;

/// A longer gap between two polls ends their streak. It exceeds the longest poll with its waits for claims.
const GAP_MAX: Duration = Duration::from_secs(90);

/// A streak, as it is reported to other nodes.
#[derive(Serialize, Deserialize)]
pub(crate) struct EmptyPolls {
    pub offered: CapabilitySet,
    /// The ages of the first and the last poll.
    pub first_ms: u64,
    pub last_ms: u64,
}

/// The monotonic times at which the first and the last poll of a streak began.
struct Streak {
    first: Duration,
    last: Duration,
}

type Streaks = BTreeMap<CapabilitySet, Streak>;

/// The streaks and the stopped lanes of one node.
#[derive(Default)]
pub(crate) struct Unserved {
    lanes: Mutex<BTreeMap<LaneId, Streaks>>,
    /// The lanes that are paused or disabled.
    stopped: Mutex<BTreeSet<LaneId>>,
}

impl Unserved {
    /// Notes the start of a poll. It counts as empty until it is served, because its caller may leave first.
    pub fn polled(&self, polled: &[LaneId], offered: &CapabilitySet, now: Duration) {
        let mut lanes = self.lanes.lock();
        // Forgetting all streaks bounds the memory, and only delays the finding.
        if lanes.len() >= LANES_MAX {
            lanes.clear();
        }
        for lane in polled {
            let streaks = lanes.entry(lane.clone()).or_default();
            streaks.retain(|_, streak| now < streak.last + GAP_MAX);
            if let Some(streak) = streaks.get_mut(offered) {
                streak.last = now;
            } else if streaks.len() < OFFERS_MAX {
                streaks.insert(offered.clone(), Streak { first: now, last: now });
            }
        }
    }

    /// Notes that a poll got a task. That ends the streaks of all its lanes, since they share its slots.
    pub fn served(&self, polled: &[LaneId]) {
        let mut lanes = self.lanes.lock();
        for lane in polled {
            lanes.remove(lane);
        }
    }

    /// Returns the streaks that have not ended.
    pub fn polls(&self, now: Duration) -> BTreeMap<LaneId, Vec<EmptyPolls>> {
        let age = |at: Duration| now.saturating_sub(at).as_millis() as u64;
        let list = |streaks: &Streaks| {
            let live = streaks.iter().filter(|(_, streak)| now < streak.last + GAP_MAX);
            live.map(|(set, streak)| EmptyPolls {
                offered: set.clone(),
                first_ms: age(streak.first),
                last_ms: age(streak.last),
            })
            .collect()
        };
        self.lanes.lock().iter().map(|(lane, streaks)| (lane.clone(), list(streaks))).collect()
    }

    /// Notes the state of a lane whose record a partition has loaded or changed.
    pub fn note_lane(&self, lane: &LaneId, hands_out: bool) {
        if !hands_out {
            self.stopped.lock().insert(lane.clone());
        } else if self.stopped.lock().remove(lane) {
            // The polls during the pause were empty on purpose.
            self.served(std::slice::from_ref(lane));
        }
    }

    pub fn is_stopped(&self, lane: &LaneId) -> bool {
        self.stopped.lock().contains(lane)
    }
}
