//! Isolates suspects from each other: tasks that keep losing their workers, and may be crashing them.
//!
//! A crash counts against every lease that the process holds, so innocent tasks become suspects too. To separate them,
//! a fleet starts suspects at least `apart_ms` apart. Two can run at once, but only after the first has run that long
//! without a crash. A suspect that arrives sooner is given back unstarted. The fleet does not use the `delay` command
//! for this, because that would reset the reclaim count. `docs/design/workers.md#poison-tasks` explains the durations.

use crate::lease::Lease;
use crate::reclaims::Suspect;
use leasehold_core::ids::LeaseId;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeSet;
use tokio::sync::watch;

/// The longest pause of claims after starting a suspect that has at most one reclaim left.
const LAST_PAUSE_MAX_MS: u64 = 15_000;

/// Returns a pause of 500 to 999 ms, so that the next claim does not coincide with the crash every time. The
/// lease's id supplies the randomness.
fn random_pause_ms(lease: &Lease) -> u64 {
    500 + lease.claimed.lease_id.as_uuid().as_u64_pair().1 % 500
}

/// The suspects of one fleet. The state is in a `watch` channel, so that `alone` can wait for a change.
#[derive(Default)]
pub(crate) struct Suspects(watch::Sender<Held>);

/// The suspects that the fleet is tracking.
#[derive(Default)]
struct Held {
    current: Option<Current>,
    /// The suspects that are being requeued.
    aside: BTreeSet<LeaseId>,
}

/// The most recently admitted suspect. Its times are on the host's steady clock.
#[derive(Clone, Copy)]
struct Current {
    lease_id: LeaseId,
    suspect: Suspect,
    started_at: Option<TimestampMs>,
    /// The fleet claims nothing before this time.
    paused_until: TimestampMs,
}

/// A pause of claims: until the admitted suspect starts, or until a time.
pub(crate) enum Pause {
    UntilStart,
    Until(TimestampMs),
}

impl Suspects {
    /// Returns false if the task is a suspect that arrived too soon after another. The caller must requeue it.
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

    /// Records that a suspect is being requeued. Claims pause, because the next one would return it again.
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
                // This may be the task's last chance, so keep new tasks away for longer, but for at most a quarter of
                // the time until its earliest timeout or deadline.
                LAST_PAUSE_MAX_MS.min(lease.limits.shortest_ms().unwrap_or(u64::MAX) / 4)
            } else {
                random_pause_ms(lease)
            };
            current.started_at = Some(now);
            current.paused_until = now.plus(pause_ms);
        });
    }

    /// Returns true while the fleet holds the lease of an admitted suspect.
    pub fn has_one(&self) -> bool {
        self.0.borrow().current.is_some()
    }

    /// Returns the current pause, or `None` if the fleet may claim.
    pub fn pause(&self, now: TimestampMs) -> Option<Pause> {
        let current = self.0.borrow().current?;
        if current.started_at.is_none() {
            return Some(Pause::UntilStart);
        }
        (now < current.paused_until).then_some(Pause::Until(current.paused_until))
    }

    /// Waits until the other suspects have been requeued.
    pub async fn alone(&self) {
        // The sender lives as long as this call, so the wait cannot fail.
        self.0.subscribe().wait_for(|held| held.aside.is_empty()).await.map_or_default(drop);
    }

    /// Forgets a suspect that has finished or has been requeued.
    pub fn release(&self, lease: &Lease) {
        self.0.send_modify(|held| {
            held.aside.remove(&lease.claimed.lease_id);
            held.current.take_if(|current| current.lease_id == lease.claimed.lease_id);
        });
    }
}
