//! Decides which waits a failed attempt leaves to its retry.
//!
//! [`survives_retry`] has the basic rule. A workflow still waits again if its retry repeats an earlier step, because
//! that step may have a different result, and the votes were cast for the old one.
//!
//! A *vote* is a signal that approves or rejects. To *forget* a step is to discard its stored outcome, so that it
//! runs again. A *postponed* suspension was interrupted and set aside for another wait. The *notification* is the
//! handler's code that tells the senders of signals about a wait.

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
    /// Returns true if the wait is a step of a workflow that has forgotten no step since the wait began.
    #[doc(hidden)]
    pub fn is_valid_step(&self, wait: &Suspension) -> bool {
        let outdated = self.extension::<OutdatedWaits>();
        wait.note.is_step && outdated.is_ok_and(|ids| !ids.unwrap_or_default().0.contains(&wait.suspension_id))
    }

    /// Returns true if the retry of the attempt that has just failed continues this wait.
    pub(crate) fn retry_keeps(&self, wait: &Suspension) -> bool {
        let failure_category = self.attempt.as_ref().and_then(|attempt| attempt.failure_category.as_deref());
        survives_retry(self.is_valid_step(wait), failure_category)
    }
}

/// Marks all existing waits as outdated, because the workflow forgets a step.
pub(crate) fn mark_outdated(view: &mut View<'_>, execution: &mut Execution) -> Result<(), EngineError> {
    let waits = execution.waits.filter(|_| view.format() >= Format::SEVEN).and_then(|_| view.find_waits(execution.id));
    let Some(waits) = waits else { return Ok(()) };
    let postponed = execution.postponed_waits()?;
    let ids = waits.current.iter().chain(&postponed).map(|wait| wait.suspension_id);
    execution.set_extension(&OutdatedWaits(ids.collect()))
}

/// Closes the waits that the retry starts again, because it would ignore their further votes.
pub(crate) fn before_retry(
    view: &mut View<'_>,
    execution: &mut Execution,
    class: Option<FailureClass>,
    now: TimestampMs,
) {
    let Some(waits) = execution.waits.and_then(|_| view.find_waits(execution.id)) else { return };

    if let Some(open) = waits.open() {
        // Only the notification of a single waitpoint can time out. The next one needs a new deadline.
        let has_hung = class == Some(FailureClass::Timeout) && open.waitpoints.len() == 1;
        if has_hung || !execution.retry_keeps(open) {
            let mut waits = Arc::unwrap_or_clone(waits);
            abandon_suspension(view, &mut waits, now);
            view.put_waits(waits);
        }
    }

    let keeps_postponed =
        execution.postponed_waits().is_ok_and(|all| all.iter().all(|wait| execution.retry_keeps(wait)));
    if !keeps_postponed {
        postponed_waits::discard(view, execution, now);
    }
}
