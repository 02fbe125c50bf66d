//! Keeps tasks apart that have used half their reclaims. One may be crashing its workers.
//!
//! A crash counts against every lease that the process holds. So the others wait at the engine, not in the fleet.
//! They go back unstarted, because a delay would reset their count.
//! `docs/design/workers.md#poison-tasks` explains the times.

use crate::lease::Lease;
use crate::reclaims::Suspect;
use leasehold_core::ids::LeaseId;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeSet;
use tokio::sync::watch;

/// The longest time without a claim after the start of such a suspect.
const LAST_PAUSE_MAX_MS: u64 = 15_000;

/// The pause varies, so that the next claim does not meet the crash each time.
fn random_pause_ms(lease: &Lease) -> u64 {
    500 + lease.claimed.lease_id.as_uuid().as_u64_pair().1 % 500
}

#[derive(Default)]
pub(crate) struct Suspects(watch::Sender<Held>);

#[derive(Default)]
struct Held {
    current: Option<Current>,
    /// Those that are on their way back.
    aside: BTreeSet<LeaseId>,
}

/// The suspect that may run. Its times are steady times.
#[derive(Clone, Copy)]
struct Current {
    lease_id: LeaseId,
    suspect: Suspect,
    started_at: Option<TimestampMs>,
    paused_until: TimestampMs,
}

/// Why the fleet claims nothing.
pub(crate) enum Pause {
    UntilStart,
    Until(TimestampMs),
}

impl Suspects {
    /// Returns false if the task must go back.
    pub fn admit(&self, lease: &Lease) -> bool {
        let Some(suspect) = lease.suspect else { return true };
        let is_too_early = self.0.borrow().current.is_some_and(|current| {
            let apart_ms = current.suspect.apart_ms.max(suspect.apart_ms);
            current.started_at.is_none_or(|at| lease.arrived_at < at.plus(apart_ms))
        });
        if is_too_early {
            self.set_aside(lease);
            return false;
        }

        let lease_id = lease.claimed.lease_id;
        let current = Current { lease_id, suspect, started_at: None, paused_until: lease.arrived_at };
        self.0.send_modify(|held| held.current = Some(current));
        true
    }

    /// Notes that a suspect is on its way back. Claims pause, because the next one would bring it again.
    pub fn set_aside(&self, lease: &Lease) {
        self.0.send_modify(|held| {
            held.aside.insert(lease.claimed.lease_id);
            if let Some(current) = &mut held.current {
                current.paused_until = current.paused_until.max(lease.arrived_at.plus(random_pause_ms(lease)));
            }
        });
    }

    /// Notes the start of the admitted suspect.
    pub fn start(&self, lease: &Lease, now: TimestampMs) {
        self.0.send_modify(|held| {
            let Some(current) = held.current.as_mut().filter(|one| one.lease_id == lease.claimed.lease_id) else {
                return;
            };
            let pause_ms = if current.suspect.is_near_limit {
                LAST_PAUSE_MAX_MS.min(lease.limits.shortest_ms().unwrap_or(u64::MAX) / 4)
            } else {
                random_pause_ms(lease)
            };
            current.started_at = Some(now);
            current.paused_until = now.plus(pause_ms);
        });
    }

    pub fn has_one(&self) -> bool {
        self.0.borrow().current.is_some()
    }

    /// Returns nothing if the fleet may claim.
    pub fn pause(&self, now: TimestampMs) -> Option<Pause> {
        let current = self.0.borrow().current?;
        if current.started_at.is_none() {
            return Some(Pause::UntilStart);
        }
        (now < current.paused_until).then_some(Pause::Until(current.paused_until))
    }

    /// Waits until the other suspects are back at the engine.
    pub async fn alone(&self) {
        // The sender lives as long as this call, so the wait cannot fail.
        self.0.subscribe().wait_for(|held| held.aside.is_empty()).await.map(drop).unwrap_or_default();
    }

    pub fn release(&self, lease: &Lease) {
        self.0.send_modify(|held| {
            held.aside.remove(&lease.claimed.lease_id);
            held.current.take_if(|current| current.lease_id == lease.claimed.lease_id);
        });
    }
}
