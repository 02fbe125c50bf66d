//! Finds the reasons in an execution's own state, its suspension and its flow why it does not run. Each reason is a
//! `Blocker`, with a sentence for the operator and usually a command that helps.

use super::{
    APPLICATION, APPROVER, Blocker, Cause, ENGINE, Facts, OPERATOR, Tree, WORKER, brief, mailbox, steps, tree,
};
use crate::approval::lacking;
use crate::catalogue::Unhandled;
use crate::command::MAX_RECLAIMS_EXCEEDED;
use crate::flow::name_list;
use crate::record::flow::Beneath;
use crate::record::{Execution, Suspension, SuspensionReason};
use crate::search::last_error;
use crate::state::{EligibilityState, LifecyclePhase, PublicState};
use crate::suspension::ResumeCondition;
use crate::time::{Rfc3339, TimestampMs};

/// Returns the blockers that follow from the execution's own state, most direct first.
pub(super) fn blockers(execution: &Execution, facts: &Facts, tree: &Tree) -> Vec<Blocker> {
    if let Some((cause, fault)) = brief::worker_fault(execution) {
        let blocker = Blocker::new(cause, OPERATOR, fault).until(brief::due_at(execution));
        return vec![blocker.help(&["inspect", &execution.id.plain()])];
    }

    let mut found = match execution.vector().lifecycle_phase() {
        LifecyclePhase::Terminal => return ended(execution, facts, tree),
        LifecyclePhase::Active if facts.needs_claim(execution) => vec![lost_lease(execution, facts.now)],
        // A running execution has an open suspension while its worker notifies the senders of signals.
        LifecyclePhase::Active | LifecyclePhase::Suspended => {
            facts.waits.iter().filter_map(|waits| waits.open()).map(|open| suspended(execution, open)).collect()
        }
        LifecyclePhase::Submitted | LifecyclePhase::Runnable => runnable(execution, facts, tree),
    };

    found.extend(execution.live_grant(facts.now).map(|grant| {
        let detail =
            format!("worker {} has reserved it with a claim grant, but has not claimed it yet", grant.worker_id);
        Blocker::new(Cause::Granted, WORKER, detail).until(Some(grant.expires_at))
    }));
    found
}

/// Explains an execution that finished without success: first how it ended, and then whether it can be replayed.
fn ended(execution: &Execution, facts: &Facts, tree: &Tree) -> Vec<Blocker> {
    let mut found = match execution.vector().public_state() {
        PublicState::Completed => return Vec::new(),
        PublicState::Skipped if !facts.upstreams.is_empty() => {
            upstreams(Cause::DependencyFailed, OPERATOR, "needs", facts)
        }
        state => {
            // The states `cancelled`, `expired` and `skipped` have causes of the same name.
            let cause = Cause::parse(state.as_str()).unwrap_or(Cause::Failed);
            let mut end = Blocker::new(cause, OPERATOR, format!("it ended as {state}")).because(last_error(execution));
            if execution.failure_reason.as_deref() == Some(MAX_RECLAIMS_EXCEEDED) {
                end.detail.push_str(
                    "; its worker died or lost the lease each time it ran, so check whether it crashes the worker or \
                     runs out of memory",
                );
            }
            vec![end]
        }
    };

    // Each branch but the last is a reason why a replay would be rejected, so only the last suggests one.
    let flow = facts.flow.as_ref().map(|(flow, _)| flow);
    let parent = execution.parent().ok().flatten().filter(|_| tree::is_up_to_parent(execution, tree));
    if let Some(unwinding) = tree::unwinding(execution, &tree.review) {
        found.push(unwinding);
    } else if let Some(link) = parent {
        return found.into_iter().map(|blocker| blocker.help(&["explain", &link.id.plain()])).collect();
    } else if let Some(cancelled) = flow.and_then(|flow| flow.cancelled.as_ref()) {
        let blocker = Blocker::new(Cause::FlowCancelled, APPLICATION, "its flow is cancelled and cannot be replayed");
        found.push(blocker.because(Some(&cancelled.reason)));
    } else if let Some(erased) = erased_work(execution, facts) {
        let advice = format!("; {} was erased and cannot be replayed, so submit new work", erased.id.plain());
        found[0].detail.push_str(&advice);
    } else if execution.counted_replays() >= execution.replay_cap() {
        let detail =
            format!("it has reached its max_replay_count of {}; submit a new execution", execution.replay_cap());
        found.push(Blocker::new(Cause::ReplaysExhausted, APPLICATION, detail));
    } else {
        let help = |blocker: Blocker| match flow {
            Some(flow) => blocker.help(&["flow", "replay", &flow.flow_id.to_string()]),
            None => blocker.help(&["replay", &execution.id.plain()]),
        };
        return found.into_iter().map(help).chain(saved_hold(execution, facts, "after a replay")).collect();
    }
    found
}

