//! Checks the rules of suspension that span a walk's history.

use crate::fixture::World;
use leasehold_core::command::{Command, DeliverSignal, Reply, SignalOutcome};
use leasehold_core::decision::Decision;
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::{SignalId, SuspensionId, WaitpointId};
use leasehold_core::record::{Execution, SuspendOutcome, TimeoutBehavior};
use leasehold_core::state::LifecyclePhase;
use leasehold_core::suspension::SignalEffect;
use leasehold_core::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet};

/// The situations that the walks must meet, with their least numbers.
pub const SITUATIONS: &[(&str, usize)] = &[
    ("suspended", 500),
    ("already_satisfied", 10),
    ("suspend_refused", 100),
    ("waitpoint", 100),
    ("resume_condition_satisfied", 100),
    ("appended_to_waitpoint", 50),
    ("appended_to_waitpoint_duplicate", 10),
    ("signal_ignored_matcher_failed", 10),
    ("no_op", 10),
    ("buffered_for_pending_waitpoint", 50),
    ("duplicate", 50),
    ("signal_refused", 200),
    ("approval", 50),
    ("operator_resumed", 50),
    ("resumed", 100),
    ("fail", 5),
    ("cancel", 5),
    ("expire", 5),
    ("auto_resume_with_timeout_signal", 5),
    ("escalate", 5),
    ("rotated", 20),
    ("settled", 50),
    ("never_committed", 20),
];

#[derive(Default)]
pub struct History {
    /// The situations met, in order.
    pub met: Vec<&'static str>,
    accepted: BTreeSet<SignalId>,
    /// The signal for which an idempotency key stands, and until when.
    keys: BTreeMap<(WaitpointId, String), (SignalId, TimestampMs)>,
    /// Suspensions that a signal resumed.
    satisfied: BTreeSet<SuspensionId>,
}

impl History {
    /// Checks a decision that is not yet applied to the world.
    pub fn observe(&mut self, command: &Command, before: &Execution, decision: &Decision, world: &World) {
        let waits = || world.find_waits(before.id);
        let is_due = |at: Option<TimestampMs>| at.is_some_and(|at| at <= world.now);
        match (command, &decision.outcome) {
            (_, Ok(Reply::ClaimResumedExecution(claimed))) => {
                assert_eq!(claimed.lease_epoch, before.lease_epoch.next());
                let attempt = before.attempt.as_ref().unwrap();
                let has_output = before.extras.get().is_some_and(|extras| extras.has_stream);
                let expected = match attempt.suspension_id.as_deref() {
                    Some("given_back") if has_output => (false, HandleKind::Reclaimed),
                    Some("given_back") => (true, attempt.task_kind()),
                    _ => (true, HandleKind::Resumed),
                };
                assert_eq!((claimed.attempt_id == attempt.attempt_id, claimed.kind), expected);
                self.met.push("resumed");
            }
            (_, Ok(Reply::Suspend(outcome))) if !decision.changes.is_empty() => self.met.push(match **outcome {
                SuspendOutcome::Suspended { .. } => "suspended",
                SuspendOutcome::AlreadySatisfied { .. } => "already_satisfied",
            }),
            (Command::Suspend(_), Err(_)) => self.met.push("suspend_refused"),
            (Command::CreateWaitpoint(_), Ok(_)) => self.met.push("waitpoint"),
            (Command::DeliverSignal(args), Ok(Reply::DeliverSignal(outcome))) => self.signal(args, outcome, world),
            (Command::DeliverSignal(_), Err(_)) => self.met.push("signal_refused"),
            (Command::DeliverApprovalSignal(_), Ok(_)) => self.met.push("approval"),
            (Command::ResumeExecution(_), outcome) => {
                assert_eq!(outcome.is_ok(), before.vector().lifecycle_phase() == LifecyclePhase::Suspended);
                self.met.extend(outcome.is_ok().then_some("operator_resumed"));
            }
            (_, Ok(Reply::ExpireSuspension(outcome))) => {
                let due = waits().and_then(|waits| waits.open()?.timeout).map(|timeout| timeout.at);
                assert_eq!(TimeoutBehavior::parse(outcome.as_str()).is_some(), is_due(due), "{outcome:?}");
                self.met.push(outcome.as_str());
            }
            (_, Ok(Reply::ApplyDueTimers(done))) => {
                let due = waits().and_then(|waits| waits.due_at()).filter(|_| !before.vector().is_terminal());
                let acted = done.suspension_expired.is_some() || done.waitpoints_closed > 0;
                assert!(acted == is_due(due) || done.expired.is_some(), "{done:?}, due {due:?}");
                self.met.extend(done.suspension_expired.is_some().then_some("settled"));
                self.met.extend((done.waitpoints_closed > 0).then_some("never_committed"));
            }
            (Command::ApplyDueTimers(_) | Command::ExpireSuspension(_), Err(error)) => panic!("{command:?}: {error}"),
            _ => {}
        }
    }

    fn signal(&mut self, args: &DeliverSignal, outcome: &SignalOutcome, world: &World) {
        let waitpoint = world.waitpoint(args.waitpoint_id);
        assert_eq!(waitpoint.token.as_ref(), Some(&args.waitpoint_token), "a forged token was taken");
        let key = args.idempotency_key.clone().filter(|_| args.dedup_ttl_ms > 0).map(|key| (args.waitpoint_id, key));
        let known = key
            .as_ref()
            .and_then(|key| self.keys.get(key))
            .filter(|(_, until)| waitpoint.is_open() || world.now < *until);
        let known = known.map(|(id, _)| *id).or_else(|| self.accepted.get(&args.signal_id).copied());
        match *outcome {
            SignalOutcome::Accepted { signal_id, effect } => {
                self.met.push(effect.as_str());
                assert!(waitpoint.is_open(), "a closed waitpoint took a signal");
                assert_eq!(known, None, "accepted twice: {args:?}");
                self.accepted.insert(signal_id);
                self.keys.extend(key.map(|key| (key, (signal_id, world.now.plus(args.dedup_ttl_ms)))));
                if effect == SignalEffect::ResumeConditionSatisfied {
                    assert!(self.satisfied.insert(world.suspension(args.execution_id).suspension_id), "resumed twice");
                }
            }
            SignalOutcome::Duplicate { existing_signal_id } => {
                self.met.push("duplicate");
                assert_eq!(known, Some(existing_signal_id), "{args:?}");
            }
        }
    }
}
