//! Tracks the flows of a partition that have unfinished work.
//!
//! A change to a large flow, such as cancelling it, does not fit into one commit. It leaves a record of the remaining
//! work, and the partition continues it in steps of one command each. The records are a `Continuation` for a change
//! that was cut short, `PendingCancels` for members that are still to be cancelled, and `Build` for a flow that is
//! still being constructed and has a deadline for that.

use leasehold_core::decision::Change;
use leasehold_core::ids::FlowId;
use leasehold_core::record::flow::{FlowKey, FlowRecord};
use leasehold_core::record::{Record, RecordKey};
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// The flows with unfinished work, grouped by the kind of work.
#[derive(Debug, Default)]
pub(crate) struct FlowsLeft {
    /// Flows whose last commit was full.
    unfinished: BTreeSet<FlowId>,
    /// Cancelled flows whose remaining members the partition must cancel now.
    pub(crate) due: BTreeSet<FlowId>,
    /// Flows whose construction missed its deadline. Unlike those passed to `give_up`, they are still advanced.
    pub(crate) given_up: BTreeSet<FlowId>,
    /// Cancelled flows in their grace period, with the time at which they move to `due`.
    later: BTreeMap<FlowId, TimestampMs>,
    /// Flows under construction, with the time at which they move to `given_up`.
    unsealed: BTreeMap<FlowId, TimestampMs>,
    /// The flow of the last step; the next one in order follows.
    pub(crate) last: Option<FlowId>,
    /// True if any record has changed since the last step began.
    pub(crate) has_changed: bool,
    /// A step waits for its records.
    pub(crate) loading: bool,
    /// True while a `PartitionMsg::Advance` is in the mailbox.
    pub(crate) advance_sent: bool,
}

impl FlowsLeft {
    /// Applies a change that was staged at `now`.
    pub(crate) fn follow(&mut self, change: &Change, now: TimestampMs) {
        self.has_changed = true;
        match (&change.key, &change.new) {
            (RecordKey::Flow(FlowKey::Continuation(id)), None) => {
                self.unfinished.remove(id);
            }
            (RecordKey::Flow(FlowKey::PendingCancels(id)), None) => {
                self.due.remove(id);
                self.later.remove(id);
            }
            (RecordKey::Flow(FlowKey::Build(id)), None) => {
                self.given_up.remove(id);
                self.unsealed.remove(id);
            }
            (_, Some(record)) => self.note(record, now),
            _ => {}
        }
    }

    /// Registers the unfinished work that a record describes, if any.
    pub(crate) fn note(&mut self, record: &Record, now: TimestampMs) {
        match record {
            Record::Flow(FlowRecord::Continuation(left)) => {
                self.unfinished.insert(left.flow_id);
            }
            Record::Flow(FlowRecord::PendingCancels(pending)) if pending.due_at <= now => {
                self.later.remove(&pending.flow_id);
                self.due.insert(pending.flow_id);
            }
            Record::Flow(FlowRecord::PendingCancels(pending)) => {
                self.later.insert(pending.flow_id, pending.due_at);
            }
            Record::Flow(FlowRecord::Build(build)) => {
                self.unsealed.insert(build.flow_id, build.expires_at);
            }
            _ => {}
        }
    }

    /// Makes flows due whose grace period or build deadline has passed.
    pub(crate) fn tick(&mut self, now: TimestampMs) {
        for (waiting, due) in [(&mut self.later, &mut self.due), (&mut self.unsealed, &mut self.given_up)] {
            waiting.retain(|id, at| {
                let is_due = *at <= now;
                if is_due {
                    due.insert(*id);
                }
                !is_due
            });
        }
    }

    /// Ends all grace periods now, because a backward clock step would lengthen them.
    pub(crate) fn end_graces(&mut self) {
        self.due.extend(std::mem::take(&mut self.later).into_keys());
    }

    /// Returns the earliest end of a grace period or build deadline.
    pub(crate) fn next_due(&self) -> Option<TimestampMs> {
        self.later.values().chain(self.unsealed.values()).min().copied()
    }

    /// Notes that a load has finished, successfully or not.
    pub(crate) const fn loaded(&mut self) {
        self.loading = false;
    }

    /// Notes that `PartitionMsg::Advance` has arrived.
    pub(crate) const fn advance_received(&mut self) {
        self.advance_sent = false;
    }

    /// Returns the next flow to advance, in round-robin order.
    pub(crate) fn next(&self) -> Option<FlowId> {
        let after_last = (self.last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let first_of = |set: &BTreeSet<FlowId>| set.range(after_last).next().copied();
        let all = [&self.unfinished, &self.due, &self.given_up];
        let following = all.iter().filter_map(|set| first_of(set)).min();
        following.or_else(|| all.iter().filter_map(|set| set.first().copied()).min())
    }

    /// Stops advancing a flow that cannot make progress.
    pub(crate) fn give_up(&mut self, id: FlowId) {
        self.unfinished.remove(&id);
        self.due.remove(&id);
        self.given_up.remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::record::flow::{Continuation, Ordinals, PendingCancels};
    use std::sync::Arc;
    use uuid::Uuid;

    fn flow(number: u128) -> FlowId {
        FlowId::from_uuid(Uuid::from_u128(number))
    }

    fn continuation(number: u128) -> Record {
        Record::Flow(FlowRecord::Continuation(Arc::new(Continuation { flow_id: flow(number), work: Vec::new() })))
    }

    fn cancels(number: u128, due_at: i64) -> Record {
        let pending =
            PendingCancels { flow_id: flow(number), members: Ordinals::default(), due_at: TimestampMs(due_at) };
        Record::Flow(FlowRecord::PendingCancels(Arc::new(pending)))
    }

    #[test]
    fn flows_take_turns() {
        let mut left = FlowsLeft::default();
        for number in [3, 1, 2] {
            left.note(&continuation(number), TimestampMs(0));
        }
        let mut order = Vec::new();
        for _ in 0..4 {
            left.last = left.next();
            order.extend(left.last);
        }
        assert_eq!(order, [flow(1), flow(2), flow(3), flow(1)]);
    }

    #[test]
    fn members_that_others_may_end_are_taken_over_in_time() {
        let mut left = FlowsLeft::default();
        left.note(&cancels(1, 100), TimestampMs(10));
        left.note(&cancels(2, 5), TimestampMs(10));
        assert_eq!((left.next(), left.next_due()), (Some(flow(2)), Some(TimestampMs(100))));
        left.give_up(flow(2));
        left.tick(TimestampMs(99));
        assert_eq!(left.next(), None);
        left.tick(TimestampMs(100));
        assert_eq!((left.next(), left.next_due()), (Some(flow(1)), None));
    }

    #[test]
    fn what_is_done_is_forgotten_and_what_else_is_left_stays() {
        let mut left = FlowsLeft::default();
        left.note(&continuation(1), TimestampMs(0));
        left.note(&cancels(1, 0), TimestampMs(0));
        let gone = |key| Change { key: RecordKey::Flow(key), old: None, new: None };
        left.follow(&gone(FlowKey::Continuation(flow(1))), TimestampMs(0));
        assert_eq!(left.next(), Some(flow(1)));
        left.follow(&gone(FlowKey::PendingCancels(flow(1))), TimestampMs(0));
        assert_eq!(left.next(), None);
    }
}
