//! Defines a quota: its concurrency slots, its sliding window for the rate, and how many waiting executions it wakes.
//!
//! A woken waiter holds no slot until a worker claims it. So the quota counts it in `called` and keeps capacity for it,
//! but only for `PATIENCE_MS`. After that it counts as absent, and more waiters are woken in its place.
//!
//! [`crate::record::limits`] explains how a quota admits an execution, and how an audit frees the slots that no lease
//! uses.

use super::admission_state::LimitId;
use super::alarm::{About, Alarm, CALLS_MAX, Head, Timed};
use crate::error::EngineError;
use crate::ids::{ExecutionId, QuotaPolicyId};
use crate::record::{AT_ONCE, Extensions, Named, RecordKey, RecordKind};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use std::collections::BTreeMap;

/// The most slots of one quota policy.
pub const SLOTS_MAX: u64 = 65_536;

/// The age at which a slot is compared with its execution, and the time between such audits.
pub const AUDIT_MS: u64 = 10_000;

/// The time for which room is kept for woken waiters.
const PATIENCE_MS: u64 = 250;

/// The rate window is exact up to this many entries. Beyond that, admissions within 1/64 of the window share an entry,
/// so one may count for that much longer.
const WINDOW_PARTS: u64 = 64;

/// The definition of a quota policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct QuotaTerms {
    /// The length of the rate's sliding window.
    pub window_seconds: u64,
    /// The most admissions within the window, or 0 for no limit.
    pub rate: u64,
    /// The most slots, which is the most concurrent executions, or 0 for no limit.
    pub cap: u64,
    /// The most that is randomly added to the wait that a rejected caller is advised.
    pub jitter_ms: u64,
}

