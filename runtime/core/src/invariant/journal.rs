//! Checks that a workflow's journal is complete, and that a child agrees with its parent. Unlike the other invariants,
//! these are also compiled into the server, for the operation `check_journals`.
//!
//! A child that is [posted](crate::steps) may be in another partition than its parent, so the two learn about each
//! other with a delay.

use super::{Violation, ensure, readable};
use crate::record::Execution;
use crate::steps::ChildRole;

/// Checks that no journal entry is missing, and that the journal's timer exists exactly if the execution says so.
///
/// `seqs` has the numbers of all stored entries, in order. `has_timer` is true if the store has the timer that
/// continues the journal's background work.
///
/// # Errors
///
/// The first rule that does not hold.
pub fn check_journal(execution: &Execution, seqs: &[u64], has_timer: bool) -> Result<(), Violation> {
    let journal = readable(execution, execution.journal())?.unwrap_or_default();
    // The first `trimmed` entries were deleted after a restart of the workflow.
    let is_whole = seqs.iter().copied().eq(journal.trimmed + 1..=journal.length);
    ensure(execution, is_whole || execution.is_being_removed(), "a journal has each entry up to its length")?;
    ensure(execution, has_timer == journal.has_timer, "a journal's timer is stored exactly while its head says so")
}

/// Checks a child against the execution that has its parent's id.
///
/// # Errors
///
/// The first rule that does not hold.
pub fn check_child(child: &Execution, parent: Option<&Execution>) -> Result<(), Violation> {
    let Some(link) = readable(child, child.parent())? else { return Ok(()) };
    ensure(child, child.is_posted() || link.id.home() == child.id.home(), "a child lies in its parent's partition")?;
    // A parent with another creation time is an unrelated execution that has reused the id.
    let Some(parent) = parent.filter(|parent| parent.spec.created_at == link.created_at) else { return Ok(()) };
    let journal = readable(parent, parent.journal())?.unwrap_or_default();
    ensure(child, link.seq <= journal.length, "a child's spawn is in its parent's journal")?;
    // The parent awaits a child that has not reported its outcome, is not detached, and whose outcome it still accepts.
    let is_awaited = !link.is_reported && link.role != ChildRole::Detached && link.is_heard_by(parent, &journal);
    // A posted child may not have heard yet that its parent has stopped waiting.
    ensure(child, !is_awaited || child.is_posted() || journal.open_children > 0, "a parent counts its open children")
}
