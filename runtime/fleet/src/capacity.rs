//! Tracks a fleet's capacity, and grants the intake a credit for each free *place*: a slot or room in the prefetch.

use crate::Intake;
use crate::adaptive_prefetch::{AdaptivePrefetch, Ahead, PREFETCH_BYTES_MAX};
use crate::failure_window::FailureWindow;
use crate::lease::Lease;
use crate::prefetch::{Held, Prefetched};
use leasehold_core::ids::{ExecutionId, LeaseId};
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The pause in prefetching after a task that must not wait. More such tasks would only be claimed and given back.
const PREFETCH_PAUSE_MS: u64 = 60_000;

/// The health of a fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FleetHealth {
    /// It claims, unless it is paused or on standby.
    Claiming,
    /// Its handlers, or its own loops, have failed too often; it claims
    /// nothing until it is told to resume. It is also unhealthy while the actor
    /// of an `ActorHandler` is not running, and then resumes by itself.
    Unhealthy,
    /// It claims nothing any more and waits for its handlers.
    Draining,
    /// It has ended.
    Stopped,
}

/// A snapshot of a fleet's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FleetStatus {
    /// The fleet's health.
    pub health: FleetHealth,
    /// Maximum concurrent executions.
    pub slots: u32,
    /// Number of handlers that have not ended.
    pub running: u32,
    /// Handlers that panicked since the start.
    pub panics: u64,
}

/// The reasons for which a healthy fleet claims nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Halts {
    pub is_paused: bool,
    pub is_on_standby: bool,
    pub has_no_handler: bool,
    /// The number of task kinds whose actor is not running.
    pub missing_actors: usize,
}

/// The mutable state of a fleet, protected by the pool's lock.
pub(crate) struct State {
    pub health: FleetHealth,
    pub halts: Halts,
    /// The task kinds whose actor is being waited for.
    pub awaited_actors: BTreeSet<String>,
    pub slots: u32,
    /// The prefetch that is in force.
    pub prefetch: u32,
    /// Sizes the prefetch automatically from finished tasks, if none was configured.
    pub adaptive_prefetch: Option<AdaptivePrefetch>,
    /// The prefetch credits that such a fleet last reported to its intake.
    pub ahead: Ahead,
    /// The steady time until which the prefetch is 0.
    pub prefetch_from: TimestampMs,
    /// The steady time until which the prefetch is at most `slots`, because a larger one would defeat a lane's
    /// fairness.
    pub fair_until: Option<TimestampMs>,
    /// A task that must not wait has arrived since the last call of [`Self::take_unfit`].
    pub has_limited: bool,
    /// A task that is suspected of crashing workers has just arrived or started, so the fleet claims nothing.
    pub isolates: bool,
    /// The suspects that have gone back since claims last resumed. They are at the front of their queue again.
    pub returned_suspects: u32,
    /// Number of handlers that have a slot.
    pub handlers: u32,
    pub waiting: Prefetched,
    /// The number of spawned tasks that still wait for the application's runtime, including withdrawn ones.
    pub scheduled: u32,
    /// The most unstarted tasks and credits, while the fleet recovers from a blocked runtime.
    pub unstarted_max: Option<u32>,
    /// The tasks that went back for lack of time, and have not started here since.
    pub returned: BTreeSet<ExecutionId>,
    /// The steady time of the next check of the time limits.
    pub next_check: Option<TimestampMs>,
    /// Credits at the intake and tasks on their way.
    pub offered: u32,
    pub intake: Option<Arc<dyn Intake>>,
    /// Tasks may still come in, or have to be given back.
    pub taking: bool,
    pub leases: BTreeMap<LeaseId, Arc<Lease>>,
    /// Number of leases whose handler has ended and whose outcome is still in flight.
    pub settling: u32,
    pub panics: FailureWindow,
    /// Counts the requests to reopen the intake.
    pub openings: u64,
}

impl State {
    pub fn claims(&self) -> bool {
        self.health == FleetHealth::Claiming && self.halts == Halts::default()
    }

    pub const fn reported_health(&self) -> FleetHealth {
        match self.health {
            FleetHealth::Claiming if self.halts.missing_actors > 0 => FleetHealth::Unhealthy,
            health => health,
        }
    }

    pub fn is_quiet(&self) -> bool {
        self.leases.is_empty() && !self.taking
    }

    /// Returns true if the intake has credits, or is closed but may still deliver tasks.
    pub const fn is_polling(&self) -> bool {
        self.offered > 0 || (self.taking && self.intake.is_none())
    }

    /// Reduces the prefetch below `most` if the tasks that have just arrived must not wait, or come from a fair lane.
    pub fn limit_prefetch(&mut self, tasks: &[Held], most: u32, now: TimestampMs) {
        if tasks.iter().any(|held| !held.lease.may_wait()) {
            self.has_limited = true;
            self.prefetch_from = now.plus(PREFETCH_PAUSE_MS);
        }

        if most > self.slots
            && let Some(held) = tasks.iter().find(|held| held.lease.is_fair)
            && self.fair_until.replace(now.plus(PREFETCH_PAUSE_MS)).is_none()
        {
            let lane = &held.lease.claimed.lane_id;
            let slots = self.slots;
            tracing::warn!(%lane, prefetch = most, slots, "the lane is fair, so the prefetch is cut to the slots");
        }

        let most = if Some(now) < self.fair_until { most.min(self.slots) } else { most };
        self.prefetch = if now < self.prefetch_from { 0 } else { most };
    }

