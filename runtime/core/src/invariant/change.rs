//! Checks the invariants of one decision, by comparing each execution before and after it with the events that it
//! logged.
//!
//! These checks run only in tests, after every decision, so that a broken rule is caught at the command that caused the
//! damage.
//!
//! Each private function checks one aspect, and the text passed to `rule` states the invariant. Those texts say "told"
//! for logged as a `Fact`, and "dated" for stored with its time.

use super::{Violation, check_execution, ensure, steps};
use crate::decision::ChangeSet;
use crate::event::{Fact, LeaseFact, UNCLAIMED};
use crate::ids::LeaseId;
use crate::record::group::Membership;
use crate::record::{Attempt, Execution, Lease, Record};
use crate::state::{AttemptLifecycle, AttemptState, EligibilityState, OwnershipState, TerminalOutcome};
use std::sync::Arc;

/// Checks everything that one decision writes: each new version of an execution by itself, its change from the previous
/// version, its events, and the attempts that were moved into separate records.
///
/// The invariants apply to a single decision, and not to several that were merged into one commit.
///
/// # Errors
///
/// The first rule that does not hold.
pub fn check_changes(set: &ChangeSet) -> Result<(), Violation> {
    for change in &set.changes {
        if let (Some(Record::Execution(old)), None) = (&change.old, &change.new) {
            ensure(old, old.vector().is_terminal(), "only an ended execution is removed")?;
        }
        let Some(Record::Execution(new)) = &change.new else { continue };
        check_execution(new)?;

        let mut events = set.events.iter().filter(|event| event.execution_id == new.id);
        let facts = events.next().map_or(&[][..], |event| &event.facts);
        ensure(new, events.next().is_none(), "a change tells everything in one event")?;

        match &change.old {
            None if facts.iter().any(|fact| matches!(fact, Fact::CreateRefused { .. })) => {
                ensure(new, new.is_lost(), "a refused create is stored as failed")?;
            }
            None if new.has_extension::<Membership>() && new.has_parent() && new.is_lost() => {
                let is_told = matches!(facts, [Fact::Completed { outcome: TerminalOutcome::Cancelled, .. }]);
                ensure(new, is_told && new.attempt.is_none(), "a child in a cancelled group is created cancelled")?;
            }
            None => ensure(new, facts.is_empty() && new.attempt.is_none(), "a creation tells nothing")?,
            Some(Record::Execution(old)) => {
                check_change(old, new, facts)?;
                check_previous_attempt(old, new, &attempts(set, new))?;
            }
            Some(_) => ensure(new, false, "a record keeps its kind")?,
        }
    }
    Ok(())
}

/// Checks the step from one version of an execution to the next, made by one
/// decision that logged these facts about it.
///
/// # Errors
///
/// The first rule that does not hold.
pub fn check_change(old: &Execution, new: &Execution, facts: &[Fact]) -> Result<(), Violation> {
    if new.withdraws_attempt_of(old) {
        return withdrawal(old, new, facts);
    }
    identity(old, new)?;
    if new.is_message() && new.vector().is_terminal() && new.lease_epoch > old.lease_epoch {
        return unleased_attempt(old, new, facts);
    }
    steps::change(old, new)?;
    times(old, new)?;
    lease(old, new, facts)?;
    attempt(old, new)?;
    counters(old, new, facts)?;
    ending(old, new, facts)?;
    queue(old, new, facts)
}

/// Checks an actor message that starts and finishes in one decision: it ran in a batch, or the engine rejected it.
fn unleased_attempt(old: &Execution, new: &Execution, facts: &[Fact]) -> Result<(), Violation> {
    let rule = |holds, rule| ensure(new, holds, rule);
    let is_replayed = old.vector().is_terminal() && new.replay_count == old.replay_count + 1 && new.is_rejected();
    rule(old.is_behind_in_mailbox() || is_replayed, "only a waiting message ends without a lease")?;
    rule(new.lease_epoch == old.lease_epoch.next(), "every lease raises the epoch by one")?;
    let ends = facts.iter().filter(|fact| matches!(fact, Fact::Completed { .. })).count();
    rule(ends == 1, "an end is told once, with its outcome and its flow")?;
    attempt(old, new)
}

