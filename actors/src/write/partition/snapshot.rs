//! Describes what a partition does and waits for, so that a test's clock can skip idle time.
//! See `docs/design/tooling.md#the-test-clock`.
//!
//! A partition counts as busy while it has any read, commit or background job outstanding.

use super::state::State;
use crate::write::messages::PartitionSnapshot;
use leasehold_core::record::RecordKey;
use std::sync::Arc;

impl State {
    /// Reports whether the partition is busy, and when it next has something to do.
    pub(super) fn snapshot(&mut self) -> PartitionSnapshot {
        let ids: Vec<_> = self.generation.leases.ids().collect();
        let keys: Vec<_> = ids.iter().copied().map(RecordKey::Execution).collect();
        // The snapshot needs the leased executions. `want` requests any that are not cached, and then returns true.
        let is_busy = !self.serves()
            || self.want(&keys)
            || !self.parked.is_empty()
            || self.commit.last_staged > self.commit.durable
            || self.generation.admissions.running > 0
            || self.reconcilers.is_pending(&self.generation.work, self.commit.durable)
            || self.generation.flows.next().is_some()
            || self.generation.timers.is_reading();

        let leased =
            |id| Some((Arc::clone(self.generation.cache.execution(id)?), self.generation.leases.promised_until(id)?));
        let timers = [
            // Search all timers in memory, instead of one batch.
            self.generation.timers.next_due(usize::MAX),
            self.generation.flows.next_due(),
            self.generation.work.next_due(),
        ];

        PartitionSnapshot {
            is_busy,
            version: (self.generation.number, self.commit.last_staged),
            // `timer` is when work is next due, and `alarm` is the wake-up that the actor has scheduled.
            timer: timers.into_iter().flatten().min(),
            alarm: self.generation.timers.alarm(),
            leased: ids.into_iter().filter_map(leased).collect(),
            ready: self.generation.ready.lanes().cloned().collect(),
        }
    }
}
