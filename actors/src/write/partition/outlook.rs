//! Describes what a partition does and waits for, so that a test's clock can skip idle time (ADR 0054).

use super::state::State;
use leasehold_core::ids::LaneId;
use leasehold_core::record::{Execution, RecordKey};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use std::time::Duration;

/// The state of a partition between two messages.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Outlook {
    /// True while a load, a commit, a delivery or a step of a flow is under way.
    pub is_busy: bool,
    /// Differs after every staged change.
    pub version: (u64, u64),
    /// The first timer, except those of leases.
    pub timer: Option<TimestampMs>,
    /// The monotonic time at which the actor wakes next. It may have nothing to do then.
    pub alarm: Option<Duration>,
    /// The leased executions, each with the promised expiry.
    pub leased: Vec<(Arc<Execution>, TimestampMs)>,
    /// The lanes that have work to hand out.
    pub ready: Vec<LaneId>,
}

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
