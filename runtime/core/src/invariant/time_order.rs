//! Checks that stored times are in a plausible order, for example that no execution changes before it is created.
//!
//! These checks are separate from the other invariants, because they do not hold if the store's clock has moved back.
//! Only tests run them.

use super::{Violation, ensure};
use crate::decision::ChangeSet;
use crate::record::{Execution, Record, WaitRecord, Waits};

/// Checks the order of all times that one decision writes.
///
/// # Errors
///
/// The first rule that does not hold.
pub fn check_time_order(set: &ChangeSet) -> Result<(), Violation> {
    for change in &set.changes {
        if let (Some(Record::Execution(old)), Some(Record::Execution(new))) = (&change.old, &change.new) {
            let holds =
                old.last_mutation_at <= new.last_mutation_at && old.last_transition_at <= new.last_transition_at;
            ensure(new, holds, "time does not run backwards")?;
        }
        match &change.new {
            Some(Record::Execution(execution)) => check_execution_times(execution)?,
            Some(Record::Wait(WaitRecord::Waits(waits))) => check_waits_times(waits)?,
            _ => {}
        }
    }
    Ok(())
}

/// Checks the order of the times of an execution.
///
/// # Errors
///
/// The first rule that does not hold.
pub fn check_execution_times(execution: &Execution) -> Result<(), Violation> {
    let times = [execution.spec.created_at, execution.last_transition_at, execution.last_mutation_at];
    ensure(execution, times.is_sorted(), "creation, transition and mutation follow in this order")?;
    let holds = execution.lease.as_ref().is_none_or(|lease| lease.acquired_at <= lease.last_renewed_at);
    ensure(execution, holds, "a lease is renewed after it was issued")
}

/// Checks the order of the times of the last suspension.
///
/// # Errors
///
/// The rule that does not hold.
pub fn check_waits_times(waits: &Waits) -> Result<(), Violation> {
    if let Some(suspension) = &waits.current
        && let Some(closed) = suspension.closed.as_ref().filter(|closed| closed.at < suspension.created_at)
    {
        return Err(Violation {
            execution_id: waits.execution_id,
            rule: "a suspension is closed after it was made",
            detail: format!("made at {}, closed at {}", suspension.created_at, closed.at),
        });
    }
    Ok(())
}