/// Returns an erased execution that a replay would have to run: this one, or an upstream that it needs.
fn erased_work<'a>(execution: &'a Execution, facts: &'a Facts) -> Option<&'a Execution> {
    let is_skipped = execution.vector().public_state() == PublicState::Skipped;
    let upstreams = facts.upstreams.iter().filter(|_| is_skipped).map(|(_, upstream)| &**upstream);
    std::iter::once(execution).chain(upstreams).find(|one| one.is_erased())
}

/// Returns the blocker for a hold that is saved for later, because the execution has finished or waits in a mailbox.
fn saved_hold(execution: &Execution, facts: &Facts, when: &str) -> Option<Blocker> {
    let blocker = Blocker::new(
        Cause::Held,
        OPERATOR,
        format!("an operator has put it on hold, and the hold will still apply {when}"),
    );
    let blocker = match execution.standing(facts.flow.as_ref().map(|(_, member)| &**member), facts.now) {
        Ok(Some(Beneath::Hold(reason) | Beneath::HoldOverDelay(reason, _))) => blocker.because(reason.as_deref()),
        Ok(_) => return None,
        Err(error) => blocker.because(Some(&error.to_string())),
    };
    Some(blocker.help(&["release-hold", &execution.id.plain()]))
}

/// Explains an execution whose lease has expired or was revoked, and that no worker has reclaimed yet.
fn lost_lease(execution: &Execution, now: TimestampMs) -> Blocker {
    let worker = execution.lease.as_ref().map_or("", |lease| lease.worker_instance_id.as_str());
    let (cause, verb) = match execution.lease_revoked_at {
        Some(_) => (Cause::LeaseRevoked, "was revoked"),
        None => (Cause::LeaseExpired, "expired"),
    };
    let detail = match execution.grace_until().filter(|until| *until > now) {
        Some(until) => format!(
            "the lease of worker {worker} {verb}, but after a server outage the worker gets a grace period to report; \
             another worker can reclaim the execution after {}",
            Rfc3339(until)
        ),
        None => format!("the lease of worker {worker} {verb}, so a worker has to reclaim the execution"),
    };
    Blocker::new(cause, WORKER, detail).because(execution.lease_revoke_reason.as_deref())
}

