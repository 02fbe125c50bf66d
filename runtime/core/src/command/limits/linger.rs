//! Keeps a quota slot occupied after someone other than the worker ends the lease, because the handler may still run.
//!
//! How long the slot is kept depends on the case:
//!
//! * Normally it is freed when a response tells the worker that its lease is over, or when the lease would have
//!   expired.
//! * If the lease itself is kept until the handler stops (see `steps::linger`), the slot stays until that lease ends. A
//!   task that has no steps and is not a message also frees it with its final report.
//! * A revoked lease keeps no slot, because the operator has declared its worker gone.
//!
//! Two extensions have similar names: `Lingering` marks a kept slot, and `Linger` a kept lease. An execution is
//! `seated` while it holds a slot.

use crate::command::flow::{FlowView, Halt, On};
use crate::command::leases::worker_calls::caller;
use crate::command::{Command, PartitionRule, Reply, Subject, steps};
use crate::decision::Context;
use crate::error::EngineError;
use crate::ids::{ExecutionId, LeaseEpoch};
use crate::record::limits::Lingering;
use crate::record::{Execution, Record, RecordKey, StoredCommand, Timer};
use crate::state::PublicState;
use crate::steps::Linger;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

fn timer_name(id: ExecutionId, lease_epoch: LeaseEpoch) -> Vec<u8> {
    [id.uuid().as_bytes(), b"slot".as_slice(), &lease_epoch.0.to_be_bytes()].concat()
}

/// Keeps the slot of each live lease that this command ends, unless the lease holder sent the command.
pub(in crate::command) fn keep_slots(
    view: &mut View<'_>,
    command: &Command,
    context: &Context,
) -> Result<(), EngineError> {
    // Find the live leases that held a slot and have just ended. `caller` gives the lease under which the command was
    // sent, if any.
    let mut ended = Vec::new();
    for change in view.staged() {
        if let (Some(Record::Execution(old)), Some(Record::Execution(new))) = (&change.old, &change.new)
            && let Some(lease) = &old.lease
            && new.lease.is_none()
            && old.admission().seated
            && caller(command) != Some((old.id, lease.lease_epoch))
            && !old.vector().is_reclaimable()
        {
            // The context knows of an in-memory renewal only for the command's own execution.
            let is_subject = command.subject() == Subject::Execution(old.id);
            let until = if is_subject { context.lease_expires_at(lease) } else { lease.expires_at };
            ended.push((Arc::clone(new), Lingering { lease_epoch: lease.lease_epoch, until }));
        }
    }

    for (execution, lingering) in ended {
        if lingering.until > context.now {
            let mut next = Arc::unwrap_or_clone(execution);
            keep_slot(view, &mut next, lingering)?;
            view.put_execution(Arc::new(next));
        }
    }
    follow_lingering_leases(view)
}

/// Extends each kept slot to the end of its lingering lease.
fn follow_lingering_leases(view: &mut View<'_>) -> Result<(), EngineError> {
    let staged = view.staged().filter_map(|change| change.new.as_ref()?.as_execution());
    let kept: Vec<_> = staged.filter(|new| new.has_extension::<Lingering>()).cloned().collect();
    for execution in kept {
        let Some(until) = execution.lingers_until()? else { continue };
        let mut next = Arc::unwrap_or_clone(execution);
        prolong_slot(view, &mut next, until)?;
        view.put_execution(Arc::new(next));
    }
    Ok(())
}

/// Marks the slot as kept, and sets the timer that frees it.
fn keep_slot(view: &mut View<'_>, next: &mut Execution, kept: Lingering) -> Result<(), EngineError> {
    let free = FreeSlot { execution_id: next.id, lease_epoch: kept.lease_epoch };
    view.set_timer(Timer::new(kept.until, &timer_name(next.id, kept.lease_epoch), StoredCommand::of(&free)?));
    next.set_extension(&kept)
}

/// Extends a kept slot to `until`. Never shortens it.
pub(in crate::command) fn prolong_slot(
    view: &mut View<'_>,
    next: &mut Execution,
    until: TimestampMs,
) -> Result<(), EngineError> {
    let Some(kept) = next.extension::<Lingering>()?.filter(|kept| kept.until < until) else { return Ok(()) };
    view.cancel_timer(kept.until, &timer_name(next.id, kept.lease_epoch));
    keep_slot(view, next, Lingering { until, ..kept })
}

/// Frees the kept slot if `result` tells the worker that its lease is over, even if `result` is a refusal.
pub(in crate::command) fn follow_answer(
    view: &mut View<'_>,
    command: &Command,
    mut result: Result<Reply, Halt>,
) -> Result<Reply, Halt> {
    let Some((execution_id, lease_epoch)) = caller(command) else { return result };
    let free = FreeSlot { execution_id, lease_epoch };
    if free.kept(view)?.is_none() {
        return result;
    }

    // If the lease itself lingers, the handler may still run, so only its last report frees the slot here.
    let lingering = view.find_execution(execution_id).filter(|execution| execution.has_extension::<Linger>());
    if lingering.as_ref().is_some_and(|execution| !is_last_report(command, execution)) {
        return result;
    }

    // A success frees the slot, and so does a refusal because of the execution's state. Other errors tell the worker
    // nothing about its lease.
    match &mut result {
        Ok(_) => {}
        Err(Halt::Refused(rejection))
            if matches!(rejection.error.root(), EngineError::State { .. } | EngineError::Contention { .. }) =>
        {
            // Commit the freed slot, but none of the changes that the refusal would have discarded.
            if !rejection.keeps_changes {
                rejection.keeps_changes = true;
                view.take_back();
            }
        }
        Err(_) => return result,
    }

    if let Some(execution) = lingering {
        let mut next = Arc::unwrap_or_clone(execution);
        steps::end_linger(view, &mut next)?;
        view.put_execution(Arc::new(next));
    }
    free.apply(view)?;
    result
}

/// Returns true if the handler of a cancelled task has returned, and no step of it can still be running.
///
/// A simple HTTP worker sends no `give_back` after that report.
fn is_last_report(command: &Command, execution: &Execution) -> bool {
    matches!(command, Command::CompleteExecution(_) | Command::FailExecution(_))
        && execution.vector().public_state() == PublicState::Cancelled
        && !execution.has_journal()
        && !execution.is_message()
}

/// Frees the slot that is kept for the handler of an ended lease.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct FreeSlot {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The lease.
    pub lease_epoch: LeaseEpoch,
}

impl FreeSlot {
    /// Returns the mark of the kept slot, if it belongs to this lease.
    fn kept(&self, view: &mut View<'_>) -> Result<Option<Lingering>, EngineError> {
        let Some(execution) = view.find_execution(self.execution_id) else { return Ok(None) };
        Ok(execution.extension::<Lingering>()?.filter(|kept| kept.lease_epoch == self.lease_epoch))
    }

    /// Removes the mark and its timer. The execution then no longer holds the slot, so the quota is told to free
    /// it.
    fn apply(&self, view: &mut View<'_>) -> Result<(), EngineError> {
        if let (Some(kept), Some(execution)) = (self.kept(view)?, view.find_execution(self.execution_id)) {
            view.cancel_timer(kept.until, &timer_name(self.execution_id, self.lease_epoch));
            let mut next = Arc::unwrap_or_clone(execution);
            next.extras.change(|extras| extras.extensions.remove::<Lingering>());
            view.put_execution(Arc::new(next));
        }
        Ok(())
    }
}

impl PartitionRule for FreeSlot {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        Ok(self.apply(&mut view.view)?)
    }
}
