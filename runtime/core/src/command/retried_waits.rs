//! Decides which waits a failed attempt leaves to its retry.
//!
//! [`survives_retry`] has the basic rule. A workflow still waits again if its retry repeats an earlier step, because
//! that step may have a different result, and the votes were cast for the old one.

use super::postponed_waits;
use super::waiting::abandon_suspension;
use crate::backoff::FailureClass;
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::SuspensionId;
use crate::record::{Execution, Extension, Suspension, Tag};
use crate::suspension::survives_retry;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// The current and the postponed suspensions at the time when the workflow last forgot a step.
#[derive(Default, bincode::Encode, bincode::Decode)]
struct OutdatedWaits(Vec<SuspensionId>);

impl Extension for OutdatedWaits {
    const TAG: u16 = Tag::OutdatedWaits as u16;
}

impl Execution {
    /// Returns true if the workflow may have forgotten a step since this wait began. Only format 7 records that.
    #[doc(hidden)]
    pub fn is_wait_outdated(&self, id: SuspensionId, format: Format) -> bool {
        let is_unmarked = self.extension::<OutdatedWaits>().is_ok_and(|ids| !ids.unwrap_or_default().0.contains(&id));
        format < Format::SEVEN || !is_unmarked
    }

    /// Returns true if the retry of the attempt that has just failed continues this wait.
    pub(super) fn retry_keeps(&self, wait: &Suspension, format: Format) -> bool {
        let step_key = wait.note().pointer.filter(|_| !self.is_wait_outdated(wait.suspension_id, format));
        survives_retry(step_key, self.attempt.as_ref().and_then(|attempt| attempt.failure_category.as_deref()))
    }
}

/// Marks all existing waits as outdated, because the workflow forgets a step.
pub(super) fn mark_outdated(view: &mut View<'_>, execution: &mut Execution) -> Result<(), EngineError> {
    let waits = execution.waits.filter(|_| view.format() >= Format::SEVEN).and_then(|_| view.find_waits(execution.id));
    let Some(waits) = waits else { return Ok(()) };
    let postponed = execution.postponed_waits()?;
    let ids = waits.current.iter().chain(&postponed).map(|wait| wait.suspension_id);
    execution.set_extension(&OutdatedWaits(ids.collect()))
}

/// Closes the waits that the retry starts again, because it would ignore their further votes.
pub(super) fn before_retry(
    view: &mut View<'_>,
    execution: &mut Execution,
    class: Option<FailureClass>,
    now: TimestampMs,
) {
    let Some(waits) = execution.waits.and_then(|_| view.find_waits(execution.id)) else { return };
    let format = view.format();

    if let Some(open) = waits.open() {
        // Only the notification of a single waitpoint can time out. The next one needs a new deadline.
        let has_hung = class == Some(FailureClass::Timeout) && open.waitpoints.len() == 1;
        if has_hung || !execution.retry_keeps(open, format) {
            let mut waits = Arc::unwrap_or_clone(waits);
            abandon_suspension(view, &mut waits, now);
            view.put_waits(waits);
        }
    }

    let keeps_postponed =
        execution.postponed_waits().is_ok_and(|all| all.iter().all(|wait| execution.retry_keeps(wait, format)));
    if !keeps_postponed {
        postponed_waits::discard(view, execution, now);
    }
}