/// A quota policy, or one key of a policy, with its current usage.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Quota {
    /// Its id.
    pub id: QuotaPolicyId,
    /// The fields of every limit.
    pub head: Head,
    /// Its limits. Without a definition, these are the limits that the last call of `check_admission` gave.
    pub terms: QuotaTerms,
    /// The recent admissions as pairs of a time and a count, oldest first. An entry that counts several admissions has
    /// the time of the newest.
    pub window: Vec<(TimestampMs, u64)>,
    /// The number of its slots.
    pub active: u64,
    /// The number of woken waiters that have not asked for a slot yet. It is negative if they ask before their wake-up
    /// is recorded.
    pub called: i64,
    /// The time until which capacity is kept for those waiters.
    pub called_until: Option<TimestampMs>,
    /// The time of the next audit of its slots.
    pub audit_at: Option<TimestampMs>,
    /// Counts the requests for an *audit*, which frees slots that no lease uses. A request that arrives during an audit
    /// changes the count, and so is not lost.
    pub doubts: u64,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl Quota {
    /// Returns the state of an id that was never used.
    pub fn unused(id: QuotaPolicyId) -> Self {
        Self {
            id,
            head: Head::default(),
            terms: QuotaTerms::default(),
            window: Vec::new(),
            active: 0,
            called: 0,
            called_until: None,
            audit_at: None,
            doubts: 0,
            extensions: Extensions::default(),
        }
    }

    pub(crate) const fn window_ms(&self) -> u64 {
        self.terms.window_seconds.saturating_mul(1000)
    }

    /// Returns the most slots that it hands out.
    pub fn cap(&self) -> u64 {
        match self.terms.cap {
            _ if self.is_stopped() => 0,
            0 => SLOTS_MAX,
            cap => cap,
        }
    }

    /// Counts the admissions within the window.
    pub fn in_window(&self, now: TimestampMs) -> u64 {
        self.window.iter().filter(|(at, _)| at.plus(self.window_ms()) > now).map(|(_, count)| count).sum()
    }

    /// Returns the time at which a full window admits again.
    pub fn rate_frees_at(&self, now: TimestampMs) -> Option<TimestampMs> {
        self.rate_frees_behind(0, now)
    }

    /// Returns the earliest time at which the rate admits an execution with `ahead` others before it, or `None` if that
    /// is now.
    pub(crate) fn rate_frees_behind(&self, ahead: u64, now: TimestampMs) -> Option<TimestampMs> {
        // The executions ahead need `windows` whole windows, and the rest of them share the current one. Add admissions
        // to that rest, newest first, until the sum reaches the rate. The last one added must leave the window before
        // there is room.
        let windows = ahead.checked_div(self.terms.rate)?;
        let mut newer = ahead % self.terms.rate;
        let last = self.window.iter().rfind(|(_, count)| {
            newer += count;
            newer >= self.terms.rate
        });
        let first = last.map_or(now, |(at, _)| at.plus(self.window_ms()).max(now));
        Some(first.plus(windows.saturating_mul(self.window_ms()))).filter(|at| *at > now)
    }

    /// Returns the number of admissions that both limits allow now.
    pub fn room(&self, now: TimestampMs) -> u64 {
        let slots = self.cap().saturating_sub(self.active);
        if self.terms.rate == 0 { slots } else { slots.min(self.terms.rate.saturating_sub(self.in_window(now))) }
    }

    /// Returns the number of woken waiters for which capacity is still kept. A `called_until` too far ahead means that
    /// the clock has moved back, and is ignored.
    pub(crate) fn expected(&self, now: TimestampMs) -> u64 {
        let patient = self.called_until.is_some_and(|until| (1..=PATIENCE_MS).contains(&until.since(now)));
        if patient { self.called.max(0) as u64 } else { 0 }
    }

    /// Returns the number of woken waiters that no worker wanted in time.
    pub fn absent(&self, now: TimestampMs) -> u64 {
        self.called.max(0) as u64 - self.expected(now)
    }

    /// Returns the number of waiters to wake.
    ///
    /// Each absent waiter adds two more. So the number grows quickly while no worker claims the woken ones, and they
    /// cannot block the waiters behind them.
    pub fn calls(&self, now: TimestampMs) -> u64 {
        match self.room(now) {
            _ if self.head.waiting == 0 => 0,
            // The policy does not exist, so it limits nothing.
            _ if self.head.created_at.is_none() => CALLS_MAX,
            0 => 0,
            room => (room + 2 * self.absent(now)).saturating_sub(self.expected(now)).min(CALLS_MAX),
        }
    }

    /// Adds newly woken waiters to `called`, and removes the absent ones.
    pub(crate) fn count_calls(&mut self, woken: u64, absent: u64, now: TimestampMs) {
        self.called = (self.called + woken as i64 - absent as i64).max(0);
        // The time for which capacity is kept starts again only if the absent waiters were just replaced.
        let running = self.called_until.filter(|_| absent == 0);
        self.called_until = (self.called > 0).then(|| running.unwrap_or(now.plus(PATIENCE_MS)));
    }

    /// Moves a window that lies in the future, because the clock has stepped back.
    pub(crate) fn follow_clock(&mut self, now: TimestampMs) -> &mut Self {
        let ahead = self.window.last().map_or(0, |(at, _)| at.since(now));
        self.window.iter_mut().for_each(|(at, _)| *at = at.minus(ahead));
        self
    }

    /// Brings the next audit of its slots forward to a time.
    pub(crate) fn audit_by(&mut self, at: TimestampMs) {
        self.audit_at = Some(self.audit_at.map_or(at, |planned| planned.min(at)));
    }

    /// Adds an admission to the window.
    pub(crate) fn enter(&mut self, now: TimestampMs) {
        let length = self.window_ms();
        self.window.retain(|(at, count)| at.plus(length) > now && *count > 0);

        // Admissions in the same millisecond share an entry. In a long list, so do those in the same 1/64 of the
        // window.
        let part = |at: TimestampMs| at.0 / (length / WINDOW_PARTS).max(1) as i64;
        let long = self.window.len() as u64 >= WINDOW_PARTS;
        match self.window.last_mut() {
            _ if self.terms.rate == 0 => {}
            Some(last) if last.0 == now || (long && part(last.0) == part(now)) => *last = (now, last.1 + 1),
            _ => self.window.push((now, 1)),
        }
    }

    /// Takes an admission out of the window.
    pub(crate) fn roll_back(&mut self, admitted_at: TimestampMs, now: TimestampMs) {
        if admitted_at.plus(self.window_ms()) > now
            && let Some((_, count)) = self.window.iter_mut().find(|(at, _)| *at >= admitted_at)
        {
            *count = count.saturating_sub(1);
        }
    }

    /// Returns the time at which it wakes waiters.
    pub(super) fn next_call(&self, now: TimestampMs) -> Option<TimestampMs> {
        match self.head.waiting {
            0 => None,
            _ if self.calls(now) > 0 => Some(AT_ONCE),
            _ if self.room(now) > 0 => self.called_until,
            _ => self.rate_frees_at(now),
        }
    }

    /// Returns the time of its next alarm: to wake waiters, to audit slots, or to delete a record without a definition.
    ///
    /// If a quota key waits for its policy's limit across all keys (`total.rs`), it needs no alarm for its waiters,
    /// because that total wakes it.
    pub(crate) fn next_due(&self, now: TimestampMs) -> Result<Option<TimestampMs>, EngineError> {
        let call = if self.total_part()?.place.is_some() { None } else { self.next_call(now) };
        let total = self.total_due(now)?;
        let emptied = self.window.last().map(|(at, _)| at.plus(self.window_ms()));
        let removal = emptied.filter(|at| self.head.created_at.is_none() && *at > now);
        Ok([call, total, self.audit_at, removal].into_iter().flatten().min())
    }
}

