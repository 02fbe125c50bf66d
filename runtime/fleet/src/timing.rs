//! Keeps the time limits of one task and the time that its handler has used, in [steady time](crate::Host::steady_now).

use leasehold_contract::TaskTerms;
use leasehold_core::time::TimestampMs;
use std::time::Duration;

/// The time between two renewals of a handler that has passed its limit.
const OVERDUE_RENEWAL_MS: u64 = 500;

/// The time limits of a task. They count from its claim, so the worker's wall clock plays no part.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub claimed_at: TimestampMs,
    pub timeout: Option<TimestampMs>,
    pub deadline: Option<TimestampMs>,
    /// Set only for the first start of an execution.
    pub start_by: Option<TimestampMs>,
}

impl Limits {
    /// Converts the dates of a claim that the engine made at `claim_date`, which was `claimed_at` in steady time.
    pub fn new(terms: Option<&TaskTerms>, claim_date: TimestampMs, claimed_at: TimestampMs) -> Self {
        let steady = |date: TimestampMs| TimestampMs(claimed_at.0.saturating_add(date.0.saturating_sub(claim_date.0)));
        Self {
            claimed_at,
            timeout: terms.and_then(|terms| terms.attempt_timeout_at).map(steady),
            deadline: terms.and_then(|terms| terms.deadline_at).map(steady),
            start_by: terms.filter(|terms| terms.first_start).and_then(|terms| terms.start_by).map(steady),
        }
    }

    /// Returns the time by which the handler must have returned.
    pub fn end(&self) -> Option<TimestampMs> {
        self.timeout.into_iter().chain(self.deadline).min()
    }

    /// Returns the time from the claim to the earliest limit.
    pub fn shortest_ms(&self) -> Option<u64> {
        Some(self.end().into_iter().chain(self.start_by).min()?.since(self.claimed_at))
    }

    /// Returns true if any call under the lease may now trigger the attempt timeout.
    pub fn has_reached_timeout(&self, now: TimestampMs) -> bool {
        self.timeout.is_some_and(|at| now >= at)
    }

    /// Returns true if the deadline or the start deadline has passed.
    pub fn forbids_start(&self, now: TimestampMs) -> bool {
        self.deadline.into_iter().chain(self.start_by).any(|at| now > at)
    }
}

/// The position of a task on the way to its handler.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    /// It waits for a slot.
    #[default]
    Waiting,
    /// It has a slot, and waits for a thread of the application's runtime.
    Scheduled {
        at: TimestampMs,
        /// No other task of the fleet was waiting for a thread then.
        is_first: bool,
        /// The fleet has given it back before, for lack of time.
        was_returned: bool,
    },
    Started,
    /// It is being given back, and must never start.
    Withdrawn,
}

/// The progress of one task.
#[derive(Debug, Default)]
pub(crate) struct Timing {
    pub stage: Stage,
    /// The monotonic time at which the current poll of the handler began.
    pub polled_since: Option<Duration>,
    /// The time of the next renewal that asks the engine to enforce a limit.
    pub enforce_at: Option<TimestampMs>,
    /// The number of the handler's calls that are in flight.
    calls: u32,
    calling_since: Option<TimestampMs>,
    /// The time before the start and in finished calls.
    waited_ms: u64,
}

impl Timing {
    pub fn start(&mut self, limits: &Limits, now: TimestampMs) {
        self.stage = Stage::Started;
        self.waited_ms = now.since(limits.claimed_at);
        // The two clocks may round to different milliseconds.
        self.enforce_at = limits.end().map(|end| end.plus(1));
    }

    /// Returns true if a renewal must enforce a limit now, and then schedules the next one.
    pub fn take_enforcement(&mut self, now: TimestampMs) -> bool {
        let is_due = self.enforce_at.is_some_and(|at| now >= at);
        if is_due {
            self.enforce_at = Some(now.plus(OVERDUE_RENEWAL_MS));
        }
        is_due
    }

    pub fn begin_call(&mut self, now: TimestampMs) {
        self.calls += 1;
        self.calling_since.get_or_insert(now);
    }

    pub fn end_call(&mut self, now: TimestampMs) {
        self.calls -= 1;
        if self.calls == 0 {
            self.waited_ms += self.calling_since.take().map_or(0, |since| now.since(since));
        }
    }

    pub const fn is_calling(&self) -> bool {
        self.calls > 0
    }

    /// Returns true if the handler's own work has taken longer than its timeout.
    ///
    /// Waiting for the engine does not count, or an outage would time out a healthy handler. That gives no handler
    /// extra time otherwise, because the engine enforces the plain limit except after an outage.
    pub fn has_overrun(&self, limits: &Limits, now: TimestampMs) -> bool {
        limits.timeout.is_some_and(|at| self.calling_since.unwrap_or(now) > at.plus(self.waited_ms))
    }
}
