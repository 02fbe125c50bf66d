//! Keeps the work of paused and disabled lanes from the dispatcher, and wakes the duties for workers and lanes.
//!
//! The rule of each claim checks the lane's record. A partition learns the state when it loads or changes that
//! record, so a restart reads nothing for it.
//!
//! An operator's change of a lane's state is stored as a `LaneOrder` in the system partition, which holds the global
//! records. A duty then applies it to all partitions, after which the order is `settled`. Another duty removes the
//! registrations of dead workers. Both sleep until this file wakes them.

use crate::write::partition::ClaimRequest;
use crate::write::partition::state::State;
use leasehold_core::decision::Change;
use leasehold_core::partition::Partition;
use leasehold_core::record::{LaneOrder, Record, RecordKey, Registration};
use leasehold_core::view::Source;

impl State {
    /// Applies the state of a lane whose record has entered the cache. Ignores other keys.
    pub(crate) fn note_lane(&mut self, key: &RecordKey) {
        let RecordKey::Lane(id) = key else { return };
        let Some(Some(Record::Lane(lane))) = self.generation.cache.find(key) else { return };
        // `unserved` tracks polls that get no work. It must know when a lane's polls are empty on purpose.
        self.env.workers.unserved.note_lane(id, lane.state.hands_out());
        // True if the lane has just opened or closed here. Other partitions may not know its state yet, as after a
        // restart, so wake the duty that applies lane orders to all of them.
        if self.generation.ready.set_lane(id, lane.state.hands_out()) {
            self.env.workers.orders.notify_one();
        }
    }

    /// Asks for the lane records that a claim reads. Returns true if one is missing.
    pub(crate) fn want_lanes(&mut self, request: &ClaimRequest) -> bool {
        let lanes = request.group.as_ref().map_or(&request.lanes[..], |group| std::slice::from_ref(&group.lane_id));
        lanes.iter().any(|lane| self.want(&[RecordKey::Lane(lane.clone())]))
    }

    /// Applies a staged change to the lane states, and notifies the node's duties that it affects.
    pub(crate) fn follow_lanes(&mut self, change: &Change) {
        self.note_lane(&change.key);
        // If the record holds a lane's fairness settings, pass them to the ready queues and the dispatcher.
        if let Some(shares) = change.new.as_ref().and_then(Record::named) {
            self.note_shares(shares);
        }

        let workers = &self.env.workers;
        match (&change.old, &change.new) {
            // An execution of a raised priority got a lease. Lower priorities in its lane may be starving.
            // An aged one does not count: it was moved ahead of all priorities because of its own long wait.
            (Some(Record::Execution(old)), Some(Record::Execution(new)))
                if old.priority > 0 && old.lease_epoch != new.lease_epoch && !old.is_aged() =>
            {
                workers.overtook(&old.lane_id, old.priority);
            }
            (_, Some(new)) if self.partition == Partition::SYSTEM => {
                // A worker outside this node has registered, so the duty must watch for its expiry.
                if new.named::<Registration>().is_some_and(|worker| worker.node != Some(self.node)) {
                    workers.registry.notify_one();
                }
                match new.named::<LaneOrder>() {
                    Some(order) if order.settled => {
                        workers.unsettled.lock().remove(&order.lane_id);
                    }
                    Some(order) => {
                        workers.unsettled.lock().insert(order.lane_id.clone());
                        workers.orders.notify_one();
                    }
                    None => {}
                }
            }
            _ => {}
        }
    }

    /// Wakes the duties for the workers and lane orders that the system partition inherits.
    pub(crate) fn recover_lanes(&self, is_empty: bool) {
        if self.partition == Partition::SYSTEM && !is_empty {
            self.env.workers.unsettled.lock().clear();
            self.env.workers.registry.notify_one();
            self.env.workers.orders.notify_one();
        }
    }
}
