//! Marks a lease whose attempt timeout takes effect at the worker's next renewal, instead of on a timer.
//! See `docs/design/workers.md#attempt-timeouts`.
//!
//! A timer cannot tell a hung handler from a dead worker, whose task should run again instead of timing out. A renewal
//! after the time limit proves that the worker is alive and the handler has not finished. A lease that works this way
//! is marked with the extension `TimeoutOnCall`.
//!
//! A proxy can hold up the call that starts a wait, and the engine cannot tell that delay from the handler's own
//! running time. So each attempt also has an *allowance* of 30 s. When a run ends in a wait or a delay, the time that
//! the run took is added back to the attempt's timeout, until the allowance is used up.

use super::{AttemptTimeout, Execution, Extension, Tag};
use crate::error::EngineError;
use crate::ids::{AttemptId, LeaseEpoch};
use crate::time::TimestampMs;

/// A lease whose timeout takes effect at its worker's next call.
#[derive(Clone, Copy, bincode::Encode, bincode::Decode)]
pub(crate) struct TimeoutOnCall {
    /// The lease that is marked. The mark does not apply to a later lease.
    lease_epoch: LeaseEpoch,
    /// The time that the attempt had left when the lease was issued.
    pub limit_ms: u64,
    /// Set while the timeout is paused: the time that the run had used when the pause began. Unlike a date, it needs no
    /// correction after a clock jump.
    ///
    /// The timeout is paused while the worker announces a wait with several waitpoints, for example by emails to its
    /// approvers.
    paused_after_ms: Option<u64>,
}

impl Extension for TimeoutOnCall {
    const TAG: u16 = Tag::TimeoutOnCall as u16;
}

/// The running time before its waits and delays that does not count against an attempt.
///
/// A proxy may have held up the call that starts a wait, and the engine cannot tell that time from the handler's own.
const ALLOWANCE_MS: u64 = 30_000;

/// The part of the allowance that an attempt has used. It does not apply to a later attempt.
#[derive(Clone, Copy, bincode::Encode, bincode::Decode)]
struct UsedAllowance {
    attempt_id: AttemptId,
    used_ms: u64,
}

impl Extension for UsedAllowance {
    const TAG: u16 = Tag::UsedAllowance as u16;
}

impl Execution {
    /// Marks the lease that has just been issued.
    pub(crate) fn set_timeout_on_call(&mut self, limit_ms: u64) -> Result<(), EngineError> {
        self.set_extension(&TimeoutOnCall { lease_epoch: self.lease_epoch, limit_ms, paused_after_ms: None })
    }

    /// Returns the mark of the current lease. A damaged mark counts as none, so the timer still ends the attempt.
    pub(crate) fn timeout_on_call(&self) -> Option<TimeoutOnCall> {
        // An attempt without a running timeout has nothing to enforce.
        self.attempt_timeout_at()?;
        self.extension::<TimeoutOnCall>().ok()?.filter(|mark| mark.lease_epoch == self.lease_epoch)
    }

    /// Returns the time limit of the current lease, if only a renewal enforces it.
    pub fn timeout_on_call_ms(&self) -> Option<u64> {
        self.timeout_on_call().map(|mark| mark.limit_ms)
    }

    /// Returns true if the time limit and any grace have passed, so the worker's next renewal times the attempt out.
    pub fn times_out_on_call(&self, now: TimestampMs) -> bool {
        self.attempt_timeout_at().is_some_and(|at| at <= now)
            && self.timeout_on_call().is_some_and(|mark| mark.paused_after_ms.is_none())
            && self.grace_until().is_none_or(|until| until <= now)
    }

    /// Gives a marked lease its whole time limit again. Returns false for any other lease.
    pub(crate) fn restart_timeout_on_call(&mut self, now: TimestampMs) -> bool {
        let Some(mark) = self.timeout_on_call() else { return false };
        self.attempt_timeout = Some(AttemptTimeout::At(now.plus(mark.limit_ms)));
        true
    }

    /// Starts or ends a pause during which no call triggers the timeout. The pause lasts while the worker announces a
    /// wait.
    ///
    /// If the run continues afterwards, the paused time counts against its limit. If it suspends, `exempt_pause`
    /// refunds it.
    pub(crate) fn set_timeout_paused(&mut self, is_paused: bool, now: TimestampMs) -> Result<(), EngineError> {
        // A timeout that runs on a timer cannot be paused, so mark such a lease first.
        if is_paused
            && self.timeout_on_call().is_none()
            && let Some((timeout_at, lease)) = self.attempt_timeout_at().zip(self.lease.as_ref())
        {
            let limit_ms = timeout_at.since(lease.acquired_at);
            self.set_timeout_on_call(limit_ms)?;
        }

        let Some((mark, timeout_at)) = self.timeout_on_call().zip(self.attempt_timeout_at()) else { return Ok(()) };
        // The limit began to run at `timeout_at` minus its length.
        let used_ms = mark.paused_after_ms.unwrap_or(now.since(timeout_at.minus(mark.limit_ms)));
        self.set_extension(&TimeoutOnCall { paused_after_ms: is_paused.then_some(used_ms), ..mark })
    }

    /// Adds the length of the pause to the time limit. Call it just before the lease is released.
    pub(crate) fn exempt_pause(&mut self, now: TimestampMs) {
        if let Some(TimeoutOnCall { limit_ms, paused_after_ms: Some(used_ms), .. }) = self.timeout_on_call() {
            self.attempt_timeout = Some(AttemptTimeout::At(now.plus(limit_ms).minus(used_ms)));
        }
    }

    /// Returns what the current attempt has left of its allowance. A damaged record leaves nothing.
    pub(crate) fn allowance_ms(&self) -> u64 {
        let Ok(used) = self.extension::<UsedAllowance>() else { return 0 };
        let current = self.attempt.as_ref().map(|attempt| attempt.attempt_id);
        let used_ms = used.filter(|used| Some(used.attempt_id) == current).map_or(0, |used| used.used_ms);
        ALLOWANCE_MS.saturating_sub(used_ms)
    }

    /// Moves a marked lease's timeout later by the time that this run has taken, as far as the allowance covers it.
    /// Call it before a wait starts.
    pub(crate) fn apply_allowance(&mut self, now: TimestampMs) -> Result<(), EngineError> {
        let Some((mark, timeout_at)) = self.timeout_on_call().zip(self.attempt_timeout_at()) else { return Ok(()) };
        let Some(attempt_id) = self.attempt.as_ref().map(|attempt| attempt.attempt_id) else { return Ok(()) };

        let left_ms = self.allowance_ms();
        let covered_ms = now.since(timeout_at.minus(mark.limit_ms)).min(left_ms);
        self.attempt_timeout = Some(AttemptTimeout::At(timeout_at.plus(covered_ms)));
        self.set_extension(&UsedAllowance { attempt_id, used_ms: ALLOWANCE_MS - left_ms + covered_ms })
    }

    /// Restores the whole allowance, because the timeout starts again.
    pub(crate) fn reset_allowance(&mut self) {
        if self.has_extension::<UsedAllowance>() {
            self.remove_extension::<UsedAllowance>();
        }
    }
}
