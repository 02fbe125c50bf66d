//! Remembers a partition's newest flows. Stores order flows by id, so only a full scan could find them there.
//!
//! This lets a list of flows show the newest first. The partition reports new and removed flows. After it has moved to
//! this node, the older flows are unknown, until a reader has scanned them and passed them to [`NewestFlows::learn`].

use leasehold_core::ids::{FlowId, Namespace};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;

/// The most flows that are kept for each partition.
pub(crate) const KEPT_MAX: usize = 128;

/// The creation of a flow, and its id.
pub(crate) type FlowCursor = (TimestampMs, FlowId);

/// The state at the start of a scan, which shows afterwards what has changed during it.
#[derive(Clone, Copy)]
pub(crate) struct Mark {
    floor: Option<FlowCursor>,
    removals: u64,
}

/// The newest flows of one partition, each with its namespace.
#[derive(Clone, Default)]
pub(crate) struct NewestFlows {
    places: BTreeMap<FlowCursor, Namespace>,
    /// The newest flow that was dropped for lack of room.
    floor: Option<FlowCursor>,
    /// False while it lacks the flows of earlier owners.
    is_known: bool,
    /// Counts the removed flows, so that a scan can tell if one was removed while it ran.
    removals: u64,
}

impl NewestFlows {
    pub fn new(is_empty: bool) -> Self {
        Self { is_known: is_empty, ..Self::default() }
    }

    /// Adds a flow, and drops the oldest if there are too many. A flow older than a dropped one is ignored.
    pub fn insert(&mut self, place: FlowCursor, namespace: Namespace) {
        if Some(place) > self.floor && self.places.insert(place, namespace).is_none() && self.places.len() > KEPT_MAX {
            self.floor = self.places.pop_first().map(|(place, _)| place);
        }
    }

    pub fn remove(&mut self, place: FlowCursor) {
        self.places.remove(&place);
        self.removals += 1;
    }

    pub fn iter(&self) -> impl Iterator<Item = (&FlowCursor, &Namespace)> {
        self.places.iter()
    }

    /// Returns true if it has every flow after `place`. `None` stands for the beginning.
    pub fn is_whole_after(&self, place: Option<FlowCursor>) -> bool {
        self.is_known && self.floor <= place
    }

    /// Returns the value to pass to [`Self::learn`] after a scan that starts now.
    pub const fn mark(&self) -> Mark {
        Mark { floor: self.floor, removals: self.removals }
    }

    /// Adds the newest flows of a scan, which must be all of them or more than [`KEPT_MAX`].
    ///
    /// The scan is ignored if a flow was removed since `mark`, because it may still contain that flow.
    pub fn learn(&mut self, mark: Mark, scanned: BTreeMap<FlowCursor, Namespace>) {
        if mark.removals == self.removals {
            // The scan has the flows that were dropped before it, so clear the floor to let them in again. If the floor
            // rose during the scan, keep it, because the scan may have missed the flow that was dropped then.
            self.floor.take_if(|floor| Some(*floor) == mark.floor);
            for (place, namespace) in scanned {
                self.insert(place, namespace);
            }
            self.is_known = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flow(number: usize) -> (FlowCursor, Namespace) {
        ((TimestampMs(number as i64), uuid::Uuid::nil().into()), Namespace::new("shop"))
    }

    #[test]
    fn a_scan_does_not_undo_what_has_changed_since_its_start() {
        let mut newest = NewestFlows::new(false);
        let mark = newest.mark();
        newest.remove(flow(0).0);
        newest.learn(mark, [flow(0)].into());
        assert!(newest.iter().next().is_none() && !newest.is_whole_after(None));

        let mark = newest.mark();
        (2..=KEPT_MAX + 2).map(flow).for_each(|(place, namespace)| newest.insert(place, namespace));
        newest.learn(mark, [flow(1)].into());
        assert_eq!([1, 2].map(|number| newest.is_whole_after(Some(flow(number).0))), [false, true]);
    }
}