/// Checks a task that was given back before it started: its attempt is removed, and nothing else changes.
fn withdrawal(old: &Execution, new: &Execution, facts: &[Fact]) -> Result<(), Violation> {
    let rule = |holds, rule| ensure(new, holds, rule);
    let unclaimed = lease_facts(facts, |what| matches!(what, LeaseFact::Released { reason } if reason == UNCLAIMED));
    let live = old.lease.as_ref().filter(|_| !old.vector().is_reclaimable()).map(|lease| lease.lease_id);
    rule(
        new.total_attempt_count + 1 == old.total_attempt_count && facts.len() == 1 && unclaimed == (1, live),
        "attempts come one at a time, each with an id of its own",
    )?;
    rule(new.lease_epoch == old.lease_epoch, "the epoch moves only with a lease")?;
    rule(new.vector().is_eligible() || new.vector().is_reclaimable(), "a task that is given back can be claimed")?;
    let reclaims = new.lease_reclaim_count + u32::from(new.costs_reclaim());
    rule(
        (new.id, &new.spec, new.priority, new.retry_count, new.replay_count, reclaims)
            == (old.id, &old.spec, old.priority, old.retry_count, old.replay_count, old.lease_reclaim_count),
        "a task that is given back counts for nothing",
    )
}

/// Returns the attempts of an execution that the change set stores as separate records.
fn attempts(set: &ChangeSet, execution: &Execution) -> Vec<Arc<Attempt>> {
    let of_execution = |attempt: &&Arc<Attempt>| attempt.execution == execution.id.uuid().as_u128();
    set.changes
        .iter()
        .filter_map(|change| match (&change.old, &change.new) {
            (None, Some(Record::Attempt(attempt))) => Some(attempt),
            _ => None,
        })
        .filter(of_execution)
        .cloned()
        .collect()
}

/// Checks that a new attempt moves the previous one, finished, into a separate record.
fn check_previous_attempt(old: &Execution, new: &Execution, written: &[Arc<Attempt>]) -> Result<(), Violation> {
    let previous = old.attempt.as_ref().filter(|_| new.total_attempt_count > old.total_attempt_count);
    let holds = match (previous, written) {
        (None, []) => true,
        (Some(before), [after]) if before.lifecycle.is_terminal() => **after == **before,
        (Some(before), [after]) => {
            after.attempt_id == before.attempt_id
                && after.index == before.index
                && after.lifecycle == AttemptLifecycle::InterruptedReclaimed
        }
        _ => false,
    };
    ensure(new, holds, "an attempt that another one follows is kept, ended")
}

/// Checks that the values given at creation, and the time of the first start, do not change.
fn identity(old: &Execution, new: &Execution) -> Result<(), Violation> {
    let keeps_spec = old.spec == new.spec || steps::gains_capability(old, new);
    ensure(new, old.id == new.id && keeps_spec, "what an execution was created with never changes")?;
    ensure(new, old.started_at.is_none() || old.started_at == new.started_at, "the start is dated once")
}

/// Checks that a change of state updates `last_transition_at`. The loss of a lease is exempt.
fn times(old: &Execution, new: &Execution) -> Result<(), Violation> {
    let lease_lost = new.vector().is_reclaimable();
    ensure(
        new,
        old.vector() == new.vector() || lease_lost || new.last_transition_at == new.last_mutation_at,
        "a transition is dated",
    )
}

/// Counts the matching lease facts and returns the lease of the last one.
fn lease_facts(facts: &[Fact], wanted: fn(&LeaseFact) -> bool) -> (usize, Option<LeaseId>) {
    facts.iter().fold((0, None), |(count, lease), fact| match fact {
        Fact::Lease { what, lease_id, .. } if wanted(what) => (count + 1, Some(*lease_id)),
        _ => (count, lease),
    })
}

