//! Saves an operator's hold and the start date of an execution while its state cannot express them: after it has
//! finished, or while it waits in a mailbox. They apply again after a replay, or when the wait ends.
//!
//! The saved value is a [`Beneath`], so named because it lies beneath the state that the execution shows. A flow member
//! stores it in its member record. Any other execution stores it in an optional field of its record.

use crate::error::EngineError;
use crate::record::flow::{Beneath, FlowKey, FlowRecord, Member};
use crate::record::{Execution, Record};
use crate::state::{BlockedBy, BlockingReason, DelayReason, EligibilityState, Park};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Returns the hold or delay that currently applies to an execution.
pub(crate) fn current(execution: &Execution) -> Option<Beneath> {
    let vector = execution.vector();
    match (vector.eligibility_state(), execution.delay_until) {
        (EligibilityState::NotEligibleUntilTime, Some(at)) => Some(match vector.blocking_reason() {
            BlockingReason::WaitingForRetryBackoff => Beneath::RetryBackoff(at),
            BlockingReason::WaitingForResumeDelay => Beneath::ResumeDelay(at),
            _ => Beneath::Delay(at),
        }),
        (EligibilityState::BlockedByOperator, at) => Some(Beneath::hold(execution.blocking_detail.clone(), at)),
        _ => None,
    }
}

/// Applies a saved hold or delay to an execution, and returns the waiting state that it should enter.
pub(crate) fn apply(next: &mut Execution, beneath: Option<Beneath>, now: TimestampMs) -> Park {
    next.delay_until = beneath.as_ref().and_then(Beneath::wake_at).filter(|at| *at > now);
    next.blocked_at = None;
    next.blocking_detail = None;
    match beneath {
        Some(Beneath::Hold(detail) | Beneath::HoldOverDelay(detail, _)) => {
            next.blocked_at = Some(now);
            next.blocking_detail = detail;
            Park::Blocked(BlockedBy::Operator)
        }
        _ if next.delay_until.is_none() => Park::Eligible,
        Some(Beneath::RetryBackoff(_)) => Park::Until(DelayReason::RetryBackoff),
        Some(Beneath::ResumeDelay(_)) => Park::Until(DelayReason::ResumeDelay),
        _ => Park::Until(DelayReason::Requested),
    }
}

/// Saves the hold or start date of an execution that is about to finish.
pub(crate) fn save(view: &mut View<'_>, next: &mut Execution, now: TimestampMs) -> Result<(), EngineError> {
    // `standing` keeps a hold, or a requested start date that is still ahead. It drops other delays, such as a backoff.
    let standing = current(next).and_then(|hold| hold.standing(now));
    if standing.is_some() { write(view, next, standing) } else { Ok(()) }
}

/// Returns the saved hold or start date.
pub(crate) fn read(view: &mut View<'_>, ended: &Execution, now: TimestampMs) -> Result<Option<Beneath>, EngineError> {
    ended.standing(member(view, ended).as_deref(), now)
}

/// Replaces the saved hold or start date.
pub(crate) fn write(view: &mut View<'_>, next: &mut Execution, beneath: Option<Beneath>) -> Result<(), EngineError> {
    let mut extensions = next.extras.get().map_or_default(|extras| extras.extensions.clone());
    // Even a member may have the extension, if it joined its flow after it finished.
    extensions.remove::<Beneath>();
    match (member(view, next), beneath) {
        (Some(member), beneath) if member.beneath != beneath => {
            view.put(Record::Flow(Member { beneath, ..(*member).clone() }.into()));
        }
        (None, Some(beneath)) => extensions.set(&beneath)?,
        _ => {}
    }
    next.extras.change(|extras| extras.extensions = extensions);
    Ok(())
}

/// Returns the execution's member record, if it belongs to a flow.
fn member(view: &mut View<'_>, execution: &Execution) -> Option<Arc<Member>> {
    match view.get(&FlowKey::Member(execution.flow_id?, execution.id.uuid()).into())? {
        Record::Flow(FlowRecord::Member(member)) => Some(member),
        _ => None,
    }
}
