//! Marks a lease whose attempt timeout takes effect at the worker's next call, instead of on a timer (ADR 0092).
//!
//! A timer cannot tell a hung handler from a dead worker. A call after the time limit proves that the worker is alive.

use super::{AttemptTimeout, Execution, Extension, Tag};
use crate::error::EngineError;
use crate::ids::LeaseEpoch;
use crate::time::TimestampMs;

#[derive(Clone, Copy, bincode::Encode, bincode::Decode)]
pub(crate) struct TimeoutOnCall {
    lease_epoch: LeaseEpoch,
    /// The time that the attempt had left when the lease was issued.
    pub limit_ms: u64,
}

impl Extension for TimeoutOnCall {
    const TAG: u16 = Tag::TimeoutOnCall as u16;
}

impl Execution {
    /// Marks the lease that has just been issued.
    pub(crate) fn set_timeout_on_call(&mut self, limit_ms: u64) -> Result<(), EngineError> {
        self.set_extension(&TimeoutOnCall { lease_epoch: self.lease_epoch, limit_ms })
    }

    /// Returns the mark of the current lease. A damaged mark counts as none, so the timer still ends the attempt.
    pub(crate) fn timeout_on_call(&self) -> Option<TimeoutOnCall> {
        self.attempt_timeout_at()?;
        self.extension::<TimeoutOnCall>().ok()?.filter(|mark| mark.lease_epoch == self.lease_epoch)
    }

    /// Returns true if the time limit and any grace have passed, so the worker's next call times the attempt out.
    #[doc(hidden)]
    pub fn times_out_on_call(&self, now: TimestampMs) -> bool {
        self.attempt_timeout_at().is_some_and(|at| at <= now)
            && self.timeout_on_call().is_some()
            && self.grace_until().is_none_or(|until| until <= now)
    }

    /// Gives a marked lease its whole time limit again. Returns false for any other lease.
    pub(crate) fn restart_timeout_on_call(&mut self, now: TimestampMs) -> bool {
        let Some(mark) = self.timeout_on_call() else { return false };
        self.attempt_timeout = Some(AttemptTimeout::At(now.plus(mark.limit_ms)));
        true
    }
}
