//! Defines the deadline by which an execution must start, so that work which has become pointless expires instead of
//! running late. It has no effect once the execution has started.
//!
//! A caller gives a fixed time (`start_by`), or a duration (`start_within_ms`) that counts from when the execution is
//! due: its creation, or the end of its delay or of its wait for dependencies. If it gives both, the earlier applies.
//!
//! Both values are extensions (optional fields) of the execution. [`StartDeadline`] holds the current deadline.
//! [`StartOptions`] keeps what the caller asked for, so that the deadline can move when the execution's due time does.
//! An execution from before format 7 lacks it, and keeps the deadline that was computed at its creation.

use super::{Execution, Extension, Extras, Tag};
use crate::error::EngineError;
use crate::steps::NEVER;
use crate::time::TimestampMs;

/// The start deadline in force. A replay removes it, so the new run has no start deadline.
#[derive(Clone, Copy, bincode::Encode, bincode::Decode)]
pub(crate) struct StartDeadline {
    /// The caller's `start_within_ms`. It is set only during the create, until `date_start_deadline` has computed `at`.
    within_ms: Option<u64>,
    /// The deadline. During the create, until `date_start_deadline` has run, it is the caller's `start_by` instead. It
    /// is `None` while an execution without `start_by` waits for its dependencies.
    at: Option<TimestampMs>,
}

impl Extension for StartDeadline {
    const TAG: u16 = Tag::StartDeadline as u16;
}

impl StartDeadline {
    /// The failure reason of an execution that has missed it.
    pub const REASON: &str = "start_deadline";
}

/// The options `start_within_ms` and `start_by`, as the caller gave them.
#[derive(Clone, Copy, bincode::Encode, bincode::Decode)]
struct StartOptions {
    within_ms: Option<u64>,
    by: Option<TimestampMs>,
}

impl Extension for StartOptions {
    const TAG: u16 = Tag::StartOptions as u16;
}

impl StartOptions {
    /// Returns the earlier of the two limits. The duration counts only if there is a due time.
    fn deadline(self, due_at: Option<TimestampMs>) -> StartDeadline {
        let counted = due_at.zip(self.within_ms).map(|(due_at, ms)| due_at.plus(ms));
        StartDeadline { within_ms: None, at: counted.into_iter().chain(self.by).min() }
    }
}

impl Extras {
    /// Notes a new execution's `start_within_ms` and its `start_by` (as `at`), if it has either. The create then
    /// computes the deadline from them, once it knows when the execution is due.
    pub(crate) fn set_start_deadline(
        &mut self,
        within_ms: Option<u64>,
        at: Option<TimestampMs>,
    ) -> Result<(), EngineError> {
        if within_ms.is_none() && at.is_none() {
            return Ok(());
        }
        self.extensions.set(&StartDeadline { within_ms, at })
    }
}

impl Execution {
    /// Computes the start deadline of a new execution from the options that `set_start_deadline` has noted.
    /// `start_within_ms` counts from the end of the execution's delay, or else from its creation.
    pub(crate) fn date_start_deadline(&mut self) -> Result<(), EngineError> {
        let Some(StartDeadline { within_ms, at }) = self.extension()? else { return Ok(()) };
        let options = StartOptions { within_ms, by: at };

        self.set_extension(&options)?;
        self.set_extension(&options.deadline(Some(self.delay_until.unwrap_or(self.spec.created_at))))
    }

    /// Counts `start_within_ms` again, from the end of a delay or else from now.
    pub(crate) fn count_start_from(
        &mut self,
        delay_until: Option<TimestampMs>,
        now: TimestampMs,
    ) -> Result<(), EngineError> {
        // A delay until `NEVER` means that the execution waits for an earlier one with the same idempotency key or
        // schedule. That wait uses up `start_within_ms` like any other time in a queue, so the duration counts from
        // now.
        self.move_start_deadline(Some(delay_until.filter(|until| *until != NEVER).unwrap_or(now)))
    }

    /// Stops counting `start_within_ms`, because the execution is not due before its dependencies end.
    pub(crate) fn stop_counting_start(&mut self) -> Result<(), EngineError> {
        self.move_start_deadline(None)
    }

    /// Computes the deadline again for a new due time. Does nothing if the execution has started, has no deadline, or
    /// is from before format 7 and so has not kept its options.
    fn move_start_deadline(&mut self, due_at: Option<TimestampMs>) -> Result<(), EngineError> {
        if self.started_at.is_some() || !self.has_extension::<StartDeadline>() {
            return Ok(());
        }
        let Some(options) = self.extension::<StartOptions>()? else { return Ok(()) };
        self.set_extension(&options.deadline(due_at))
    }

    /// Returns the `start_within_ms` of its policy, if the record has kept it.
    pub(crate) fn start_within_ms(&self) -> Result<Option<u64>, EngineError> {
        Ok(self.extension::<StartOptions>()?.and_then(|options| options.within_ms))
    }

    /// Returns true if [`Self::start_within_ms`] is reliable, so that a duplicate submit's option can be compared with
    /// it.
    ///
    /// It is if the options were kept, or if the execution never had a start deadline. Format 6 kept only the computed
    /// deadline, and a replay removes even that. So after a replay, a missing deadline proves nothing.
    pub(crate) fn knows_start_within(&self) -> bool {
        self.has_extension::<StartOptions>() || (!self.has_extension::<StartDeadline>() && self.replay_count == 0)
    }

    // This is the computed deadline, and not the caller's option of the same name.
    /// Returns the time by which its first attempt must start, also after that has happened.
    pub fn start_by(&self) -> Option<TimestampMs> {
        // The store's index of timers is derived from this value, and that code cannot return an error. An unreadable
        // extension therefore counts as no deadline, which at worst lets the execution start late.
        self.extension::<StartDeadline>().ok().flatten()?.at
    }

    /// Returns the time at which the execution expires: its deadline, or its start deadline if that is earlier and it
    /// has not started.
    pub fn expires_at(&self) -> Option<TimestampMs> {
        let unstarted = if self.started_at.is_none() { self.start_by() } else { None };
        self.deadline_at.into_iter().chain(unstarted).min()
    }

    /// Returns true if it has not started, and no longer may.
    pub(crate) fn has_missed_start(&self, now: TimestampMs) -> bool {
        self.started_at.is_none() && self.start_by().is_some_and(|at| at <= now)
    }

    /// Copies the deadline and the start deadline from `wanted`, the execution that a later request for the same work
    /// would have created.
    pub(crate) fn take_deadlines(&mut self, wanted: &Self) -> Result<(), EngineError> {
        self.deadline_at = wanted.deadline_at;
        self.copy_extension::<StartOptions>(wanted)?;
        self.copy_extension::<StartDeadline>(wanted)
    }
}
