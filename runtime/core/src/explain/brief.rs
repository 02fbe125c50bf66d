//! Says what an execution waits for from its record alone, for lists and counts that cannot afford further reads.

use super::{Cause, steps};
use crate::envelope::WAITS;
use crate::record::Execution;
use crate::record::flow::Beneath;
use crate::search::last_error;
use crate::state::{BlockingReason, EligibilityState, LifecyclePhase, PublicState};
use crate::steps::{BUG_PREFIX, NEVER};
use crate::time::{Rfc3339, TimestampMs};

impl Cause {
    /// Returns the most direct cause that the record shows, or `None` if the execution is running or has finished.
    ///
    /// The record says nothing about lanes, workers and limits, so `Queued` and `LimitQueue` stand for all such causes.
    pub fn of(execution: &Execution) -> Option<Self> {
        if let Some((cause, _)) = worker_fault(execution) {
            return Some(cause);
        }

        let vector = execution.vector();
        Some(match (vector.lifecycle_phase(), vector.eligibility_state()) {
            (LifecyclePhase::Terminal, _) => return None,
            (LifecyclePhase::Active, _) if !vector.is_reclaimable() => return None,
            (LifecyclePhase::Suspended, _) => match vector.blocking_reason() {
                BlockingReason::WaitingForApproval => Self::ApprovalMissing,
                BlockingReason::PausedByOperator => Self::NeedsReview,
                BlockingReason::PausedByPolicy => Self::Paused,
                BlockingReason::WaitingForBudget => Self::StoppedByBudget,
                _ => Self::SignalMissing,
            },
            (_, EligibilityState::BlockedByOperator) => Self::Held,
            // The state shows only one wait, here the one for earlier messages. The record's extension `Beneath` keeps
            // the wait that this hides, such as an operator's hold.
            _ if execution.is_behind_in_mailbox() => match execution.extension::<Beneath>() {
                Ok(Some(beneath)) if beneath.is_hold() => Self::Held,
                Ok(_) => Self::BehindInMailbox,
                Err(_) => Self::Blocked,
            },
            (_, EligibilityState::BlockedByDependencies) => Self::DependencyOpen,
            // `unhandled()` is `Some` if a worker has declined it for lack of a handler, and none has leased it since.
            _ if !matches!(execution.unhandled(), Ok(None)) => Self::HandlerMissing,
            _ if execution.admission().waits_for.is_some() => Self::LimitQueue,
            (_, EligibilityState::EligibleNow | EligibilityState::NotApplicable) => Self::Queued,
            (_, EligibilityState::NotEligibleUntilTime) => match execution.predecessor() {
                Ok(Some(_)) => Self::WaitsForPredecessor,
                Ok(None) => steps::cause(execution).unwrap_or_else(|| of_delay(execution)),
                Err(_) => Self::Blocked,
            },
            _ => Self::Blocked,
        })
    }
}

/// Returns the report of a worker that has delayed or still holds the execution, because of its codec or a bug.
pub(super) fn worker_fault(execution: &Execution) -> Option<(Cause, String)> {
    let report = execution.codec_fault()?;
    let vector = execution.vector();
    let is_leased = vector.lifecycle_phase() == LifecyclePhase::Active && !vector.is_reclaimable();
    // The fault is shown even while the execution waits for a limit, because only the next run can show that it is
    // fixed.
    let waits = matches!(vector.public_state(), PublicState::Delayed | PublicState::RateLimited);
    (is_leased || waits).then(|| match report.strip_prefix(BUG_PREFIX) {
        // A worker delays until `NEVER` only if the handler has run but its result cannot be stored. Another run would
        // repeat its effects, so an operator must start it.
        Some(bug) if execution.delay_until.is_some_and(|at| at >= NEVER) => (Cause::StepUnstored, bug.to_owned()),
        Some(bug) => (Cause::StepMisused, bug.to_owned()),
        // `WAITS` is the text "it waits for its worker's codec: ".
        None => (Cause::CodecFailing, format!("{WAITS}{report}")),
    })
}

/// Tells the backoff before a retry from a requested delay. The waits of a workflow are in `steps::cause`.
pub(super) fn of_delay(execution: &Execution) -> Cause {
    let is_backoff = execution.vector().blocking_reason() == BlockingReason::WaitingForRetryBackoff;
    if is_backoff || last_error(execution).is_some() { Cause::RetryBackoff } else { Cause::Delayed }
}

/// Returns the time at which a delay ends by itself, or `None` if the execution is not delayed or waits without a time.
pub fn due_at(execution: &Execution) -> Option<TimestampMs> {
    execution.delay_until.filter(|at| *at < NEVER && execution.vector().public_state() == PublicState::Delayed)
}

/// Returns a label such as `waiting for a message`, for a wait that the execution's state would describe badly.
pub fn waiting(execution: &Execution) -> Option<String> {
    let until = due_at(execution).map_or_default(|at| format!(" until {}", Rfc3339(at)));
    Some(match Cause::of(execution)? {
        Cause::Sleeping => format!("sleeping{until}"),
        Cause::WaitsForMessage => format!("waiting for a message{until}"),
        Cause::StepBackoff => format!("waiting to retry a step{until}"),
        Cause::WaitsForChildren => "waiting for its children".to_owned(),
        Cause::WaitsForPredecessor => "waiting for its predecessor".to_owned(),
        Cause::StepMisused | Cause::StepUnstored => "waiting for corrected code".to_owned(),
        Cause::CodecFailing => "waiting for its worker's codec".to_owned(),
        Cause::HandlerMissing => "waiting for a handler".to_owned(),
        Cause::BehindInMailbox => "waiting in its mailbox".to_owned(),
        _ => return None,
    })
}
