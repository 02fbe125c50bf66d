//! Closes the waits of executions that have finished.
//!
//! This runs after every command, so that no waitpoint of a finished execution stays open. That includes waits that
//! were set aside for another (see `postponed_waits.rs`), and those whose tokens were still being sent out.

use super::postponed_waits::{self, PostponedWaits};
use super::waiting::{abandon_suspension, close_suspension, close_waitpoints};
use crate::record::{CloseReason, Closed, Execution, Record};
use crate::state::TerminalOutcome;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Closes the suspension and waitpoints of every execution that the staged changes finish, whichever command did it.
pub(crate) fn close_waits_of_finished(view: &mut View<'_>, now: TimestampMs) {
    let ended: Vec<Arc<Execution>> = view
        .staged()
        .filter_map(|change| match (&change.old, &change.new) {
            (Some(Record::Execution(old)), Some(Record::Execution(new)))
                if !old.vector().is_terminal() && new.vector().is_terminal() =>
            {
                Some(new)
            }
            _ => None,
        })
        .filter(|ended| ended.has_waits() || ended.has_extension::<PostponedWaits>())
        .cloned()
        .collect();

    for execution in ended {
        if execution.has_extension::<PostponedWaits>() {
            let mut next = (*execution).clone();
            postponed_waits::discard(view, &mut next, now);
            view.put_execution(Arc::new(next));
        }

        // Avoid loading the record for an execution that has never waited.
        if execution.waits.is_none() {
            continue;
        }
        let Some(waits) = view.find_waits(execution.id).filter(|waits| !waits.open_waitpoints.is_empty()) else {
            continue;
        };

        let mut waits = (*waits).clone();
        let reason = close_reason(&execution);
        if reason == CloseReason::ProactiveClose {
            // A handler can finish after it has opened a suspension, if it never reports the notification.
            abandon_suspension(view, &mut waits, now);
        }
        let closed = Closed { at: now, reason, closer_signal_id: None, timeout_signal_id: None, resume_trigger: None };
        close_suspension(view, &mut waits, closed);
        let pending = std::mem::take(&mut waits.open_waitpoints);
        close_waitpoints(view, &mut waits, &pending, reason, now);
        view.put_waits(waits);
    }
}

/// Returns the close reason for a finished execution's waitpoints. After a success or failure they were simply
/// unused.
fn close_reason(execution: &Execution) -> CloseReason {
    match execution.vector().terminal_outcome() {
        TerminalOutcome::Success | TerminalOutcome::Failed | TerminalOutcome::None => CloseReason::ProactiveClose,
        TerminalOutcome::Cancelled | TerminalOutcome::Skipped => CloseReason::Cancelled,
        TerminalOutcome::Expired
            if execution.failure_reason.as_deref() == Some(crate::command::ExpirePhase::AttemptTimeout.as_str()) =>
        {
            CloseReason::AttemptTimeout
        }
        TerminalOutcome::Expired => CloseReason::ExecutionDeadline,
    }
}