/// Checks how the lease changed, and that each change was logged exactly once.
fn lease(old: &Execution, new: &Execution, facts: &[Fact]) -> Result<(), Violation> {
    let rule = |holds, rule| ensure(new, holds, rule);
    let before = old.lease.as_ref().map(|lease| lease.lease_id);
    let after = new.lease.as_ref().map(|lease| lease.lease_id);
    let was_live = old.vector().ownership_state() == OwnershipState::Leased;
    let opened = after.filter(|_| before != after);
    let closed = before.filter(|_| after.is_none());

    if opened.is_some() {
        rule(new.lease_epoch == old.lease_epoch.next(), "every lease raises the epoch by one")?;
        rule(!was_live, "a live lease is never replaced")?;
        rule(new.vector().ownership_state() == OwnershipState::Leased, "a lease begins live")?;
    } else {
        rule(new.lease_epoch == old.lease_epoch, "the epoch moves only with a lease")?;
    }

    let reclaim = opened.is_some() && old.vector().is_reclaimable();
    let acquired = lease_facts(facts, |what| matches!(what, LeaseFact::Acquired { .. }));
    let reclaimed = lease_facts(facts, |what| matches!(what, LeaseFact::Reclaimed { .. }));
    rule(acquired == once_if(opened.filter(|_| !reclaim)), "a lease that is acquired says so once")?;
    rule(reclaimed == once_if(opened.filter(|_| reclaim)), "a lease that is reclaimed says so once")?;
    rule(
        lease_facts(facts, |what| matches!(what, LeaseFact::Released { .. })) == once_if(closed),
        "a lease that is given back says so once",
    )?;

    if let (Some(old_lease), Some(new_lease)) = (&old.lease, &new.lease)
        && before == after
    {
        // A step of the clock moves all times of a lease by the same amount.
        let age = |lease: &Lease| (lease.last_renewed_at.0 - lease.acquired_at.0, lease.ttl_ms);
        let unrenewed = age(old_lease) == age(new_lease);
        rule(
            old_lease.fence() == new_lease.fence()
                && old_lease.worker_instance_id == new_lease.worker_instance_id
                && (old_lease.acquired_at == new_lease.acquired_at || unrenewed),
            "a lease keeps its fence and its holder",
        )?;
        rule(was_live || (old.vector() == new.vector() && unrenewed), "a lost lease is never revived")?;
    }

    let expiries_logged = lease_facts(facts, |what| *what == LeaseFact::Expired).0;
    let has_expired = was_live && new.vector().ownership_state() == OwnershipState::LeaseExpiredReclaimable;
    rule(
        expiries_logged == usize::from(has_expired) || (expiries_logged == 1 && was_live && closed.is_some()),
        "a lease that lapses says so once",
    )?;
    let revoked = was_live && new.vector().ownership_state() == OwnershipState::LeaseRevoked;
    rule(
        lease_facts(facts, |what| matches!(what, LeaseFact::Revoked { .. })).0 == usize::from(revoked),
        "a lease that is revoked says so once",
    )
}

/// Returns what `lease_facts` must find: one fact about this lease, or none.
fn once_if(lease: Option<LeaseId>) -> (usize, Option<LeaseId>) {
    (usize::from(lease.is_some()), lease)
}

/// Checks that attempts are added one at a time, each with a new lease, and that a finished one does not change.
fn attempt(old: &Execution, new: &Execution) -> Result<(), Violation> {
    let rule = |holds, rule| ensure(new, holds, rule);
    if new.total_attempt_count == old.total_attempt_count {
        return match (&old.attempt, &new.attempt) {
            (None, None) => Ok(()),
            (Some(before), Some(after)) => {
                rule(
                    before.attempt_id == after.attempt_id && before.index == after.index,
                    "an attempt keeps its id and index",
                )?;
                let is_blanked = new.is_erased() && before.blanked() == **after;
                rule(!before.lifecycle.is_terminal() || before == after || is_blanked, "an ended attempt never changes")
            }
            _ => rule(false, "an attempt comes only by being counted"),
        };
    }

    let ids = (old.attempt.as_ref().map(|a| a.attempt_id), new.attempt.as_ref().map(|a| a.attempt_id));
    rule(
        new.total_attempt_count == old.total_attempt_count + 1 && ids.0 != ids.1,
        "attempts come one at a time, each with an id of its own",
    )?;
    rule(new.lease_epoch > old.lease_epoch, "a new attempt has a new lease")
}

