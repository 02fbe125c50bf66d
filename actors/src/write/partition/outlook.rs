//! Describes what a partition does and waits for, so that a test's clock can skip idle time.
//! See `docs/design/tooling.md#the-test-clock`.

use super::state::State;
use crate::write::messages::Outlook;
use leasehold_core::record::RecordKey;
use std::sync::Arc;

impl State {
    pub(super) fn outlook(&mut self) -> Outlook {
        let ids: Vec<_> = self.leases.table.ids().collect();
        let keys: Vec<_> = ids.iter().copied().map(RecordKey::Execution).collect();
        let is_busy = !self.serves()
            || self.want(&keys)
            || !self.parked.is_empty()
            || self.commit.last_staged > self.commit.durable
            || self.leases.admissions.running > 0
            || self.reconcilers.is_pending(self.commit.durable)
            || self.reconcilers.flows.next().is_some()
            || self.scanners.timers.is_reading();
        let leased = |id| Some((Arc::clone(self.commit.hot.execution(id)?), self.leases.table.promised_until(id)?));
        let timers =
            [self.scanners.timers.next_due(usize::MAX), self.reconcilers.flows.next_due(), self.reconcilers.next_due()];
        Outlook {
            is_busy,
            version: (self.life, self.commit.last_staged),
            timer: timers.into_iter().flatten().min(),
            alarm: self.scanners.timers.alarm(),
            leased: ids.into_iter().filter_map(leased).collect(),
            ready: self.scanners.ready.lanes().cloned().collect(),
        }
    }
}
