//! Checks each decision against its command before the engine stages it. A violation thus names the command that caused
//! it, not only its effect at the end.

use leasehold_actors::Auditor;
use leasehold_actors::env::StageAuditor;
use leasehold_contract::{CloseWaitpointOutcome, SignalOutcome};
use leasehold_core::command::flow::{DrainOutcome, FlowReply, ReconcileOutcome};
use leasehold_core::command::{Command, ExpireSuspensionOutcome, Reply};
use leasehold_core::decision::{Change, ChangeSet, Decision};
use leasehold_core::ids::ExecutionId;
use leasehold_core::invariant::{
    check_changes, check_execution, check_flow_changes, check_time_order, check_wait_changes,
};
use leasehold_core::record::{Record, RecordKey, WaitRecord};
use leasehold_core::suspension::SignalEffect;
use leasehold_core::time::TimestampMs;
use leasehold_memory::MemoryStore;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

/// The most broken rules that are kept of a seed.
const KEPT_MAX: usize = 20;

/// The violations by the decisions of a seed so far.
#[derive(Clone, Debug, Default)]
pub struct Audit {
    found: Arc<Mutex<BTreeSet<String>>>,
    stepped_back: Arc<AtomicBool>,
    /// The most by which one node's time can lie ahead of another's.
    apart_ms: Arc<AtomicI64>,
}

impl Audit {
    /// Returns the callback to which a node passes its decisions.
    pub fn auditor(&self) -> Auditor {
        let audit = self.clone();
        Arc::new(move |command, decision, now| {
            let apart = -audit.apart_ms.load(Ordering::Relaxed)..0;
            let is_behind = matches!(command, Command::Rebase(rebase) if apart.contains(&rebase.by_ms));
            let in_order =
                if audit.has_stepped_back() || is_behind { Ok(()) } else { check_time_order(&decision.changes) };
            if let Err(broken) = judge(command, decision, now).and(in_order.map_err(|violation| violation.to_string()))
            {
                audit.note(format!("{}: {broken}", command.name()));
            }
        })
    }

    /// Returns the callback for the changes that a node stages. It skips those that the store will refuse.
    pub fn stage_auditor(&self, store: MemoryStore) -> StageAuditor {
        let audit = self.clone();
        Arc::new(move |partition, epoch, set| {
            if store.epoch(partition) <= Some(epoch)
                && let Err(broken) = judge_staged(set)
            {
                audit.note(format!("staged in {partition}: {broken}"));
            }
        })
    }

    fn note(&self, broken: String) {
        let mut found = self.found.lock();
        if found.len() < KEPT_MAX {
            found.insert(broken);
        }
    }

    /// Notes a step back of the clock. Times need not be in order from then on.
    pub fn step_back(&self) {
        self.stepped_back.store(true, Ordering::Relaxed);
    }

    /// Notes a step forward in a cluster. A node may take a partition from one that has seen the step sooner.
    pub fn step_apart(&self, by_ms: i64) {
        self.apart_ms.fetch_add(by_ms, Ordering::Relaxed);
    }

    /// Returns true once the clock has stepped back.
    pub fn has_stepped_back(&self) -> bool {
        self.stepped_back.load(Ordering::Relaxed)
    }

    /// Returns the violations found.
    pub fn found(&self) -> Vec<String> {
        self.found.lock().iter().cloned().collect()
    }
}

fn judge_changes(set: &ChangeSet) -> Result<(), String> {
    check_changes(set).and_then(|()| check_wait_changes(set)).map_err(|violation| violation.to_string())?;
    crate::checker::limits::check_decision(set)?;
    check_flow_changes(set).map_err(|violation| violation.to_string())
}

/// Checks a decision again after its partition has added rounds, counts, timers and intents, and thinned its events.
fn judge_staged(set: &ChangeSet) -> Result<(), String> {
    if !set.sends.is_empty() || !set.posts.is_empty() {
        return Err(format!("an effect has no intent: {set:?}"));
    }
    let executions = || set.changes.iter().filter_map(|change| change.new.as_ref()?.as_execution());
    if executions().any(|new| new.is_brief() && new.total_attempt_count <= 1) {
        // The rules on changes need the facts that are thinned here. The checker restores and judges them.
        return executions().try_for_each(|new| check_execution(new)).map_err(|violation| violation.to_string());
    }
    judge_changes(set)
}

fn judge(command: &Command, decision: &Decision, now: TimestampMs) -> Result<(), String> {
    let set = &decision.changes;
    judge_changes(set)?;
    decision.outcome.as_ref().map_or(Ok(()), |reply| said(command, reply, set, now))
}

fn ensure(holds: bool, rule: &str, reply: &Reply, set: &ChangeSet) -> Result<(), String> {
    if holds { Ok(()) } else { Err(format!("{rule}: {reply:?} with {set:?}")) }
}