impl Named for Quota {
    fn key(&self) -> RecordKey {
        LimitId::Quota(self.id).key()
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        200 + 16 * self.window.len() + self.extensions.weight()
    }
}

impl Timed for Quota {
    fn alarm(&self) -> Option<Alarm> {
        Some(Alarm { at: self.head.due_at?, limit: LimitId::Quota(self.id), about: About::Limit })
    }
}

/// The right of one execution to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct Slot {
    /// The number that the claim must present, which is valid while it is above the execution's `AdmissionState::turn`.
    /// It is 0 for a slot of `check_admission`.
    pub ticket: u64,
    /// The time of the admission.
    pub at: TimestampMs,
    /// The time from which it is freed unless the execution runs.
    pub audit_at: TimestampMs,
}

/// The slots of one partition's executions. They share a record, because a claim takes many at once.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Slots {
    /// The quota policy.
    pub quota_id: QuotaPolicyId,
    /// The partition of the executions.
    pub partition: u16,
    /// The slots.
    pub held: BTreeMap<ExecutionId, Slot>,
}

impl Named for Slots {
    fn key(&self) -> RecordKey {
        RecordKind::QuotaSlots.key(&[self.quota_id.as_uuid().as_bytes(), &self.partition.to_be_bytes()])
    }

    fn weight(&self) -> usize {
        100 + 80 * self.held.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_of_bounded_size_never_admits_above_its_rate_and_little_below() {
        let mut quota = Quota::unused(uuid::Uuid::nil().into());
        quota.terms = QuotaTerms { window_seconds: 2, rate: 500, ..QuotaTerms::default() };
        let mut admitted = Vec::new();
        for now in (0..20_000).step_by(3).map(TimestampMs) {
            assert_eq!(quota.room(now) == 0, quota.rate_frees_at(now).is_some());
            if quota.room(now) > 0 {
                quota.enter(now);
                admitted.push(now);
            }
            assert!(quota.window.len() < 140);
        }
        assert!(admitted.windows(501).all(|run| run[500].since(run[0]) >= 2000));
        assert!(admitted.len() >= 4900, "{}", admitted.len());
        let earlier = TimestampMs(5000);
        assert_eq!(quota.follow_clock(earlier).room(earlier.plus(2000)), 500);
    }
}
