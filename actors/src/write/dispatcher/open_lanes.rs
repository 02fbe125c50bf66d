//! Indexes the workers that have credits by lane, so that idle polls add nothing to the cost of a match.
//!
//! A lane is *open* while one of its workers has credits, that is, still asks for tasks. The dispatcher starts from the
//! lanes that have ready work, and visits only their workers.

use super::WorkerKey;
use leasehold_core::ids::LaneId;
use std::collections::{BTreeMap, BTreeSet};

/// The workers with credits in each lane. No set is empty.
#[derive(Default)]
pub(super) struct OpenLanes(BTreeMap<LaneId, BTreeSet<WorkerKey>>);

impl OpenLanes {
    pub fn insert(&mut self, worker: WorkerKey, lanes: &[LaneId]) {
        for lane in lanes {
            self.0.entry(lane.clone()).or_default().insert(worker);
        }
    }

    pub fn remove(&mut self, worker: WorkerKey, lanes: &[LaneId]) {
        for lane in lanes {
            let Some(workers) = self.0.get_mut(lane) else { continue };
            workers.remove(&worker);
            if workers.is_empty() {
                self.0.remove(lane);
            }
        }
    }

    pub fn contains(&self, lane: &LaneId) -> bool {
        self.0.contains_key(lane)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// One pass over the workers of some lanes. It begins at a key, wraps around, and visits each worker once.
pub(super) struct Pass {
    /// The key at which the pass begins. A worker's *distance* is its key minus this one, wrapping around.
    first: WorkerKey,
    /// The next worker of each lane, as its distance from `first`.
    next: BTreeSet<(u64, LaneId)>,
    /// The distance of the last worker returned, so that a worker with several lanes is returned only once.
    visited: Option<u64>,
}

impl Pass {
    pub fn new<'a>(open: &OpenLanes, first: WorkerKey, lanes: impl Iterator<Item = &'a LaneId>) -> Self {
        let mut pass = Self { first, next: BTreeSet::new(), visited: None };
        for lane in lanes {
            pass.enqueue(open, lane, 0);
        }
        pass
    }

    /// Returns the next worker of a lane that still has work.
    pub fn next(&mut self, open: &OpenLanes, has_work: impl Fn(&LaneId) -> bool) -> Option<WorkerKey> {
        loop {
            let (distance, lane) = self.next.pop_first()?;
            if !has_work(&lane) {
                continue;
            }
            if let Some(next_distance) = distance.checked_add(1) {
                self.enqueue(open, &lane, next_distance);
            }
            if self.visited.replace(distance) != Some(distance) {
                return Some(self.key_at(distance));
            }
        }
    }

    /// Queues the first worker of a lane that has at least this distance.
    fn enqueue(&mut self, open: &OpenLanes, lane: &LaneId, least: u64) {
        let Some(workers) = open.0.get(lane) else { return };
        let worker = workers.range(self.key_at(least)..).next().or_else(|| workers.first());
        // A smaller distance means that the search has wrapped past `first`, so this lane is finished.
        let distance = worker.map(|worker| worker.0.wrapping_sub(self.first.0));
        self.next.extend(distance.filter(|distance| *distance >= least).map(|distance| (distance, lane.clone())));
    }

    const fn key_at(&self, distance: u64) -> WorkerKey {
        WorkerKey(self.first.0.wrapping_add(distance))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_visits_only_the_workers_of_lanes_with_work_and_each_once() {
        let lanes = ["a", "b", "idle"].map(LaneId::new);
        let mut open = OpenLanes::default();
        for (key, served) in [(1, 0..1), (2, 0..2), (3, 1..3), (4, 0..3)] {
            open.insert(WorkerKey(key), &lanes[served]);
        }
        for key in 5..600 {
            open.insert(WorkerKey(key), &lanes[2..]);
        }

        for (with_work, expected) in [(0..2, vec![3, 4, 1, 2]), (1..2, vec![3, 4, 2]), (0..0, vec![])] {
            let mut pass = Pass::new(&open, WorkerKey(3), lanes[..2].iter());
            let visited = std::iter::from_fn(|| pass.next(&open, |lane| lanes[with_work.clone()].contains(lane)));
            assert_eq!(visited.map(|worker| worker.0).collect::<Vec<_>>(), expected);
        }
    }
}
