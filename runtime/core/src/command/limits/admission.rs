//! Starts an execution or makes it wait, in its own partition, as its [limits](crate::record::limits) have decided.
//!
//! A limit and an execution never share a commit, so each execution keeps a counter, `turn`, that grows with every
//! admission and every wait. A quota admits a claim with a numbered ticket. The ticket is valid only while it is above
//! that counter, so it is used at most once.
//!
//! The counter is part of the execution's `AdmissionState`. There, `seated` means that it holds a quota slot, and
//! `called` that a quota has woken it. An execution counts as taken while it has a lease or grant.

use super::slots::Refusal;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{
    AdmissionBlock, Age, BlockExecution, Command, ExecutionRule, PartitionRule, Reply, Subject, UnblockExecution,
};
use crate::error::EngineError;
use crate::ids::{ExecutionId, QuotaPolicyId};
use crate::partition::Partition;
use crate::record::limits::{AdmissionState, Effect, LimitId, Lingering, Slot, Waiter};
use crate::record::{Execution, Record, RecordKey};
use crate::state::PublicState;
use crate::view::View;
use std::sync::Arc;

/// The refusal of a claim or a grant that has no valid admission. The engine obtains one and tries again.
pub const NEEDS_ADMISSION: EngineError = EngineError::Unavailable { op: "admission" };

fn set_admission(view: &mut View<'_>, execution: &Execution, admission: AdmissionState) {
    let mut next = execution.clone();
    next.extras.change(|extras| extras.gate = admission);
    view.put_execution(Arc::new(next));
}

/// Refuses a staged lease or grant that bypassed admission, and clears the slot and waiter marks that no longer apply.
pub(super) fn follow(view: &mut View<'_>) -> Result<(), EngineError> {
    let mut outdated = Vec::new();
    for change in view.staged() {
        let (Some(Record::Execution(old)), Some(Record::Execution(new))) = (&change.old, &change.new) else { continue };
        let mut admission = new.admission();
        // Every admission raises `turn`, so an unchanged one shows that this lease or grant had none.
        if old.needs_admission() && new.is_taken() && admission.turn == old.admission().turn {
            return Err(NEEDS_ADMISSION);
        }

        // An execution holds its slot only while it is taken, and is a waiter only while it is rate-limited or has lost
        // its lease.
        admission.seated &= new.is_taken();
        if admission.waits_for.is_some() {
            let waits = new.vector().public_state() == PublicState::RateLimited || new.vector().is_reclaimable();
            admission.waits_for = admission.waits_for.filter(|_| waits);
            // The rank, the execution's position in the queue, is part of a waiter's key. If it has changed, advance
            // the turn, so that the new entry never reuses an earlier key.
            admission.turn += u64::from(old.rank() != new.rank());
        }
        if admission != new.admission() {
            outdated.push((Arc::clone(new), admission));
        }
    }

    for (execution, admission) in outdated {
        set_admission(view, &execution, admission);
    }
    Ok(())
}

/// Runs a claim or a grant that the execution's limits have admitted, and uses up its ticket.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Admitted {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The ticket of its slot.
    pub ticket: Option<u64>,
    /// The claim or the grant.
    pub command: Command,
}

impl PartitionRule for Admitted {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.command.keys()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Box<Reply>, Halt> {
        let needed = view.view.find_execution(self.execution_id).is_some_and(|found| found.needs_admission());
        let reply = self.command.rule(view, on)?;

        if let Some(taken) = view.view.find_execution(self.execution_id).filter(|found| needed && found.is_taken()) {
            // Without a quota there is no ticket, and the turn simply advances.
            let turn = self.ticket.unwrap_or(taken.admission().turn + 1);
            if turn <= taken.admission().turn {
                return Err(NEEDS_ADMISSION.into());
            }
            set_admission(
                &mut view.view,
                &taken,
                AdmissionState { turn, seated: self.ticket.is_some(), ..AdmissionState::default() },
            );
        }
        Ok(Box::new(reply))
    }
}

/// Re-ranks a rate-limited execution that has run before, as if it were submitted when it became ready again.
///
/// With its original age it would always go first and starve the others. It keeps the new rank until its next run. An
/// execution that lost its lease keeps its old rank.
fn queue_again(blocked: &mut Execution, before: &Execution) -> Result<(), EngineError> {
    let Some(attempt) = before.attempt.as_ref().filter(|_| before.vector().is_eligible()) else { return Ok(()) };
    let ran_until = attempt.ended_at.or(attempt.suspended_at).unwrap_or(attempt.started_at);
    if before.ranked_at() < ran_until { blocked.rank_from(before.last_transition_at.max(ran_until)) } else { Ok(()) }
}