/// Explains an open suspension: how many signals or votes are missing, and at which waitpoints.
fn suspended(execution: &Execution, suspension: &Suspension) -> Blocker {
    let id = execution.id.plain();
    let (missing, open) = lacking(suspension);
    let waitpoints = open.iter().map(|bound| match suspension.condition.required_signal_names(&bound.waitpoint_key) {
        // An approval leaves the signal names out, because `alice (approved)` would read as if she had voted.
        names if names.is_empty() || suspension.reason == SuspensionReason::WaitingForApproval => {
            bound.waitpoint_key.to_string()
        }
        names => format!("{} ({})", bound.waitpoint_key, names.join(", ")),
    });
    let waitpoints = name_list(waitpoints, open.len());
    let lacks = |what| format!("it needs {missing} more {what}{} at {waitpoints}", if missing == 1 { "" } else { "s" });

    let resume = |cause, owner, detail| Blocker::new(cause, owner, detail).help(&["resume", &id]);
    let detail = execution.blocking_detail.as_deref().filter(|detail| !is_waitpoint_detail(detail));
    let mut blocker = match (&suspension.reason, open.first()) {
        (SuspensionReason::WaitingForOperatorReview, _) => {
            resume(Cause::NeedsReview, OPERATOR, "it needs a review by an operator").because(detail)
        }
        (SuspensionReason::PausedByBudget, _) => {
            resume(Cause::StoppedByBudget, OPERATOR, "a budget stopped it").because(detail)
        }
        (SuspensionReason::WaitingForApproval, Some(first)) => {
            Blocker::new(Cause::ApprovalMissing, APPROVER, lacks("vote")).help(&[
                "approve",
                &id,
                &first.waitpoint_id.to_string(),
            ])
        }
        (_, Some(_)) => Blocker::new(Cause::SignalMissing, APPLICATION, lacks("signal")).help(&["waitpoints", &id]),
        _ if *suspension.condition == ResumeCondition::TimeoutOnly => {
            resume(Cause::Sleeping, ENGINE, "it is suspended until its timeout expires")
        }
        (reason, None) => {
            resume(Cause::Paused, OPERATOR, "it is paused until an operator resumes it").because(Some(reason.as_str()))
        }
    };

    blocker.detail.extend(suspension.timeout.map(|timeout| format!("; on timeout: {}", timeout.behavior)));
    if suspension.is_notifying() {
        blocker.detail.push_str("; the worker has not finished sending this wait's notification");
    }
    blocker.until(suspension.timeout.map(|timeout| timeout.at))
}

/// Explains an execution that has no lease and no suspension: it is ready, delayed, held or blocked.
fn runnable(execution: &Execution, facts: &Facts, tree: &Tree) -> Vec<Blocker> {
    let id = execution.id.plain();
    let vector = execution.vector();
    let detail = execution.blocking_detail.as_deref();
    let held = |reason| {
        Blocker::new(Cause::Held, OPERATOR, "an operator has put it on hold")
            .because(reason)
            .help(&["release-hold", &id])
    };

    // The reasons for a delay that say more than its end time.
    let waits = || {
        tree::predecessor(tree)
            .or_else(|| unhandled(execution))
            .map(|one| vec![one])
            .or_else(|| steps::parked(execution))
    };

    // A delay that still applies once a hold or a wait for dependencies has ended.
    let later = |at: Option<TimestampMs>| match at.filter(|at| *at > facts.now) {
        Some(at) => waits().unwrap_or_else(|| vec![delayed(execution, Some(at))]),
        None => Vec::new(),
    };

    match vector.eligibility_state() {
        EligibilityState::EligibleNow | EligibilityState::NotApplicable => unhandled(execution).into_iter().collect(),
        EligibilityState::NotEligibleUntilTime => {
            let delay = || vec![delayed(execution, execution.delay_until).help(&["promote", &id, "--now"])];
            waits().unwrap_or_else(delay)
        }
        EligibilityState::BlockedByOperator => [held(detail)].into_iter().chain(later(execution.delay_until)).collect(),
        EligibilityState::BlockedByDependencies if execution.is_message() => mailbox::behind(execution, tree)
            .into_iter()
            .chain(saved_hold(execution, facts, "when it is first in its mailbox"))
            .collect(),
        EligibilityState::BlockedByDependencies => {
            let mut found = dependencies(execution, facts);
            // The state shows only the wait for dependencies. The member's record keeps a hold or a delay that applies
            // as well.
            let beneath = facts.flow.as_ref().and_then(|(_, member)| member.beneath.as_ref());
            if let Some(Beneath::Hold(reason) | Beneath::HoldOverDelay(reason, _)) = beneath {
                found.push(held(reason.as_deref()));
            }
            found.extend(later(beneath.and_then(Beneath::wake_at)));
            found
        }
        // The file `around.rs` explains the wait for a limit.
        _ if execution.admission().waits_for.is_some() => unhandled(execution).into_iter().collect(),
        _ => {
            let text = format!(
                "it is blocked with the reason {}; unblock it with POST /v1/executions/{id}/unblock",
                vector.blocking_reason()
            );
            vec![Blocker::new(Cause::Blocked, APPLICATION, text).because(detail)]
        }
    }
}

