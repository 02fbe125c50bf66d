//! Checks the invariants of [`Journal`](crate::steps::Journal), the summary of a journal in the execution's record. It
//! also recognises the changes of a workflow that are exceptions to the invariants in `change.rs`. Only tests run these
//! checks.
//!
//! [`crate::steps`] explains restarts, and how a workflow unwinds: after a failure or a cancellation, it ends its
//! children and runs its undos. An execution is settled once it has ended and has nothing left to unwind.

use super::{Violation, ensure, readable};
use crate::capability::CapabilitySet;
use crate::record::{Execution, ExecutionSpec};
use crate::state::AttemptState;
use crate::state::EligibilityState;
use crate::steps::{Awaiting, Journal, Linger, NEVER, Predecessor, STEPS_2_CAPABILITY, STEPS_CAPABILITY};

/// Checks the journal's summary and the link to a parent against the execution that holds them.
pub(super) fn head(execution: &Execution) -> Result<(), Violation> {
    let vector = execution.vector();
    let journal = readable(execution, execution.journal())?;
    let rule = |holds, rule| ensure(execution, holds, rule);

    let is_settled = readable(execution, execution.is_settled())?;
    // `Linger` keeps a lease after its attempt has ended, because the handler may still be running.
    let is_cut_off = execution.is_lost() || vector.attempt_state() == AttemptState::PendingRetryAttempt;
    rule(
        is_cut_off || !execution.has_extension::<Linger>(),
        "a lease outlives its attempt only after an end without success or a timeout",
    )?;
    rule(!is_settled || !execution.has_extension::<Awaiting>(), "nothing waits for a settled execution")?;
    rule(!readable(execution, execution.owes_hook())?, "a settled failure has started its hook")?;
    let may_run = vector.is_eligible() || vector.is_active();
    rule(!may_run || !execution.has_extension::<Predecessor>(), "a successor runs after its predecessor")?;

    if let Some(link) = readable(execution, execution.parent())? {
        // A child reports to its parent once, when it first settles. After a replay, of itself or of a failed undo, it
        // can be unsettled although it has reported.
        let unwinds_again = vector.is_terminal() && execution.spec.requirements.contains(STEPS_2_CAPABILITY);
        rule(
            link.is_reported == is_settled || (link.is_reported && (execution.replay_count > 0 || unwinds_again)),
            "a child's first end is passed on once it has unwound",
        )?;
    }

    let Some(journal) = journal else { return Ok(()) };
    // A restart makes the entries before `floor` obsolete. Those up to `trimmed` have been deleted.
    rule(
        journal.trimmed < journal.floor && journal.floor <= journal.length + 1,
        "only entries below the floor are deleted",
    )?;
    rule(
        journal.last_write.is_none() || execution.spec.requirements.contains(STEPS_CAPABILITY),
        "a worker's write requires workers with steps",
    )?;

    // A parked execution waits for a time, or until its journal reaches a length. If an operator or a dependency also
    // blocks it, the state shows that cause instead.
    let is_park_valid = journal.park.as_ref().is_none_or(|park| match vector.eligibility_state() {
        EligibilityState::NotEligibleUntilTime => journal.length < park.until_length,
        state => matches!(state, EligibilityState::BlockedByOperator | EligibilityState::BlockedByDependencies),
    });
    rule(is_park_valid, "a park is kept only while it delays")?;
    rule(
        journal.is_unwinding() == execution.must_unwind(&journal, &readable(execution, execution.marks())?),
        "an end without success unwinds while a child or an undo is left",
    )?;
    rule(journal.has_timer || !execution.has_work(&journal), "a journal with work left has a timer")
}

/// Returns true if the two specs differ only in the capabilities that a journal makes an execution require.
pub(super) fn gains_capability(old: &Execution, new: &Execution) -> bool {
    let steps_2 = Some(STEPS_2_CAPABILITY).filter(|name| new.spec.requirements.contains(name));
    let gained = CapabilitySet::parse_required(old.spec.requirements.iter().chain([STEPS_CAPABILITY]).chain(steps_2));
    new.has_journal()
        && gained.is_ok_and(|requirements| *new.spec == ExecutionSpec { requirements, ..(*old.spec).clone() })
}

/// Returns true if the change has appended a step under a lease.
pub(super) fn stores_step(old: &Execution, new: &Execution) -> bool {
    let last = |execution: &Execution| execution.journal().ok().flatten().map_or(0, |journal| journal.last_step);
    old.vector().is_active() && last(new) > last(old)
}

/// Returns true if the change has appended a restart.
pub(super) fn restarts(old: &Execution, new: &Execution) -> bool {
    let last = |execution: &Execution| execution.journal().ok().flatten().map_or(0, |journal| journal.restarted_at);
    last(new) > last(old)
}

/// Returns true if only a predecessor delays the execution.
pub(super) fn is_held_back(execution: &Execution) -> bool {
    execution.has_extension::<Predecessor>() && execution.delay_until == Some(NEVER)
}

/// Returns true if the journal has grown to the length that ends the park of `old`.
pub(super) fn fills_park(old: &Execution, new: &Execution) -> bool {
    let (Ok(Some(old)), Ok(Some(new))) = (old.journal(), new.journal()) else { return false };
    old.park.is_some_and(|park| new.length >= park.until_length)
}

/// Checks that the journal's length, floor and count of deleted entries never decrease.
pub(super) fn change(old: &Execution, new: &Execution) -> Result<(), Violation> {
    let counters =
        |journal: Option<Journal>| journal.map_or([0; 3], |journal| [journal.length, journal.floor, journal.trimmed]);
    let before = counters(readable(old, old.journal())?);
    let after = counters(readable(new, new.journal())?);
    ensure(new, before.iter().zip(after).all(|(before, after)| *before <= after), "a journal is only appended to")
}
