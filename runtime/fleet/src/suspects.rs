//! Keeps tasks apart that have used half their reclaims. One may be crashing its workers.
//!
//! A crash counts against every lease that the process holds. So the others wait at the engine, not in the fleet.
//! They go back unstarted, because a delay would reset their count, and the fleet claims nothing while it holds one.

use crate::lease::Lease;
use leasehold_core::ids::LeaseId;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeSet;
use tokio::sync::watch;

/// The time for which a suspect runs without another.
const APART_MS: u64 = 60_000;

#[derive(Default)]
pub(crate) struct Suspects(watch::Sender<Held>);

#[derive(Default)]
struct Held {
    /// The suspect that may run, with the steady time of its arrival.
    current: Option<(LeaseId, TimestampMs)>,
    /// Those that are on their way back.
    aside: BTreeSet<LeaseId>,
}

impl Suspects {
    /// Returns false if a suspect must go back.
    pub fn admit(&self, lease: &Lease) -> bool {
        let is_second = self.has_one(lease.arrived_at);
        if is_second {
            self.set_aside(lease);
        } else {
            self.0.send_modify(|held| held.current = Some((lease.claimed.lease_id, lease.arrived_at)));
        }
        !is_second
    }

    /// Notes that a suspect is on its way back.
    pub fn set_aside(&self, lease: &Lease) {
        self.0.send_modify(|held| {
            held.aside.insert(lease.claimed.lease_id);
        });
    }

    /// Returns true while a suspect keeps the others out.
    pub fn has_one(&self, now: TimestampMs) -> bool {
        self.0.borrow().current.is_some_and(|(_, since)| now < since.plus(APART_MS))
    }

    /// Waits until the other suspects are back at the engine.
    pub async fn alone(&self) {
        // The sender lives as long as this call, so the wait cannot fail.
        self.0.subscribe().wait_for(|held| held.aside.is_empty()).await.map(drop).unwrap_or_default();
    }

    pub fn release(&self, lease: &Lease) {
        self.0.send_modify(|held| {
            held.aside.remove(&lease.claimed.lease_id);
            held.current.take_if(|(current, _)| *current == lease.claimed.lease_id);
        });
    }
}
