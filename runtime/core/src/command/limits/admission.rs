//! Holds executions to the rulings of their limits, in their own partition.

use super::slots::Refusal;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{AdmissionBlock, Age, BlockExecution, Command, Decide, Reply, Step, Subject, UnblockExecution};
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::{ExecutionId, QuotaPolicyId};
use crate::partition::Partition;
use crate::record::limits::{Effect, Gate, LimitId, Lingering, Slot, Waiter};
use crate::record::{Execution, Record, RecordKey};
use crate::state::PublicState;
use crate::view::View;
use std::sync::Arc;

/// The refusal of a claim or a grant that has no valid admission. The engine obtains one and tries again.
pub const NEEDS_ADMISSION: EngineError = EngineError::Unavailable { op: "admission" };

fn set_gate(view: &mut View<'_>, execution: &Execution, gate: Gate) {
    let mut next = execution.clone();
    next.extras.change(|extras| extras.gate = gate);
    view.put_execution(Arc::new(next));
}

/// Refuses any lease or grant that passes by admission, and ends the seats and waits that a change has outdated.
pub(super) fn follow(view: &mut View<'_>) -> Result<(), EngineError> {
    let mut outdated = Vec::new();
    for change in view.staged() {
        let (Some(Record::Execution(old)), Some(Record::Execution(new))) = (&change.old, &change.new) else { continue };
        let mut gate = new.gate();
        if old.needs_admission() && new.is_taken() && gate.turn == old.gate().turn {
            return Err(NEEDS_ADMISSION);
        }
        gate.seated &= new.is_taken();
        if gate.waits_for.is_some() {
            let waits = new.vector().public_state() == PublicState::RateLimited || new.vector().is_reclaimable();
            gate.waits_for = gate.waits_for.filter(|_| waits);
            // A new place among the waiters never has the name of an earlier one.
            gate.turn += u64::from(old.rank() != new.rank());
        }
        if gate != new.gate() {
            outdated.push((Arc::clone(new), gate));
        }
    }
    for (execution, gate) in outdated {
        set_gate(view, &execution, gate);
    }
    Ok(())
}

/// Decides a claim or a grant that the limits of its execution allow.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Admitted {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The ticket of its slot.
    pub ticket: Option<u64>,
    /// The claim or the grant.
    pub command: Command,
}

impl Step for Admitted {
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
            let turn = self.ticket.unwrap_or(taken.gate().turn + 1);
            if turn <= taken.gate().turn {
                return Err(NEEDS_ADMISSION.into());
            }
            set_gate(&mut view.view, &taken, Gate { turn, seated: self.ticket.is_some(), ..Gate::default() });
        }
        Ok(Box::new(reply))
    }
}

/// Ranks work that a rate limit has admitted before from the time of its return. Its age would let it starve all others.
///
/// It keeps that place until its next run. A lost lease keeps the place that it had.
fn queue_again(blocked: &mut Execution, before: &Execution) -> Result<(), EngineError> {
    let Some(attempt) = before.attempt.as_ref().filter(|_| before.vector().is_eligible()) else { return Ok(()) };
    let ran_until = attempt.ended_at.or(attempt.suspended_at).unwrap_or(attempt.started_at);
    if before.ranked_at() < ran_until { blocked.rank_from(before.last_transition_at.max(ran_until)) } else { Ok(()) }
}

/// Makes a refused execution wait for its limit. One that lost its lease stays active, but is not offered.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct HoldBack {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The refusal.
    pub refusal: Refusal,
}

impl Step for HoldBack {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let (view, execution_id, limit) = (&mut view.view, self.execution_id, self.refusal.limit);
        let Some(before) = view.find_execution(execution_id).filter(|found| found.needs_admission()) else {
            return Ok(());
        };
        if before.vector().is_eligible() {
            let reason = match limit {
                LimitId::Budget(_) => AdmissionBlock::WaitingForBudget,
                LimitId::Quota(_) => AdmissionBlock::WaitingForQuota,
            };
            let detail = Some(self.refusal.for_key(before.quota_key()?));
            BlockExecution { execution_id, reason, detail }.decide(view, on.context)?;
        }
        let mut blocked = Arc::unwrap_or_clone(view.execution(execution_id)?);
        if self.refusal.is_by_rate() && view.format() >= Format::FIVE {
            queue_again(&mut blocked, &before)?;
        }
        set_gate(view, &blocked, Gate { turn: before.gate().turn + 1, waits_for: Some(limit), ..Gate::default() });
        Ok(())
    }
}

/// Offers waiters to workers again, and answers the number that still waited. They hold no slot yet.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct WakeWaiters {
    /// The partition that decides.
    pub home: Partition,
    /// The waiters.
    pub waiters: Vec<Waiter>,
    /// The one that is also aged, so that no more urgent work takes its room.
    pub aged: Option<ExecutionId>,
}

impl Step for WakeWaiters {
    fn subject(&self) -> Subject {
        Subject::Partition(self.home)
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.waiters.iter().map(|waiter| RecordKey::Execution(waiter.execution_id.uuid())).collect()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<u64, Halt> {
        let (view, mut woken) = (&mut view.view, 0);
        for waiter in &self.waiters {
            let execution_id = waiter.execution_id;
            let Some(found) = view.find_execution(execution_id).filter(|found| found.waiter() == Some(*waiter)) else {
                continue;
            };
            let called = matches!(waiter.limit, LimitId::Quota(_));
            set_gate(view, &found, Gate { turn: waiter.turn, called, ..Gate::default() });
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

/// Voids the tickets of slots whose executions do not run, and answers the effects that free them.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AuditSlots {
    /// The partition that decides.
    pub home: Partition,
    /// The quota policy.
    pub id: QuotaPolicyId,
    /// The slots.
    pub slots: Vec<(ExecutionId, Slot)>,
}

impl Step for AuditSlots {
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
            let seated = execution.as_deref().is_some_and(Execution::is_taken);
            let kept = execution.as_deref().map(Execution::extension::<Lingering>).transpose()?.flatten();
            let unused = execution.filter(|found| slot.ticket > found.gate().turn);
            if let Some(found) = &unused {
                // An execution that runs under an earlier ticket takes this one over.
                set_gate(&mut view.view, found, Gate { turn: slot.ticket, seated, ..found.gate() });
            }
            // Only its own timer frees a kept slot, because after an outage the slot must first get its grace.
            if !seated && kept.is_none() {
                effects.push(Effect::Revoke(self.id, id, slot, unused.is_some()));
            }
        }
        Ok(effects)
    }
}
