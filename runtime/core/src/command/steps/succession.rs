//! Makes an execution wait until its predecessor, under the same key or schedule, has finished along with its undos.
//!
//! Both are in one partition. The successor stores a `Predecessor`, and is delayed indefinitely whenever it would
//! become eligible. The predecessor lists its successors in `Awaiting`, and releases them when it settles.
//!
//! This keeps an old undo from reversing new work. The successor shows as `delayed`, and cancelling the undo lets it
//! start.
//!
//! The predecessor is the previous holder of the idempotency key, or the schedule's previous run. `Predecessor(None)`
//! marks a successor that has been released but not yet made eligible.

use crate::command::timers::promote_delayed;
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::{AT_ONCE, Execution, StoredCommand, Timer};
use crate::state::{DelayReason, EligibilityState, Park, PublicState};
use crate::steps::{Awaiting, NEVER, Predecessor};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

fn set_predecessor(view: &mut View<'_>, successor: &Execution, id: Option<ExecutionId>) -> Result<(), EngineError> {
    let mut next = successor.clone();
    next.set_extension(&Predecessor(id))?;
    view.put_execution(Arc::new(next));
    Ok(())
}

fn update_awaiting(
    view: &mut View<'_>,
    execution: &Execution,
    change: impl FnOnce(&mut Awaiting),
) -> Result<(), EngineError> {
    let mut next = execution.clone();
    let mut awaiting = execution.extension()?.unwrap_or_default();
    change(&mut awaiting);
    next.set_extension(&awaiting)?;
    view.put_execution(Arc::new(next));
    Ok(())
}

/// Makes the successor wait until `holder_id` has settled: the key's previous holder, or the schedule's previous run.
pub(in crate::command) fn start_after(
    view: &mut View<'_>,
    holder_id: ExecutionId,
    successor_id: ExecutionId,
) -> Result<(), EngineError> {
    let Some(mut holder) = view.find_execution(holder_id) else { return Ok(()) };

    // If the holder finished while it was itself waiting, wait for its predecessor instead, so no chain builds up.
    if let Some(earlier) = holder.predecessor()?.filter(|_| holder.vector().is_terminal()) {
        set_predecessor(view, &holder, None)?;
        holder = view.execution(earlier)?;
    }

    // A settled holder needs no wait. But one that this decision has just ended may only look settled, because its
    // undos are scheduled after this rule.
    let is_staged =
        view.staged().filter_map(|change| change.new.as_ref()?.as_execution()).any(|new| new.id == holder.id);
    if holder.id == successor_id || (holder.is_settled()? && !(is_staged && holder.has_journal())) {
        return Ok(());
    }

    update_awaiting(view, &holder, |awaiting| {
        awaiting.successors.retain(|id| *id != holder_id);
        awaiting.successors.push(successor_id);
    })?;
    let successor = view.execution(successor_id)?;
    set_predecessor(view, &successor, Some(holder.id))
}

/// Runs a command once an execution has settled, replacing any earlier command.
pub(in crate::command) fn when_settled(
    view: &mut View<'_>,
    id: ExecutionId,
    command: StoredCommand,
) -> Result<(), EngineError> {
    let execution = view.execution(id)?;
    let is_set = execution.extension::<Awaiting>()?.is_some_and(|awaiting| awaiting.command.as_ref() == Some(&command));
    if is_set {
        return Ok(());
    }
    update_awaiting(view, &execution, |awaiting| awaiting.command = Some(command))
}

/// Releases the successors and the command that wait for an execution. Returns the successors.
pub(super) fn release(view: &mut View<'_>, execution: &Execution) -> Result<Vec<ExecutionId>, EngineError> {
    let Some(Awaiting { successors, command }) = execution.extension()? else { return Ok(Vec::new()) };
    let mut next = execution.clone();
    next.remove_extension::<Awaiting>();
    view.put_execution(Arc::new(next));

    if let Some(command) = command {
        let name = [b"settled".as_slice(), execution.id.uuid().as_bytes()].concat();
        view.cancel_timer(AT_ONCE, &name);
        view.set_timer(Timer::new(AT_ONCE, &name, command));
    }

    for id in &successors {
        if let Some(successor) = view.find_execution(*id)
            && successor.predecessor()? == Some(execution.id)
        {
            set_predecessor(view, &successor, None)?;
        }
    }
    Ok(successors)
}

/// Returns true while an execution is on hold or waits for dependencies. Any delay applies again only after that.
pub(super) fn is_covered(execution: &Execution) -> bool {
    let state = execution.vector().eligibility_state();
    matches!(state, EligibilityState::BlockedByOperator | EligibilityState::BlockedByDependencies)
}

/// Delays a successor that still waits, and promotes one that is freed.
pub(super) fn follow(view: &mut View<'_>, id: ExecutionId, now: TimestampMs) -> Result<(), EngineError> {
    let Some(execution) = view.find_execution(id) else { return Ok(()) };
    let Some(Predecessor(before)) = execution.extension()? else { return Ok(()) };

    let vector = *execution.vector();
    let mut next = Arc::unwrap_or_clone(execution);
    if before.is_some() && vector.is_eligible() {
        next.delay_until = Some(NEVER);
        next.transition(vector.parked(Park::Until(DelayReason::Requested)), now);
        view.put_execution(Arc::new(next));
    } else if before.is_none() && !is_covered(&next) {
        next.remove_extension::<Predecessor>();
        if vector.public_state() == PublicState::Delayed && next.delay_until == Some(NEVER) {
            promote_delayed::promote(view, &next, now);
        } else {
            view.put_execution(Arc::new(next));
        }
    }
    Ok(())
}
