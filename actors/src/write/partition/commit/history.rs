//! Maintains a record with the counts of a partition's ended executions. See `docs/design/observability.md#counts`.
//!
//! After a restart, the [census](crate::services::stats::census) runs again. This record lets it skip the executions
//! that ended up to a cutoff time. The record changes in two ways:
//!
//! * `follow` keeps it exact when an execution that it covers is changed or deleted.
//! * `renew` advances the cutoff, with the in-memory counts (`inventory`) of the partition's metrics. All partitions of
//!   a node do that once per *round*, and a new round begins whenever enough executions have ended on the node.

use super::pending_metrics::PendingMetrics;
use crate::env::Env;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::record::{Kinded, Named, Record};
use leasehold_core::retention::EndedCounts;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// All partitions of a node store their counts after this many executions have ended per partition, on average.
///
/// They do so together, because a census reads all partitions from the oldest cutoff onwards.
const ENDS_PER_ROUND: u64 = 16;

pub(crate) struct History {
    /// The latest time of a commit before the takeover.
    written_until: TimestampMs,
    /// The record, with its staged changes.
    stored: Option<Arc<EndedCounts>>,
    /// The node's round in which the cutoff last advanced.
    round: u64,
}

impl History {
    pub const fn new(written_until: TimestampMs) -> Self {
        Self { written_until, stored: None, round: 0 }
    }

    /// If these changes affect an execution that the record counts, adds the updated record to them.
    pub fn follow(&mut self, set: &mut ChangeSet) {
        let Some(stored) = &self.stored else { return };
        let mut next = None;
        for (version, delta) in set.changes.iter().flat_map(|change| [(&change.old, -1), (&change.new, 1)]) {
            if let Some(execution) = version.as_ref().and_then(Record::as_execution).filter(|one| stored.covers(one)) {
                next.get_or_insert_with(|| EndedCounts::clone(stored)).count(execution, delta);
            }
        }
        set.changes.extend(next.and_then(|next| self.replace(next)));
    }

    /// Makes `next` the current record, and returns the change that stores or deletes it, if it differs.
    fn replace(&mut self, next: EndedCounts) -> Option<Change> {
        let key = next.key();
        let new = next.is_worth_storing().then(|| Arc::new(next));
        let old = std::mem::replace(&mut self.stored, new.clone());
        (old != new).then(|| Change { key, old: old.map(Kinded::into_record), new: new.map(Kinded::into_record) })
    }

    /// Restores the record that recovery found, which allows the census to start.
    pub fn recover(&mut self, env: &Env, metrics: &PendingMetrics, stored: Option<Arc<EndedCounts>>) {
        self.stored.clone_from(&stored);
        env.meters.loaded(&metrics.tally, stored, self.written_until);
    }

    /// Returns a change that advances the cutoff to now, at most once per round. The caller must stage it.
    pub fn renew(&mut self, env: &Env, metrics: &PendingMetrics, now: TimestampMs) -> Option<Change> {
        let mut tally = metrics.tally.lock();
        let own = std::mem::take(&mut tally.inventory.new_ends);
        let ends = env.meters.ends.fetch_add(own, Ordering::Relaxed) + own;
        let round = ends / (ENDS_PER_ROUND * u64::from(env.options.partitions.num_flow_partitions));

        if round == self.round {
            return None;
        }
        // The counts are not known before a census has finished. Request one, unless that has been tried already.
        if !tally.inventory.knows_ends() {
            if !tally.is_tried {
                env.meters.census.notify_one();
            }
            return None;
        }

        // The inventory counts only durable changes, so add the staged ones.
        let mut next = tally.inventory.ended.clone();
        for (version, delta) in metrics.changes().flat_map(|(old, new, _)| [(old, -1), (new, 1)]) {
            if let Some(execution) = version {
                next.count(execution, delta);
            }
        }

        // Exclude the current millisecond: every further execution that ends in it would rewrite the record.
        next.until = next.until.max(now.minus(1));
        self.round = round;
        self.replace(next)
    }
}
