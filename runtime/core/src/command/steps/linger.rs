//! Makes the lease of a cancelled or timed-out attempt *linger*, because its handler may still be running.
//!
//! While a lease lingers, no undo, retry or next message starts, and its quota slot stays taken. The worker releases it
//! with `give_back`. If it does not, a timer does so when the lease would have expired.
//!
//! Without this, an undo could overtake the step that it reverses, or two messages of a mailbox could run at once. An
//! execution is `seated` while it holds a quota slot.

use crate::command::{CommandSource, GiveBack};
use crate::decision::Context;
use crate::error::EngineError;
use crate::ids::{ExecutionId, LeaseFence};
use crate::record::{Execution, StoredCommand, Timer};
use crate::state::PublicState;
use crate::steps::{ChildRole, Linger};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

fn timer_name(id: ExecutionId) -> Vec<u8> {
    [b"linger".as_slice(), id.uuid().as_bytes()].concat()
}

/// Returns true if the lease of this fence lingers.
pub(super) fn is_of(execution: &Execution, fence: LeaseFence) -> Result<bool, EngineError> {
    Ok(execution.extension::<Linger>()?.is_some_and(|linger| linger.lease == (fence.lease_id, fence.lease_epoch)))
}

/// Makes a lease linger until `until`, and stages the execution if that is a change.
pub(super) fn keep(
    view: &mut View<'_>,
    next: &mut Execution,
    fence: LeaseFence,
    until: TimestampMs,
) -> Result<(), EngineError> {
    if next.lingers_until()? == Some(until) {
        return Ok(());
    }

    end(view, next)?;
    view.set_timer(Timer::new(until, &timer_name(next.id), StoredCommand::of(&GiveBack::new(next.id, fence))?));
    next.set_extension(&Linger { lease: (fence.lease_id, fence.lease_epoch), until })?;
    view.put_execution(Arc::new(next.clone()));
    Ok(())
}

/// Extends a lingering lease to `until`. Never shortens it.
pub(in crate::command) fn prolong_linger(
    view: &mut View<'_>,
    next: &mut Execution,
    until: TimestampMs,
) -> Result<(), EngineError> {
    let Some(linger) = next.extension::<Linger>()?.filter(|linger| linger.until < until) else { return Ok(()) };
    let Some(attempt_id) = next.attempt.as_ref().map(|attempt| attempt.attempt_id) else { return Ok(()) };
    let (lease_id, lease_epoch) = linger.lease;
    keep(view, next, LeaseFence { lease_id, lease_epoch, attempt_id }, until)
}

/// Removes a lingering lease with its timer.
pub(in crate::command) fn end(view: &mut View<'_>, next: &mut Execution) -> Result<(), EngineError> {
    if let Some(until) = next.lingers_until()? {
        view.cancel_timer(until, &timer_name(next.id));
        next.remove_extension::<Linger>();
    }
    Ok(())
}

/// Keeps the live lease of `old`, if somebody other than its worker has just ended the execution.
pub(super) fn begin(
    view: &mut View<'_>,
    context: &Context,
    old: &Execution,
    new: &Execution,
) -> Result<(), EngineError> {
    let is_cut_off = matches!(new.vector().public_state(), PublicState::Cancelled | PublicState::Expired)
        && !new.cancelled_by.as_deref().is_some_and(|by| CommandSource::parse(by).is_worker());
    let Some(lease) = &old.lease else { return Ok(()) };
    if !is_cut_off || old.vector().is_reclaimable() {
        return Ok(());
    }

    // Linger only if something waits for the handler: the next message, a quota slot, undos or a parent.
    let is_awaited = new.is_message()
        || old.admission().seated
        || new.journal()?.is_some_and(|journal| journal.last_write.is_some())
        || new.parent()?.is_some_and(|link| !link.is_reported && link.role != ChildRole::Detached);
    if is_awaited && context.lease_is_live(lease) {
        keep(view, &mut new.clone(), lease.fence(), context.lease_expires_at(lease))?;
    }
    Ok(())
}

/// Keeps the live lease of an attempt that has just run out of time, if it is a message or has a slot of a quota.
pub(in crate::command) fn linger_after_timeout(
    view: &mut View<'_>,
    context: &Context,
    old: &Execution,
) -> Result<(), EngineError> {
    let is_exclusive = old.is_message() || old.admission().seated;
    let Some(lease) = &old.lease else { return Ok(()) };
    let is_live = !old.vector().is_reclaimable() && context.lease_is_live(lease);
    if !is_exclusive || !is_live {
        return Ok(());
    }

    let mut next = Arc::unwrap_or_clone(view.execution(old.id)?);
    keep(view, &mut next, lease.fence(), context.lease_expires_at(lease))
}

/// Ends a lingering lease if an operator has let the retry start anyway, because a journal must have only one writer.
pub(super) fn end_at_claim(view: &mut View<'_>, new: &Execution) -> Result<(), EngineError> {
    if new.lease.is_some() && new.has_extension::<Linger>() {
        let mut next = new.clone();
        end(view, &mut next)?;
        view.put_execution(Arc::new(next));
    }
    Ok(())
}

/// Ends the lease of this fence if it lingers, and then returns the state of its execution.
pub(in crate::command) fn release_linger(
    view: &mut View<'_>,
    id: ExecutionId,
    fence: LeaseFence,
) -> Result<Option<PublicState>, EngineError> {
    let execution = view.execution(id)?;
    if !is_of(&execution, fence)? {
        return Ok(None);
    }

    let mut next = (*execution).clone();
    end(view, &mut next)?;
    view.put_execution(Arc::new(next));
    Ok(Some(execution.vector().public_state()))
}
