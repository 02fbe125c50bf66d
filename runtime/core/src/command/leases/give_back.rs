//! `give_back`: returns a claimed task to its queue, for example when its worker shuts down.
//!
//! If the handler has not started, the claim is undone. Only the lease epoch keeps its new value, so that the old fence
//! stays invalid. If the handler has started, the attempt is cut off and runs again. If the attempt has already ended,
//! this releases the lease that was kept until the handler stopped (see `steps/linger.rs`).
//!
//! This file also has `SettleDelivery`, which decides whether the task of a lost poll is given back or delivered to the
//! retry of that poll.

pub use super::fencing::GiveBack;
use super::fencing::{self, Held, OnExpiry, Source};
use super::leasing::{self, Rerun};
use crate::command::finish::expire_execution::{ExpirePhase, expire};
use crate::command::flow::{FlowView, Halt, On, member_rule};
use crate::command::{ExecutionRule, PartitionRule, Subject};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::event::UNCLAIMED;
use crate::ids::{AttemptIndex, ExecutionId, LeaseEpoch, LeaseFence};
use crate::record::{
    Attempt, AttemptKey, Execution, Extension, Holder, Lease, Lineage, Pending, Record, RecordKey, RecordKind, Tag,
};
use crate::state::{AttemptLifecycle, OwnershipState, Park, PublicState, StateVector};
use crate::stream::StreamId;
use crate::time::TimestampMs;
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Outcome of `give_back`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct GivenBack {
    /// The state of the execution after the call.
    pub public_state: PublicState,
}

/// Validates a worker's fence without changing anything.
pub(crate) fn held(
    view: &mut View<'_>,
    context: &Context,
    id: ExecutionId,
    fence: LeaseFence,
) -> Result<Held, Rejection> {
    fencing::validate(view, context, id, &fence.into(), &Source::LeaseHolder, OnExpiry::Report)
}

impl ExecutionRule for GiveBack {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<GivenBack, Rejection> {
        // The attempt may already have ended, with its lease lingering until the worker confirms that it has stopped.
        if let Some(public_state) = crate::command::steps::release_linger(view, self.execution_id, self.fence)? {
            return Ok(GivenBack { public_state });
        }

        let held = held(view, context, self.execution_id, self.fence)?;

        // After an outage, a grace period postpones the attempt timeout (see `grant_grace.rs`). If the handler has
        // already run past that timeout, apply it now. Otherwise the handler would get its full time again.
        let ran_until = context.now.min(held.lease.expires_at);
        let has_overrun = held.execution.attempt_timeout_at().is_some_and(|at| at <= ran_until);
        // A lease whose worker enforces the timeout by its own calls is exempt, because its handler may only have
        // been waiting for the server.
        let is_on_timer = held.execution.timeout_on_call().is_none();
        if self.started && has_overrun && is_on_timer && held.execution.grace_until().is_some() {
            expire(view, &held.execution, ExpirePhase::AttemptTimeout, context)?;
            crate::command::steps::release_linger(view, self.execution_id, self.fence)?;
            return Ok(GivenBack { public_state: view.execution(self.execution_id)?.vector().public_state() });
        }

        let mut next = (*held.execution).clone();
        // A claim can be undone only if it has left no trace. Otherwise the attempt is interrupted.
        if self.started || has_written_journal(&next)? || (began_attempt(&next)? && is_attempt_referenced(view, &next))
        {
            leasing::cut_off(view, &mut next, Attempt::GIVEN_BACK, Park::Eligible, context.now);
        } else {
            unclaim(view, &mut next, &held.lease, context.now)?;
        }

        let public_state = next.vector().public_state();
        view.put_execution(Arc::new(next));
        Ok(GivenBack { public_state })
    }
}

/// Marks a lease whose task was delivered to a retried poll.
#[derive(PartialEq, bincode::Encode, bincode::Decode)]
struct HandedOut(LeaseEpoch);

impl Extension for HandedOut {
    const TAG: u16 = Tag::HandedOut as u16;
}

/// Decides whether a claimed task is delivered or given back. Returns false if the opposite has already happened, or
/// if the lease has ended.
///
/// A disconnected poll gives its task back, while the retry of that poll may find the same lease and deliver it. Both
/// send this command, and the first one wins.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SettleDelivery {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The lease of the task.
    pub fence: LeaseFence,
    /// True to deliver the task to a retried poll, false to give back a task that no worker received.
    pub is_delivered: bool,
}

// The command is dispatched as a `PartitionRule`, which only forwards to the `ExecutionRule` rule below.
impl PartitionRule for SettleDelivery {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<bool, Halt> {
        member_rule::decide(self, view, on)
    }
}

