//! Decides which waits stay open when an attempt fails and is retried.
//!
//! [`survives_retry`] has the basic rule: the wait of a workflow stays, with the signals that it has received. But if
//! the workflow has discarded a step's outcome since the wait began, the retry runs that step again. Its result may
//! differ from the one that the signals approved, so the wait is closed and starts again.

use super::postponed_waits;
use super::waiting::abandon_suspension;
use crate::backoff::FailureClass;
use crate::error::EngineError;
use crate::ids::SuspensionId;
use crate::record::{Execution, Extension, Suspension, Tag};
use crate::suspension::survives_retry;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// The waits that existed when the workflow last discarded the outcome of a step.
#[derive(Default, bincode::Encode, bincode::Decode)]
struct OutdatedWaits(Vec<SuspensionId>);

impl Extension for OutdatedWaits {
    const TAG: u16 = Tag::OutdatedWaits as u16;
}

impl Execution {
    /// Returns true if the wait is a step of a workflow that has discarded no step's outcome since the wait began.
    ///
    /// # Errors
    ///
    /// `corruption` if the list of outdated waits cannot be decoded.
    pub fn is_valid_step(&self, wait: &Suspension) -> Result<bool, EngineError> {
        let OutdatedWaits(outdated) = self.extension()?.unwrap_or_default();
        Ok(wait.note.is_step && !outdated.contains(&wait.suspension_id))
    }

    /// Returns true if the retry of the attempt that has just failed continues this wait.
    pub(crate) fn retry_keeps(&self, wait: &Suspension) -> Result<bool, EngineError> {
        let failure_category = self.attempt.as_ref().and_then(|attempt| attempt.failure_category.as_deref());
        Ok(survives_retry(self.is_valid_step(wait)?, failure_category))
    }
}

/// Marks the current wait and the postponed ones as outdated, because the workflow discards the outcome of a step.
pub(crate) fn mark_outdated(view: &mut View<'_>, execution: &mut Execution) -> Result<(), EngineError> {
    let Some(waits) = execution.waits.and_then(|_| view.find_waits(execution.id)) else { return Ok(()) };
    let postponed = execution.postponed_waits()?;

    let ids = waits.current.iter().chain(&postponed).map(|wait| wait.suspension_id);
    execution.set_extension(&OutdatedWaits(ids.collect()))
}

/// Closes the waits that the retry starts again, because it would ignore their further signals.
pub(crate) fn before_retry(
    view: &mut View<'_>,
    execution: &mut Execution,
    class: Option<FailureClass>,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let Some(waits) = execution.waits.and_then(|_| view.find_waits(execution.id)) else { return Ok(()) };

    if let Some(open) = waits.open() {
        // If the attempt has timed out while it sent out the token of a single waitpoint, close the wait in any case,
        // so that the retry starts it with a new deadline.
        let has_hung = class == Some(FailureClass::Timeout) && open.waitpoints.len() == 1;
        if has_hung || !execution.retry_keeps(open)? {
            let mut waits = Arc::unwrap_or_clone(waits);
            abandon_suspension(view, &mut waits, now);
            view.put_waits(waits);
        }
    }

    // The postponed waits stay or close together.
    for wait in execution.postponed_waits()? {
        if !execution.retry_keeps(&wait)? {
            postponed_waits::discard(view, execution, now);
            break;
        }
    }
    Ok(())
}