/// Returns the wait of an execution that a worker has declined for lack of a handler.
fn unhandled(execution: &Execution) -> Option<Blocker> {
    let detail = match execution.unhandled().transpose()? {
        Ok(Unhandled { reason, fails_at: Some(at), .. }) => format!("{reason}; it fails after {}", Rfc3339(at)),
        Ok(unhandled) => unhandled.reason,
        Err(error) => error.to_string(),
    };
    Some(Blocker::new(Cause::HandlerMissing, OPERATOR, detail).help(&["tasks"]))
}

/// Explains a requested delay, or the backoff before a retry.
fn delayed(execution: &Execution, until: Option<TimestampMs>) -> Blocker {
    let blocker = match brief::of_delay(execution) {
        Cause::RetryBackoff => {
            let detail = format!("it is waiting to start retry number {}", execution.retry_count);
            Blocker::new(Cause::RetryBackoff, ENGINE, detail).because(last_error(execution))
        }
        _ => Blocker::new(Cause::Delayed, ENGINE, "it is scheduled to start later"),
    };
    blocker.until(until)
}

/// Explains a flow member that waits for its upstreams, or for the rest of its flow to be submitted.
fn dependencies(execution: &Execution, facts: &Facts) -> Vec<Blocker> {
    let mut found = upstreams(Cause::DependencyOpen, WORKER, "waits for", facts);
    if let Some((flow, member)) = &facts.flow
        && !(flow.sealed && member.inbound.is_complete())
    {
        let detail = if flow.sealed {
            "one of its dependencies was added to the flow (staged), but is not applied to this execution yet"
        } else {
            "its flow has not been fully submitted yet"
        };
        found.push(Blocker::new(Cause::FlowIncomplete, APPLICATION, detail).help(&[
            "flow",
            "show",
            &flow.flow_id.to_string(),
        ]));
    }
    if found.is_empty() {
        let blocker = Blocker::new(Cause::DependencyOpen, ENGINE, "its dependencies are being resolved");
        found.push(blocker.because(execution.blocking_detail.as_deref()));
    }
    found
}

/// Returns a blocker for each upstream in `facts`, and one more for those that were too many to load.
fn upstreams(cause: Cause, owner: &str, verb: &str, facts: &Facts) -> Vec<Blocker> {
    let named = facts.upstreams.iter().map(|(name, upstream)| {
        let detail = format!("it {verb} {name} ({})", upstream.vector().public_state());
        Blocker::new(cause, owner, detail).because(last_error(upstream)).help(&["explain", &upstream.id.plain()])
    });
    let more = facts.upstream_count.saturating_sub(facts.upstreams.len());
    let rest = facts.flow.as_ref().filter(|_| more > 0).map(|(flow, _)| {
        let detail = format!("it {verb} {more} more of the flow's members");
        Blocker::new(cause, owner, detail).help(&["flow", "show", &flow.flow_id.to_string()])
    });
    named.chain(rest).collect()
}

/// Returns true for the `blocking_detail` that a suspension gets by default. It has only ids and codes, for programs.
pub fn is_waitpoint_detail(detail: &str) -> bool {
    detail.starts_with("suspended: waitpoint ")
}
