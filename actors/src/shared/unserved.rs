//! Tracks the polls that get no work, and the lanes that hand none out on purpose.

use super::meters::lock;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

/// The most lanes, and the most sets of capabilities in one.
const LANES_MAX: usize = 1024;
const OFFERS_MAX: usize = 16;

/// A longer gap between two polls ends their row. It exceeds the longest poll with its waits for claims.
const GAP_MAX: Duration = Duration::from_secs(90);

/// A row of polls with equal capabilities, during which no poll of their lane got a task.
#[derive(Serialize, Deserialize)]
pub(crate) struct EmptyPolls {
    pub offered: CapabilitySet,
    /// The ages of the first and the last one.
    pub first_ms: u64,
    pub last_ms: u64,
}

/// The monotonic starts of the first and the last poll of each row.
type Rows = BTreeMap<CapabilitySet, (Duration, Duration)>;

/// The knowledge of one node.
#[derive(Default)]
pub(crate) struct Unserved {
    lanes: Mutex<BTreeMap<LaneId, Rows>>,
    stopped: Mutex<BTreeSet<LaneId>>,
}

impl Unserved {
    /// Notes the start of a poll. It counts as empty until it is served, because its caller may leave first.
    pub fn polled(&self, polled: &[LaneId], offered: &CapabilitySet, now: Duration) {
        let mut lanes = lock(&self.lanes);
        if lanes.len() >= LANES_MAX {
            lanes.clear();
        }
        for lane in polled {
            let rows = lanes.entry(lane.clone()).or_default();
            rows.retain(|_, (_, last)| now < *last + GAP_MAX);
            if let Some((_, last)) = rows.get_mut(offered) {
                *last = now;
            } else if rows.len() < OFFERS_MAX {
                rows.insert(offered.clone(), (now, now));
            }
        }
    }

    /// Notes that a poll got a task. That ends the rows of all its lanes, since they share its slots.
    pub fn served(&self, polled: &[LaneId]) {
        let mut lanes = lock(&self.lanes);
        for lane in polled {
            lanes.remove(lane);
        }
    }

    /// Returns the rows that go on.
    pub fn polls(&self, now: Duration) -> BTreeMap<LaneId, Vec<EmptyPolls>> {
        let age = |at: Duration| now.saturating_sub(at).as_millis() as u64;
        let list = |rows: &Rows| {
            let live = rows.iter().filter(|(_, (_, last))| now < *last + GAP_MAX);
            live.map(|(set, (first, last))| EmptyPolls {
                offered: set.clone(),
                first_ms: age(*first),
                last_ms: age(*last),
            })
            .collect()
        };
        lock(&self.lanes).iter().map(|(lane, rows)| (lane.clone(), list(rows))).collect()
    }

    /// Notes the state of a lane whose record a partition has loaded or changed.
    pub fn note_lane(&self, lane: &LaneId, hands_out: bool) {
        if !hands_out {
            lock(&self.stopped).insert(lane.clone());
        } else if lock(&self.stopped).remove(lane) {
            self.served(std::slice::from_ref(lane));
        }
    }

    pub fn is_stopped(&self, lane: &LaneId) -> bool {
        lock(&self.stopped).contains(lane)
    }
}