/// Checks that the changes match the reply.
fn said(command: &Command, reply: &Reply, set: &ChangeSet, now: TimestampMs) -> Result<(), String> {
    let rule = |holds, rule| ensure(holds, rule, reply, set);
    let delayed = |id, delay_ms| {
        let waits = delay_ms == 0 || delay_until(set, id) == Some(now.plus(delay_ms));
        rule(waits, "whoever resumes with a delay is given it")
    };
    match (command, reply) {
        (Command::DeliverSignal(args), Reply::DeliverSignal(SignalOutcome::Accepted { effect, .. })) => {
            let max = args.max_signals_per_execution;
            rule(max == 0 || accepted(set) <= max, "no more signals are accepted than the sender allows")?;
            let resumes = *effect == SignalEffect::ResumeConditionSatisfied;
            delayed(args.execution_id, if resumes { args.resume_delay_ms } else { 0 })
        }
        (Command::ResumeExecution(args), Reply::ResumeExecution(_)) => delayed(args.execution_id, args.resume_delay_ms),
        _ => {
            // Before a member's command the cancellation of its flow may end it.
            let with_flow = !matches!(command, Command::Flow(_)) && set.changes.iter().any(is_of_flow);
            rule(
                !did_nothing(reply) || set.is_empty() || with_flow,
                "what says that there is nothing to do does nothing",
            )
        }
    }
}

const fn is_of_flow(change: &Change) -> bool {
    matches!(change.key, RecordKey::Flow(_))
}

/// Returns true if the reply reports that nothing changed, as for a repeated command.
const fn did_nothing(reply: &Reply) -> bool {
    match reply {
        Reply::DeliverSignal(SignalOutcome::Duplicate { .. })
        | Reply::CloseWaitpoint(CloseWaitpointOutcome::AlreadyClosed | CloseWaitpointOutcome::NotYetDue)
        | Reply::Flow(
            FlowReply::DrainSiblingCancelGroup(DrainOutcome::AlreadyDrained)
            | FlowReply::ReconcileSiblingCancelGroup(ReconcileOutcome::NoOp),
        ) => true,
        Reply::ExpireSuspension(outcome) => !matches!(outcome, ExpireSuspensionOutcome::Expired { .. }),
        _ => false,
    }
}

fn delay_until(set: &ChangeSet, id: ExecutionId) -> Option<TimestampMs> {
    set.changes.iter().find_map(|change| match &change.new {
        Some(Record::Execution(execution)) if execution.id == id => execution.delay_until,
        _ => None,
    })
}

/// Returns the number of signals that the execution has accepted, including this one.
fn accepted(set: &ChangeSet) -> u64 {
    set.changes
        .iter()
        .find_map(|change| match &change.new {
            Some(Record::Wait(WaitRecord::Waits(waits))) => Some(waits.signal_count),
            _ => None,
        })
        .unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::command::{ExpireSuspension, Operation, ResumeExecution, Resumed};
    use leasehold_core::record::ResumeTrigger;
    use leasehold_core::state::PublicState;
    use uuid::Uuid;

    const NOW: TimestampMs = TimestampMs(1000);

    /// Returns the violations of a decision with this reply and these changes.
    fn found(command: impl Operation, reply: Reply, changes: ChangeSet) -> Vec<String> {
        let audit = Audit::default();
        let decision = Decision { changes, outcome: Ok(reply), touched: Vec::new() };
        audit.auditor()(&command.into_command(), &decision, NOW);
        audit.found()
    }

    #[test]
    fn an_answer_that_is_not_what_was_done_is_found() {
        let execution_id = ExecutionId::from_parts(0, Uuid::from_u128(1));
        let expire = || ExpireSuspension { execution_id, timeout_signal_id: Uuid::from_u128(2).into() };
        let not_yet = || Reply::ExpireSuspension(ExpireSuspensionOutcome::NotYetDue);
        let touched = ChangeSet { inbox: vec![1], ..ChangeSet::default() };
        assert_eq!(found(expire(), not_yet(), ChangeSet::default()), Vec::<String>::new());
        let told = found(expire(), not_yet(), touched);
        assert!(
            told[0].starts_with("expire_suspension: what says that there is nothing to do does nothing"),
            "{told:?}"
        );

        let resume =
            |resume_delay_ms| ResumeExecution { execution_id, trigger: ResumeTrigger::Signal, resume_delay_ms };
        let resumed = || Reply::ResumeExecution(Resumed { public_state: PublicState::Delayed });
        assert_eq!(found(resume(0), resumed(), ChangeSet::default()), Vec::<String>::new());
        let told = found(resume(5), resumed(), ChangeSet::default());
        assert!(told[0].contains("whoever resumes with a delay is given it"), "{told:?}");
    }
}