/// Makes a refused execution wait for its limit.
///
/// One that lost its lease keeps its active state, but is not offered for a reclaim while `waits_for` is set.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct HoldBack {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The refusal.
    pub refusal: Refusal,
}

impl PartitionRule for HoldBack {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let execution_id = self.execution_id;
        let limit = self.refusal.limit;
        let Some(before) = view.find_execution(execution_id).filter(|found| found.needs_admission()) else {
            return Ok(());
        };

        if before.vector().is_eligible() {
            let reason = match limit {
                LimitId::Budget(_) => AdmissionBlock::WaitingForBudget,
                LimitId::Quota(_) => AdmissionBlock::WaitingForQuota,
            };
            // Describe the refusal to users, with the name of the quota key if there is one.
            let detail = Some(self.refusal.for_key(before.quota_key()?));
            BlockExecution { execution_id, reason, detail }.decide(view, on.context)?;
        }

        let mut blocked = Arc::unwrap_or_clone(view.execution(execution_id)?);
        if self.refusal.is_by_rate() {
            queue_again(&mut blocked, &before)?;
        }
        set_admission(
            view,
            &blocked,
            AdmissionState { turn: before.admission().turn + 1, waits_for: Some(limit), ..AdmissionState::default() },
        );
        Ok(())
    }
}

/// Offers waiting executions to workers again, and returns how many were still waiting. They hold no slot yet.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct WakeWaiters {
    /// The partition that decides.
    pub home: Partition,
    /// The waiters.
    pub waiters: Vec<Waiter>,
    /// A waiter to move ahead of higher-priority work (see `Age`), which would otherwise take the freed capacity.
    pub aged: Option<ExecutionId>,
}

impl PartitionRule for WakeWaiters {
    fn subject(&self) -> Subject {
        Subject::Partition(self.home)
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.waiters.iter().map(|waiter| RecordKey::Execution(waiter.execution_id.uuid())).collect()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<u64, Halt> {
        let view = &mut view.view;
        let mut woken = 0;
        for waiter in &self.waiters {
            let execution_id = waiter.execution_id;
            let Some(found) = view.find_execution(execution_id).filter(|found| found.waiter() == Some(*waiter)) else {
                continue;
            };

            let called = matches!(waiter.limit, LimitId::Quota(_));
            set_admission(view, &found, AdmissionState { turn: waiter.turn, called, ..AdmissionState::default() });
            if found.vector().is_runnable() {
                UnblockExecution { execution_id, expected_reason: None }.decide(view, on.context)?;
            }
            if self.aged == Some(execution_id) {
                let woke = view.execution(execution_id)?;
                Age::apply(view, &woke, on.context.now);
            }
            woken += 1;
        }
        Ok(woken)
    }
}

/// Finds slots whose executions are not running, invalidates their tickets, and returns the effects that free them.
///
/// This *audit* recovers a slot whose claim never arrived, for example because a node crashed in between.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AuditSlots {
    /// The partition that decides.
    pub home: Partition,
    /// The quota policy.
    pub id: QuotaPolicyId,
    /// The slots.
    pub slots: Vec<(ExecutionId, Slot)>,
}

impl PartitionRule for AuditSlots {
    fn subject(&self) -> Subject {
        Subject::Partition(self.home)
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.slots.iter().map(|(id, _)| RecordKey::Execution(id.uuid())).collect()
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<Vec<Effect>, Halt> {
        let mut effects = Vec::new();
        for &(id, slot) in &self.slots {
            let execution = view.view.find_execution(id);
            // The quota has a slot for this execution, so a lease or grant means that the slot is in use.
            let seated = execution.as_deref().is_some_and(Execution::is_taken);
            let lingering = execution.as_deref().map(Execution::extension::<Lingering>).transpose()?.flatten();
            let unused = execution.filter(|found| slot.ticket > found.admission().turn);
            if let Some(found) = &unused {
                // Use up the ticket, so that a late claim cannot start on a freed slot. If the execution is running
                // under an earlier ticket, it keeps the slot: a quota has only one per execution, and releases it only
                // for a `turn` that has reached the slot's ticket.
                set_admission(&mut view.view, found, AdmissionState { turn: slot.ticket, seated, ..found.admission() });
            }

            // A slot *lingers* when its lease has ended but the handler may still be running.
            // Only its own timer frees a lingering slot, because after an outage the slot first gets a grace period.
            if !seated && lingering.is_none() {
                // The last value is true if no claim has used the ticket. The start then leaves the rate window too.
                effects.push(Effect::Revoke(self.id, id, slot, unused.is_some()));
            }
        }
        Ok(effects)
    }
}
