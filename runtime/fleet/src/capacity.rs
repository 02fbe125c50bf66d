//! Tracks a fleet's capacity, so that it claims only as many tasks as it can run or queue.
//!
//! The *intake* is the fleet's source of claimed tasks. Each slot and each position in the [prefetch](crate) is a
//! *place*, and the fleet grants the intake a [credit](crate) for each free place.
//!
//! The basic rule is `new credits = slots + prefetch - occupied places - credits already offered`. With 4 slots, a
//! prefetch of 2, 3 running handlers and 1 unused credit, the fleet grants 2 more. Three things change that number:
//!
//! - The prefetch varies. A configured one drops to 0 after a task with a quota or a time limit, since both count
//!   from the claim, and is capped for fair lanes. An [adaptive](crate::adaptive_prefetch) one follows the handlers'
//!   speed.
//! - Claims pause while a [suspect](crate::suspects) starts (`isolates`).
//! - After the application's runtime was blocked, claims [resume gradually](crate::starts) (`unstarted_max`).
//!
//! A `TimestampMs` here is on the host's [steady clock](crate::Host::steady_now), which measures leases and time
//! limits. A `Duration` is the process's monotonic clock, which is precise enough to time short handlers.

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

/// The time for which a configured prefetch stays reduced after an unsuitable task. More such tasks would only be
/// claimed and given back.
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
    /// The application has called `pause`.
    pub is_paused: bool,
    /// The fleet claims on only one node at a time, and this node is not that one.
    pub is_on_standby: bool,
    /// The fleet has no handlers, like a worker that only declares schedules.
    pub has_no_handler: bool,
}

/// The mutable state of a fleet, protected by the pool's lock.
pub(crate) struct State {
    pub health: FleetHealth,
    pub halts: Halts,
    pub slots: u32,
    /// The prefetch that is in force.
    pub prefetch: u32,
    /// Sizes the prefetch automatically from finished tasks, if none was configured.
    pub adaptive_prefetch: Option<AdaptivePrefetch>,
    /// The prefetch credits that were last reported to the intake. Only an adaptive prefetch uses this.
    pub ahead: Ahead,
    /// The steady time until which the prefetch is 0.
    pub prefetch_from: TimestampMs,
    /// The steady time until which the prefetch is at most `slots`, because a larger one would defeat a lane's
    /// fairness.
    pub fair_until: Option<TimestampMs>,
    /// True if a task has arrived that must not wait for a slot, for example because it has a quota or a deadline.
    /// [`Self::take_unfit`] then searches `waiting` for it, and clears this flag.
    pub has_limited: bool,
    /// A task that is suspected of crashing workers has just arrived or started, so the fleet claims nothing.
    pub isolates: bool,
    /// The suspects that have gone back since claims last resumed. They are at the front of their queue again.
    pub returned_suspects: u32,
    /// Number of handlers that have a slot.
    pub handlers: u32,
    /// The claimed tasks that wait for a slot.
    pub waiting: Prefetched,
    /// The number of spawned tasks that still wait for the application's runtime. One that was given back meanwhile
    /// counts until the runtime polls it.
    pub scheduled: u32,
    /// The cap on unstarted tasks plus credits, while the fleet recovers from a blocked runtime.
    pub unstarted_max: Option<u32>,
    /// The tasks that went back for lack of time, and have not started here since.
    pub returned: BTreeSet<ExecutionId>,
    /// The steady time of the next check of the time limits.
    pub next_check: Option<TimestampMs>,
    /// Credits at the intake and tasks on their way.
    pub offered: u32,
    /// The open intake, if there is one.
    pub intake: Option<Arc<dyn Intake>>,
    /// True from the opening of an intake until it is closed and its last tasks have arrived.
    pub taking: bool,
    /// Every lease that the fleet holds, from the task's arrival until its outcome has been reported.
    pub leases: BTreeMap<LeaseId, Arc<Lease>>,
    /// Number of leases whose handler has ended and whose outcome is still in flight.
    pub settling: u32,
    /// The recent panics of handlers. Too many make the fleet unhealthy.
    pub panics: FailureWindow,
    /// Counts the requests to reopen the intake.
    pub openings: u64,
}

impl State {
    /// Returns true if the fleet is healthy and nothing halts its claims.
    pub fn claims(&self) -> bool {
        self.health == FleetHealth::Claiming && self.halts == Halts::default()
    }