impl ExecutionRule for SettleDelivery {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<bool, Rejection> {
        let Some(execution) = view.find_execution(self.execution_id) else { return Ok(false) };
        let handed_out = HandedOut(self.fence.lease_epoch);
        let is_handed_out = execution.extension::<HandedOut>()?.as_ref() == Some(&handed_out);
        let Ok(held) = held(view, context, self.execution_id, self.fence) else {
            // No worker has the task, so none would end its lingering lease.
            if !self.is_delivered && !is_handed_out {
                crate::command::steps::release_linger(view, self.execution_id, self.fence)?;
            }
            return Ok(false);
        };

        let mut next = (*held.execution).clone();
        // The handler cannot have run while the response with its task was lost.
        let has_new_timeout = self.is_delivered && next.restart_timeout_on_call(context.now);
        // Once the task is delivered, another delivery succeeds and a give-back fails. Neither changes anything, unless
        // the delivery has restarted the timeout, which must be stored below.
        if is_handed_out && !has_new_timeout {
            return Ok(self.is_delivered);
        }
        if self.is_delivered {
            next.set_extension(&handed_out)?;
        } else {
            unclaim(view, &mut next, &held.lease, context.now)?;
        }
        view.put_execution(Arc::new(next));
        Ok(true)
    }
}

impl Execution {
    /// Returns true if no handler can have started before the current lease.
    pub fn is_first_claim(&self) -> bool {
        // If an extension is corrupt, let the task start. `give_back` reports the corruption.
        self.total_attempt_count == 1 && began_attempt(self).unwrap_or(false)
    }
}

/// Returns true if the current lease repeats a run that was cut off, by a give-back or by a budget.
fn is_rerun(execution: &Execution) -> Result<bool, EngineError> {
    Ok(execution.extension::<Rerun>()? == Some(Rerun(execution.lease_epoch)))
}

/// Returns true if the present lease is the first of its attempt.
fn began_attempt(execution: &Execution) -> Result<bool, EngineError> {
    Ok(execution.attempt.as_ref().is_some_and(|attempt| attempt.resumed_at.is_none()) && !is_rerun(execution)?)
}

/// Returns true if the present lease has written to the journal, which proves that its handler has begun.
fn has_written_journal(execution: &Execution) -> Result<bool, EngineError> {
    let last = execution.journal()?.and_then(|journal| journal.last_write);
    Ok(last.is_some_and(|last| last.lease_epoch == execution.lease_epoch))
}

/// Returns true if streamed output or a suspension refers to the current attempt, which then must not be removed.
fn is_attempt_referenced(view: &mut View<'_>, execution: &Execution) -> bool {
    let execution_id = execution.id;
    let attempt_index = execution.current_attempt_index();
    let head = StreamId { execution_id, attempt_index }.key(RecordKind::StreamHead);
    let waits = execution.waits.and_then(|_| view.find_waits(execution_id));
    waits.is_some_and(|waits| waits.current.as_ref().is_some_and(|last| last.attempt_index == attempt_index))
        || (execution.has_stream() && view.get(&head).is_some())
}

/// Undoes the claim that issued `lease`.
fn unclaim(view: &mut View<'_>, next: &mut Execution, lease: &Lease, now: TimestampMs) -> Result<(), EngineError> {
    let began = began_attempt(next)?;
    // The claim of a rerun cleared the mark that the run before it was cut off. `GIVEN_BACK` restores that mark, so
    // that the next claim is a rerun too.
    let cause = if is_rerun(next)? { Attempt::GIVEN_BACK } else { UNCLAIMED };

    // The time under this lease does not count toward the attempt timeout.
    leasing::restore_time(next);
    leasing::release(view, next, UNCLAIMED, now);
    let vector = if began { withdraw_attempt(view, next, lease, now)? } else { reopen(next, cause, now) };
    next.transition(vector, now);

    next.extras.change(|extras| {
        // A boost for having waited long applies only in the lease epoch `aged_in`. The claim raised the epoch, so
        // carry the boost over to keep the execution at the front of its queue.
        if extras.aged_in.is_some_and(|aged| aged.next() == lease.lease_epoch) {
            extras.aged_in = Some(lease.lease_epoch);
        }

        // A quota admits each claim with a numbered *ticket*, which is valid while it is above the execution's counter
        // `turn`. If the lease held a quota slot (`seated`), clear that flag and lower `turn` by one, so that the
        // ticket is valid again. Then either the next claim reuses it, or the quota's periodic check frees the slot and
        // takes the claim out of its rate window.
        extras.gate.turn -= u64::from(std::mem::take(&mut extras.gate.seated));
    });
    Ok(())
}