    /// Resets an automatically sized prefetch to 0.
    pub fn forfeit(&mut self) {
        if let Some(adaptive_prefetch) = &mut self.adaptive_prefetch {
            *adaptive_prefetch = AdaptivePrefetch::default();
            self.prefetch = 0;
        }
    }

    /// Updates the automatic prefetch for a task that leaves its slot at this monotonic time.
    fn earn(&mut self, lease: &Lease, now: Duration) {
        let (Some(adaptive_prefetch), Some(started_at)) = (&mut self.adaptive_prefetch, lease.started_at.get()) else {
            return;
        };
        if lease.may_be_prefetched {
            adaptive_prefetch.add(now.saturating_sub(*started_at), lease.bytes);
            self.prefetch = adaptive_prefetch.prefetch(self.slots);
        } else {
            self.forfeit();
        }
    }

    /// Removes the waiting tasks that have a limit, and the surplus of fair lanes.
    pub fn take_unfit(&mut self) -> Vec<Arc<Lease>> {
        let has_limited = std::mem::take(&mut self.has_limited);
        let has_surplus = self.fair_until.is_some() && count(self.waiting.len()) > self.prefetch;
        if !has_limited && !has_surplus {
            return Vec::new();
        }
        if self.adaptive_prefetch.is_some() {
            return self.waiting.remove(|lease| !lease.may_be_prefetched);
        }

        let mut fair = 0;
        self.waiting.remove(|lease| {
            fair += u32::from(lease.is_fair);
            !lease.may_wait() || lease.is_fair && fair > self.slots
        })
    }

    /// Gives a slot back to a handler that had ended, if one is free.
    pub fn retake(&mut self, lease: &Lease) -> bool {
        if self.handlers < self.slots && lease.settling.swap(false, Ordering::Relaxed) {
            lease.has_slot.store(true, Ordering::Relaxed);
            self.handlers += 1;
            self.settling -= 1;
        }
        lease.has_slot.load(Ordering::Relaxed)
    }

    /// Counts the places that may get a task.
    pub fn free(&self) -> u32 {
        let free = self.places().saturating_sub(self.taken());
        let unstarted = self.scheduled + count(self.waiting.len());
        self.unstarted_max.map_or(free, |most| free.min(most.saturating_sub(unstarted)))
    }

    /// Counts the places for which the fleet may claim now.
    pub fn claimable(&self) -> u32 {
        if self.isolates { 0 } else { self.free() }
    }

    const fn places(&self) -> u32 {
        self.slots + self.prefetch
    }

    fn taken(&self) -> u32 {
        taken(count(self.leases.len()), self.settling, self.places())
    }

    /// Frees the slot of a lease at this monotonic time, if it still has one.
    pub fn free_slot(&mut self, lease: &Lease, now: Duration) {
        if lease.has_slot.swap(false, Ordering::Relaxed) {
            self.handlers -= 1;
            self.earn(lease, now);
        }
    }

    /// Frees the slot of a lease, and offers the free places to the intake.
    pub fn vacate(&mut self, lease: &Lease, now: Duration) {
        self.free_slot(lease, now);
        self.offer();
    }

    /// Gives the intake a credit for every place that is free.
    pub fn offer(&mut self) {
        self.offer_beyond(0);
    }

    /// Like [`Self::offer`], with extra credits for `returning` tasks at the front of the queue that will be given
    /// back.
    pub fn offer_beyond(&mut self, returning: u32) {
        let room = self.claimable().saturating_sub(self.offered);
        let extra = if room > 0 { returning } else { 0 };
        let room = room + extra;

        let Some(intake) = &self.intake else { return };
        self.offered += room;
        if self.adaptive_prefetch.is_some() {
            let count = (self.taken() + self.offered).saturating_sub(self.slots + extra);
            // The average size covers only finished tasks, so also check the bytes that are waiting.
            let is_wanted = self.prefetch > 0 && self.waiting.bytes() < PREFETCH_BYTES_MAX;
            let ahead = Ahead { count, is_wanted };
            if std::mem::replace(&mut self.ahead, ahead) != ahead || room > 0 {
                intake.grant_ahead(room, ahead);
            }
        } else if room > 0 {
            intake.grant(room);
        }
    }
}

/// Counts occupied places. Up to `places` finished handlers may await the engine's answer without occupying one.
fn taken(unsettled: u32, settling: u32, places: u32) -> u32 {
    unsettled.saturating_sub(settling).max(unsettled.saturating_sub(places))
}

pub(crate) fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::taken;

    #[test]
    fn a_handler_that_has_ended_takes_no_slot_until_too_many_wait_for_the_engine() {
        assert_eq!(taken(4, 0, 4), 4);
        assert_eq!(taken(4, 3, 4), 1);
        assert_eq!(taken(6, 6, 4), 2);
        assert_eq!(taken(8, 8, 4), 4, "twice as many leases as slots are the most");
    }
}