    /// Returns true if the fleet holds no lease, and no more tasks can arrive.
    pub fn is_quiet(&self) -> bool {
        self.leases.is_empty() && !self.taking
    }

    /// Returns true if the intake has credits, or is closed but may still deliver tasks.
    pub const fn is_polling(&self) -> bool {
        self.offered > 0 || (self.taking && self.intake.is_none())
    }

    /// Adjusts the prefetch that the user `requested` to the arriving tasks. For [`PREFETCH_PAUSE_MS`], it is 0 after a
    /// task with a quota or a time limit, and at most `slots` after a task from a fair lane.
    pub fn limit_prefetch(&mut self, tasks: &[Held], requested: u32, now: TimestampMs) {
        if tasks.iter().any(|held| !held.lease.may_wait()) {
            self.has_limited = true;
            self.prefetch_from = now.plus(PREFETCH_PAUSE_MS);
        }

        if requested > self.slots
            && let Some(held) = tasks.iter().find(|held| held.lease.is_fair)
            && self.fair_until.replace(now.plus(PREFETCH_PAUSE_MS)).is_none()
        {
            let lane = &held.lease.claimed.lane_id;
            let slots = self.slots;
            tracing::warn!(
                %lane,
                prefetch = requested,
                slots,
                "prefetch is limited to the number of slots on a fair lane"
            );
        }

        let allowed = if Some(now) < self.fair_until { requested.min(self.slots) } else { requested };
        self.prefetch = if now < self.prefetch_from { 0 } else { allowed };
    }

    /// Resets an adaptive prefetch to 0.
    pub fn forfeit(&mut self) {
        if let Some(adaptive_prefetch) = &mut self.adaptive_prefetch {
            *adaptive_prefetch = AdaptivePrefetch::default();
            self.prefetch = 0;
        }
    }

    /// Updates the adaptive prefetch for a task that leaves its slot at this monotonic time.
    fn adapt_prefetch(&mut self, lease: &Lease, now: Duration) {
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

    /// Removes the tasks that found no slot and must not stay in the prefetch. The caller gives them back.
    ///
    /// Each kind of prefetch has its own test: [`Lease::may_be_prefetched`] for an adaptive one, and
    /// [`Lease::may_wait`] for a configured one, which also keeps at most `slots` tasks from fair lanes.
    pub fn take_unfit(&mut self) -> Vec<Arc<Lease>> {
        let has_limited = std::mem::take(&mut self.has_limited);
        let has_surplus = self.fair_until.is_some() && count(self.waiting.len()) > self.prefetch;
        if !has_limited && !has_surplus {
            return Vec::new();
        }
        if self.adaptive_prefetch.is_some() {
            return self.waiting.remove(|lease| !lease.may_be_prefetched);
        }

        let mut fair_tasks = 0;
        self.waiting.remove(|lease| {
            fair_tasks += u32::from(lease.is_fair);
            !lease.may_wait() || lease.is_fair && fair_tasks > self.slots
        })
    }

    /// Takes a free slot for a durable actor's message that has given up its slot, but must run again because its
    /// completion was stale. Returns true if the lease now has a slot.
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

    /// Counts the places that the fleet's leases occupy.
    fn taken(&self) -> u32 {
        taken(count(self.leases.len()), self.settling, self.places())
    }

    /// Frees the slot of a lease at this monotonic time, if it still has one.
    pub fn free_slot(&mut self, lease: &Lease, now: Duration) {
        if lease.has_slot.swap(false, Ordering::Relaxed) {
            self.handlers -= 1;
            self.adapt_prefetch(lease, now);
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

    /// Like [`Self::offer`], with an extra credit for each requeued suspect. Those are at the front of their queue
    /// and will be given back again, so the fleet would otherwise not reach the tasks behind them.
    pub fn offer_beyond(&mut self, requeued_suspects: u32) {
        let room = self.claimable().saturating_sub(self.offered);
        let extra = if room > 0 { requeued_suspects } else { 0 };
        let room = room + extra;

        let Some(intake) = &self.intake else { return };
        self.offered += room;
        if self.adaptive_prefetch.is_some() {
            // Whatever exceeds the slots is prefetch, apart from the extra credits.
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

/// Counts occupied places. `unsettled` is the number of all leases, and `settling` the number of those whose
/// handler has ended and whose outcome is still being reported.
///
/// Up to `places` of the latter occupy no place, so that claiming continues during their commits. Each further one
/// does, which stops the fleet from piling up outcomes while the engine is slow.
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
