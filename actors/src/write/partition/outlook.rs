//! Describes what a partition does and waits for, so that a test's clock can skip idle time (ADR 0054).

use super::state::State;
use crate::write::messages::Outlook;
use leasehold_core::record::RecordKey;
use std::sync::Arc;

impl State {
    pub(super) fn outlook(&mut self) -> Outlook {
        let ids: Vec<_> = self.leases.ids().collect();
        let keys: Vec<_> = ids.iter().copied().map(RecordKey::Execution).collect();
        let is_busy = !self.recovered
            || self.want(&keys)
            || !self.parked.is_empty()
            || self.last_staged > self.durable
            || self.outbound.running > 0
            || self.outbound.is_pending(self.durable)
            || self.flows.next().is_some()
            || self.timers.is_reading();
        let leased = |id| Some((Arc::clone(self.hot.execution(id)?), self.leases.promised_until(id)?));
        let timers = [self.timers.next_due(), self.flows.next_due(), self.outbound.next_due()];
        Outlook {
            is_busy,
            version: (self.life, self.last_staged),
            timer: timers.into_iter().flatten().min(),
            alarm: self.timers.alarm(),
            leased: ids.into_iter().filter_map(leased).collect(),
            ready: self.ready.lanes().cloned().collect(),
        }
    }
}