/// Lets the attempt wait for its next lease again.
fn reopen(next: &mut Execution, cause: &str, now: TimestampMs) -> StateVector {
    if let Some(attempt) = next.attempt_mut() {
        attempt.lifecycle = AttemptLifecycle::Suspended;
        attempt.ended_at = None;
        attempt.suspended_at.get_or_insert(now);
        // Without a real suspension, this field holds the cause of the interruption, which `was_cut_off` reads.
        attempt.suspension_id.get_or_insert_with(|| cause.to_owned());
    }
    next.vector().interrupted(Park::Eligible)
}

/// Removes the current attempt, and restores the state before the claim. The attempt's `lineage` says what that was: a
/// new execution, or one that waited for a replay, a retry or a reclaim.
fn withdraw_attempt(
    view: &mut View<'_>,
    next: &mut Execution,
    lease: &Lease,
    now: TimestampMs,
) -> Result<StateVector, EngineError> {
    let missing = || EngineError::corruption("execution", "attempt", "missing before the one that is withdrawn");
    let withdrawn = Arc::unwrap_or_clone(next.attempt.take().ok_or_else(missing)?);
    let timeout = next.attempt_timeout.take();
    next.total_attempt_count = withdrawn.index.0;

    // The previous attempt moves from its own record back into the execution.
    if let Some(index) = withdrawn.index.0.checked_sub(1).map(AttemptIndex) {
        let key = RecordKey::Attempt(AttemptKey { index, ..withdrawn.key() });
        let Some(Record::Attempt(previous)) = view.get(&key) else { return Err(missing()) };
        view.set(key, None);
        next.attempt = Some(previous);
    } else {
        next.started_at = None;
    }

    let vector = *next.vector();
    Ok(match withdrawn.lineage {
        Lineage::Initial => StateVector::created(Park::Eligible),
        Lineage::Replay { replay_reason: reason, replay_requested_by: requested_by, replayed_from_attempt_index } => {
            next.pending =
                Some(Pending::Replay { reason, requested_by, previous_attempt_index: replayed_from_attempt_index });
            vector.replayed(Park::Eligible)
        }
        Lineage::Retry { retry_reason: reason, previous_attempt_index } => {
            let &Attempt { lease_epoch, attempt_id, .. } = next.attempt.as_deref().ok_or_else(missing)?;
            next.pending = Some(Pending::Retry { reason, previous_attempt_index, lease_epoch, attempt_id });
            vector.retry_scheduled().parked(Park::Eligible)
        }
        // This attempt only existed to give an interrupted run a new stream. No lease had been lost.
        Lineage::Reclaim { .. } if next.attempt.as_deref().is_some_and(Attempt::was_cut_off) => {
            next.attempt_timeout = timeout;
            reopen(next, Attempt::GIVEN_BACK, now)
        }
        // Put the lost lease back, so that the execution can be reclaimed again, and take back the reclaim's count.
        Lineage::Reclaim { reclaim_reason, .. } => {
            let attempt = next.attempt_mut().ok_or_else(missing)?;
            let lost_at = attempt.ended_at.take().map_or(now, |at| at.min(now));
            attempt.lifecycle = AttemptLifecycle::Started;
            next.lease = Some(Arc::new(lost_lease(attempt, lease, lost_at)));
            next.lease_reclaim_count = next.lease_reclaim_count.saturating_sub(next.costs_reclaim().into());
            if reclaim_reason == OwnershipState::LeaseRevoked.as_str() {
                next.lease_revoked_at = Some(lost_at);
                next.lease_revoke_reason = Some(reclaim_reason);
                vector.lease_revoked()
            } else {
                next.lease_expired_at = Some(lost_at);
                vector.lease_expired()
            }
        }
    })
}

/// Rebuilds the lease that an attempt had lost. The attempt records the fence and the worker but not the lease's
/// times, so the result is a 1 ms lease that expires at `lost_at`.
fn lost_lease(attempt: &Attempt, template: &Lease, lost_at: TimestampMs) -> Lease {
    let mut lease = Lease {
        lease_id: attempt.lease_id,
        lease_epoch: attempt.lease_epoch,
        attempt_id: attempt.attempt_id,
        worker_id: attempt.worker_id.clone(),
        worker_instance_id: attempt.worker_instance_id.clone(),
        holder: Holder::Remote,
        request_id: None,
        acquired_at: lost_at.minus(1),
        ..*template
    };
    lease.renew(lease.acquired_at, 1);
    lease
}
