//! Keeps an interrupted wait while new code runs another wait first.
//!
//! An execution has one current suspension. If its worker stops while it sends out the wait's tokens, for example as
//! links in emails, the next worker may start a different wait, although the links of the first have been sent. The
//! first wait is then *postponed*: its waitpoints count signals until its deadline, but it resumes nothing. It becomes
//! current again when the handler reaches it.
//!
//! Postponed waits are stored in the execution, so other executions need no extra read. Their waitpoints are not in
//! `Waits::open_waitpoints`, because clients look up an approver's key in that list and expect the current wait.
//!
//! `explain`, `approvals`, the dashboard and votes by key see only the current wait, because a late vote for another
//! wait can have the same key. When the handler reaches a postponed wait, it notifies again with the same waitpoints,
//! and an open wait's timeout starts again.
//!
//! An execution can have eight postponed waits with 256 KiB in total. Beyond that, the oldest is closed, and later
//! starts with new links. A restart, or a retry that repeats an earlier step, also closes them.

use super::waiting::close_waitpoints;
use crate::error::{EngineError, ValidationKind};
use crate::ids::WaitpointId;
use crate::record::{CloseReason, Execution, Extension, Suspension, Tag, Waits};
use crate::time::TimestampMs;
use crate::view::View;

/// The maximum number of postponed waits per execution. A wait that was renamed or removed is never reached again.
const WAITS_MAX: usize = 8;

/// Their maximum total size, which leaves room for the rest of the execution's record.
const BYTES_MAX: usize = 256 * 1024;

/// The postponed waits of an execution, oldest first.
#[derive(Default, bincode::Encode, bincode::Decode)]
pub(crate) struct PostponedWaits(pub Vec<Suspension>);

impl Extension for PostponedWaits {
    const TAG: u16 = Tag::PostponedWaits as u16;
}

impl Execution {
    /// Returns the interrupted waits that the handler has not reached again, oldest first.
    ///
    /// # Errors
    ///
    /// `corruption` if they cannot be decoded.
    pub fn postponed_waits(&self) -> Result<Vec<Suspension>, EngineError> {
        Ok(self.extension::<PostponedWaits>()?.unwrap_or_default().0)
    }
}

impl Suspension {
    pub(crate) fn waitpoint_ids(&self) -> Vec<WaitpointId> {
        self.waitpoints.iter().map(|bound| bound.waitpoint_id).collect()
    }

    pub(crate) fn has_waitpoint(&self, id: WaitpointId) -> bool {
        self.waitpoints.iter().any(|bound| bound.waitpoint_id == id)
    }
}

impl PostponedWaits {
    pub fn of(execution: &Execution) -> Result<Self, EngineError> {
        execution.postponed_waits().map(Self)
    }

    /// Moves the current suspension here. Beyond the limits, the oldest waits are closed and will start again.
    pub fn add_current(&mut self, view: &mut View<'_>, waits: &mut Waits, now: TimestampMs) {
        let Some(suspension) = waits.current.take() else { return };
        waits.open_waitpoints.retain(|id| !suspension.has_waitpoint(*id));
        self.0.push(suspension);

        while self.0.len() > WAITS_MAX || self.is_too_large() {
            close_waitpoints(view, waits, &self.0.remove(0).waitpoint_ids(), CloseReason::Resumed, now);
        }
    }

    /// Stores the waits in the execution, or removes the extension if there are none. Fails if they are too large.
    pub fn save(&self, execution: &mut Execution) -> Result<(), EngineError> {
        if self.is_too_large() {
            let detail = "this wait is postponed and has no room for more signals; send the signal again later";
            return Err(EngineError::validation(ValidationKind::SignalLimitExceeded, detail));
        }
        execution.remove_extension::<Self>();
        if self.0.is_empty() { Ok(()) } else { execution.set_extension(self) }
    }

    fn is_too_large(&self) -> bool {
        !bincode::encode_to_vec(self, crate::encoding::config()).is_ok_and(|bytes| bytes.len() <= BYTES_MAX)
    }
}

/// Closes and removes all postponed waits of an execution.
pub(crate) fn discard(view: &mut View<'_>, execution: &mut Execution, now: TimestampMs) {
    // Damaged bytes must not keep the execution from finishing. A waitpoint without its wait rejects signals anyway.
    for suspension in execution.postponed_waits().unwrap_or_default() {
        close_waitpoints(view, &mut Waits::new(execution.id), &suspension.waitpoint_ids(), CloseReason::Resumed, now);
    }
    execution.remove_extension::<PostponedWaits>();
}
