//! Names the wait of an execution from its record alone, for lists and counts.

use super::{Cause, steps};
use crate::envelope::WAITS;
use crate::record::Execution;
use crate::record::flow::Beneath;
use crate::search::last_error;
use crate::state::{BlockingReason, EligibilityState, LifecyclePhase, PublicState};
use crate::steps::NEVER;
use crate::time::{Rfc3339, TimestampMs};

impl Cause {
    /// Returns the nearest cause that the record shows, or `None` if the execution runs or has ended.
    ///
    /// `Queued` and `LimitQueue` stand for all causes in lanes, workers and limits. Of a suspension it knows only the reason.
    pub fn of(execution: &Execution) -> Option<Self> {
        let vector = execution.vector();
        Some(match (vector.lifecycle_phase(), vector.eligibility_state()) {
            (LifecyclePhase::Terminal, _) => return None,
            _ if codec_fault(execution).is_some() => Self::CodecFailing,
            (LifecyclePhase::Active, _) if !vector.is_reclaimable() => return None,
            (LifecyclePhase::Suspended, _) => match vector.blocking_reason() {
                BlockingReason::WaitingForApproval => Self::ApprovalMissing,
                BlockingReason::PausedByOperator => Self::NeedsReview,
                BlockingReason::PausedByPolicy => Self::Paused,
                BlockingReason::WaitingForBudget => Self::StoppedByBudget,
                _ => Self::SignalMissing,
            },
            (_, EligibilityState::BlockedByOperator) => Self::Held,
            _ if execution.is_behind_in_mailbox() => match execution.extension::<Beneath>() {
                Ok(Some(beneath)) if beneath.is_hold() => Self::Held,
                Ok(_) => Self::BehindInMailbox,
                Err(_) => Self::Blocked,
            },
            (_, EligibilityState::BlockedByDependencies) => Self::DependencyOpen,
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

/// Returns the report of a worker that has delayed or still holds the execution because of its codec.
pub(super) fn codec_fault(execution: &Execution) -> Option<String> {
    let report = execution.codec_fault()?;
    let vector = execution.vector();
    let is_leased = vector.lifecycle_phase() == LifecyclePhase::Active && !vector.is_reclaimable();
    // A wait for a limit must not hide it. Only the next run shows whether it is mended.
    let waits = matches!(vector.public_state(), PublicState::Delayed | PublicState::RateLimited);
    (is_leased || waits).then(|| format!("{WAITS}{report}"))
}

/// Returns the cause of a delay that is no park.
pub(super) fn of_delay(execution: &Execution) -> Cause {
    let is_backoff = execution.vector().blocking_reason() == BlockingReason::WaitingForRetryBackoff;
    if is_backoff || last_error(execution).is_some() { Cause::RetryBackoff } else { Cause::Delayed }
}

/// Returns the time at which a delay ends by itself.
pub fn due_at(execution: &Execution) -> Option<TimestampMs> {
    execution.delay_until.filter(|at| *at < NEVER && execution.vector().public_state() == PublicState::Delayed)
}

/// Returns a few words for a wait that the state alone misnames, such as `waiting for a message`.
pub fn waiting(execution: &Execution) -> Option<String> {
    let until = due_at(execution).map(|at| format!(" until {}", Rfc3339(at))).unwrap_or_default();
    Some(match Cause::of(execution)? {
        Cause::Sleeping => format!("sleeping{until}"),
        Cause::WaitsForMessage => format!("waiting for a message{until}"),
        Cause::StepBackoff => format!("waiting to retry a step{until}"),
        Cause::WaitsForChildren => "waiting for its children".to_owned(),
        Cause::WaitsForPredecessor => "waiting for its predecessor".to_owned(),
        Cause::StepMisused => "waiting for corrected code".to_owned(),
        Cause::CodecFailing => "waiting for its worker's codec".to_owned(),
        Cause::HandlerMissing => "waiting for a handler".to_owned(),
        Cause::BehindInMailbox => "waiting in its mailbox".to_owned(),
        _ => return None,
    })
}
