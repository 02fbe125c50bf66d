//! Defines the time by which an execution must have started. It never ends one that has.

use super::{Execution, Extension, Extras, Tag};
use crate::error::EngineError;
use crate::policy::Members;
use crate::time::TimestampMs;

/// The members `start_within_ms` and `start_by` of a policy.
#[derive(Clone, Copy, bincode::Encode, bincode::Decode)]
pub(crate) struct StartDeadline {
    within_ms: Option<u64>,
    /// From the create on, the earlier of the two times.
    at: Option<TimestampMs>,
}

impl Extension for StartDeadline {
    const TAG: u16 = Tag::StartDeadline as u16;
}

impl StartDeadline {
    /// The failure reason of an execution that has missed it.
    pub const REASON: &str = "start_deadline";
}

impl Extras {
    pub(super) fn read_start_deadline(&mut self, members: &Members<'_>) -> Result<(), EngineError> {
        let within_ms = members.get("start_within_ms")?;
        if within_ms == Some(0) {
            return Err(EngineError::invalid_input("start_within_ms: nothing starts within 0; give more, or none"));
        }
        let at: Option<TimestampMs> = members.get("start_by")?;
        if within_ms.is_none() && at.is_none() {
            return Ok(());
        }
        self.extensions.set(&StartDeadline { within_ms, at })
    }
}

impl Execution {
    /// Counts the `start_within_ms` of a new execution from the time at which it is due.
    pub(crate) fn date_start_deadline(&mut self) -> Result<(), EngineError> {
        let Some(StartDeadline { within_ms: Some(ms), at }) = self.extension()? else { return Ok(()) };
        let end = self.delay_until.unwrap_or(self.spec.created_at).plus(ms);
        self.set_extension(&StartDeadline { within_ms: None, at: Some(at.map_or(end, |at| at.min(end))) })
    }

    /// Returns the time by which its first attempt must start, also after that has happened.
    #[doc(hidden)]
    pub fn start_by(&self) -> Option<TimestampMs> {
        // An index cannot fail, and an unreadable tag only lets it start late.
        self.extension::<StartDeadline>().ok().flatten()?.at
    }

    /// Returns the time at which it expires in its present state.
    #[doc(hidden)]
    pub fn expires_at(&self) -> Option<TimestampMs> {
        let unstarted = if self.started_at.is_none() { self.start_by() } else { None };
        self.deadline_at.into_iter().chain(unstarted).min()
    }

    /// Returns true if it has not started, and no longer may.
    pub(crate) fn has_missed_start(&self, now: TimestampMs) -> bool {
        self.started_at.is_none() && self.start_by().is_some_and(|at| at <= now)
    }

    /// Takes both deadlines from a later request for the same work.
    pub(crate) fn take_deadlines(&mut self, wanted: &Self) -> Result<(), EngineError> {
        self.deadline_at = wanted.deadline_at;
        self.copy_extension::<StartDeadline>(wanted)
    }
}