/// Checks how the counts of replays, retries and reclaims change.
fn counters(old: &Execution, new: &Execution, facts: &[Fact]) -> Result<(), Violation> {
    let rule = |holds, rule| ensure(new, holds, rule);
    let replayed = new.replay_count == old.replay_count.saturating_add(1);
    rule(replayed || new.replay_count == old.replay_count, "replays are counted one at a time")?;
    rule(
        facts.iter().filter(|fact| matches!(fact, Fact::Replayed { .. })).count() == usize::from(replayed),
        "a replay says so once",
    )?;

    let retried = new.vector().attempt_state() == AttemptState::PendingRetryAttempt && old.vector().is_active();
    let retries = if replayed || steps::restarts(old, new) { 0 } else { old.retry_count + u32::from(retried) };
    rule(new.retry_count == retries, "retries are counted one at a time and start over with a replay")?;

    let reclaimed = lease_facts(facts, |what| matches!(what, LeaseFact::Reclaimed { .. })).0 == 1;
    // The count of reclaims in a row is reset by a replay, by an ordinary claim and by a newly stored step.
    let starts_over = replayed || lease_facts(facts, |what| matches!(what, LeaseFact::Acquired { .. })).0 == 1;
    let starts_over = starts_over || (new.lease_reclaim_count == 0 && steps::stores_step(old, new));
    let reclaims = if starts_over { 0 } else { old.lease_reclaim_count + u32::from(reclaimed && old.costs_reclaim()) };
    rule(new.lease_reclaim_count == reclaims, "reclaims are counted one at a time")?;
    rule(!reclaimed || new.total_attempt_count == old.total_attempt_count + 1, "a reclaim starts a new attempt")
}

/// Checks that an end is logged exactly once, and that only a replay reopens a finished execution.
fn ending(old: &Execution, new: &Execution, facts: &[Fact]) -> Result<(), Violation> {
    let rule = |holds, rule| ensure(new, holds, rule);
    let ended = !old.vector().is_terminal() && new.vector().is_terminal();
    let ends_logged = facts.iter().filter(|fact| matches!(fact, Fact::Completed { .. })).count();
    let facts_agree = facts.iter().all(|fact| match fact {
        Fact::Completed { outcome, flow_id, .. } => {
            (*outcome, *flow_id) == (new.vector().terminal_outcome(), new.flow_id)
        }
        _ => true,
    });
    rule(ends_logged == usize::from(ended) && facts_agree, "an end is told once, with its outcome and its flow")?;
    rule(
        !old.vector().is_terminal() || old.vector() == new.vector() || new.replay_count > old.replay_count,
        "only a replay moves an ended execution",
    )?;
    rule(new.replay_count == old.replay_count || old.vector().is_terminal(), "only an ended execution is replayed")
}

/// Checks when an execution may be claimed or woken, and that a change of priority is logged.
fn queue(old: &Execution, new: &Execution, facts: &[Fact]) -> Result<(), Violation> {
    let rule = |holds, rule| ensure(new, holds, rule);
    let claimed = new.vector().is_active() && new.lease_epoch > old.lease_epoch;
    rule(
        !claimed || old.vector().is_eligible() || old.vector().is_reclaimable(),
        "only an eligible execution is claimed, only a lost one reclaimed",
    )?;
    // A claim continues an interrupted attempt. It starts a new one only after a lost lease, or if the last run was
    // stopped after it had streamed output.
    rule(
        !claimed
            || old.vector().attempt_state() != AttemptState::AttemptInterrupted
            || old.vector().is_reclaimable()
            || new.total_attempt_count == old.total_attempt_count
            || (old.has_stream() && old.attempt.as_deref().is_some_and(Attempt::was_cut_off)),
        "an interrupted attempt goes on, it is not replaced",
    )?;

    let delayed = old.vector().eligibility_state() == EligibilityState::NotEligibleUntilTime;
    let woke = (delayed || old.delay_until.is_some()) && new.vector().is_eligible();
    rule(
        !woke
            || old.delay_until.is_some_and(|until| until <= new.last_transition_at)
            || steps::fills_park(old, new)
            || steps::is_held_back(old),
        "nothing wakes before its time",
    )?;

    let changes_logged = facts.iter().filter(|fact| matches!(fact, Fact::PriorityChanged { .. })).count();
    rule(changes_logged == usize::from(old.priority != new.priority), "a change of priority is told once")
}
