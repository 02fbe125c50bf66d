//! Explains what an execution's journal and its relatives show, and advises on how to replay it. A `Review` is the
//! summary of a journal. Each result is a `Blocker`, with a sentence for the operator and usually a command that helps.
//!
//! The relatives are its parent, its children, and an earlier execution with the same key or schedule, which must
//! settle first. [`crate::steps`] explains how a failed workflow unwinds.

use super::review::{NAMED_MAX, Review, further_undos};
use super::{APPLICATION, Blocker, Cause, ENGINE, Explanation, OPERATOR, WORKER};
use crate::command::CommandSource;
use crate::flow::name_list;
use crate::ids::{ExecutionId, LaneId};
use crate::mailbox::{Mailbox, MailboxAddress};
use crate::record::Attempt;
use crate::record::Execution;
use crate::record::limits::Total;
use crate::state::PublicState;
use crate::steps::{ChildRole, Journal};
use std::sync::Arc;

/// The facts from an execution's journal, its relatives and the catalogue.
#[derive(Clone, Debug, Default)]
pub struct Tree {
    /// A summary of its whole journal if [`needs_review`], or of the last entries while it is parked.
    pub review: Review,
    /// The execution that has its parent's id. After a deletion, that may be an unrelated one.
    pub parent: Option<Arc<Execution>>,
    /// The execution that it waits for as a successor, with the last entries of that one.
    pub predecessor: Option<(Arc<Execution>, Review)>,
    /// Open descendants that its unwinding does not reach, because their parents have completed.
    pub descendants: Vec<Arc<Execution>>,
    /// Ended descendants with a failed undo.
    pub unreversed: Vec<ExecutionId>,
    /// The other lanes in which its kind is declared or served.
    pub other_lanes: Vec<LaneId>,
    /// The limits of its quota policy across all quota keys.
    pub total: Option<Total>,
    /// Its mailbox.
    pub mailbox: Option<Arc<Mailbox>>,
    /// The explanation of the first message in its mailbox, if it waits behind that message.
    pub front: Option<Explanation>,
    /// An open child that is a message, with its mailbox.
    pub asked: Option<(ExecutionId, MailboxAddress)>,
    /// An open child in another partition whose creation or result is still on its way.
    pub in_transit: Option<ExecutionId>,
}

/// Returns true if the execution has finished without success, which includes a cancellation and an expiry.
pub fn has_failed(execution: &Execution) -> bool {
    execution.is_lost()
}

/// Returns true if an explanation needs the execution's whole journal.
///
/// Even a completed execution can have unread messages, abandoned steps and rejected children.
pub fn needs_review(execution: &Execution) -> bool {
    execution.vector().is_terminal()
}

/// Returns true if a child or an undo runs again through its parent, and not by its own replay.
pub(super) fn is_up_to_parent(execution: &Execution, tree: &Tree) -> bool {
    let (Ok(Some(link)), Some(parent)) = (execution.parent(), &tree.parent) else { return false };
    // A parent that has restarted since the spawn, or another execution with the same id, no longer takes the child's
    // result.
    parent.journal().is_ok_and(|journal| journal.is_some_and(|journal| link.is_heard_by(parent, &journal)))
        && match link.role {
            // The replay of a failed parent resumes the child, and also takes its result.
            ChildRole::Attached => parent.vector().public_state() != PublicState::Completed,
            ChildRole::Undo => !has_failed(parent),
            ChildRole::Detached => false,
        }
}

/// Returns the blocker of a finished execution that is still cancelling its children or running its undos.
pub(super) fn unwinding(execution: &Execution, review: &Review) -> Option<Blocker> {
    let steps = |detail| Blocker::new(Cause::Unwinding, ENGINE, detail).help(&["steps", &execution.id.plain()]);
    match execution.journal() {
        Ok(journal) => journal.filter(Journal::is_unwinding).map(|journal| match review.open_undo() {
            Some(undo) => {
                let id = undo.id.plain();
                steps(format!(
                    "it is running the undo {id} of step {:?}; you can replay it once all undos have finished",
                    undo.step
                ))
                .help(&["explain", &id])
            }
            None => steps(format!(
                "it is cancelling its children and running its undos ({} unfinished); \
                 you can replay it once they have finished",
                journal.open_children
            )),
        }),
        Err(error) => Some(steps(error.to_string())),
    }
}

/// Returns true if somebody other than its worker cancelled the execution while its handler was running.
fn was_running_at_cancel(execution: &Execution) -> bool {
    let is_foreign = execution.cancelled_by.as_deref().is_some_and(|by| !CommandSource::parse(by).is_worker());
    let was_running = |attempt: &Attempt| attempt.suspended_at.is_none() && attempt.ended_at == execution.completed_at;
    is_foreign && execution.attempt.as_deref().is_some_and(was_running)
}

/// Returns the blocker for a lease that is kept after a cancellation or timeout, while its handler may still run.
fn lingering(execution: &Execution) -> Option<Blocker> {
    Some(match execution.lingers_until().transpose()? {
        Ok(until) => {
            let detail = "its handler may still be running; \
                          undos, retries and successors start once the worker releases the lease";
            Blocker::new(Cause::LeaseLingers, WORKER, detail).until(Some(until))
        }
        Err(error) => Blocker::new(Cause::Blocked, OPERATOR, error.to_string()),
    })
}

/// Returns the blocker of an execution that waits for its predecessor to settle.
pub(super) fn predecessor(tree: &Tree) -> Option<Blocker> {
    let (holder, review) = tree.predecessor.as_ref()?;
    let undo = review.open_undo();
    let lingers_until = lingering(holder).and_then(|lease| lease.changes_at).map(|at| at.0);
    let state = match undo {
        Some(undo) => {
            format!("is running the undo {} of step {:?}; cancel that undo to skip it", undo.id.plain(), undo.step)
        }
        None if lingers_until.is_some() => "has ended, although its handler may still be running".to_owned(),
        None if holder.vector().is_terminal() => "still has to cancel its children or run its undos".to_owned(),
        None => format!("is {}", holder.vector().public_state()),
    };
    let detail = format!("it starts after {}, which {state}", holder.id.plain());
    let next = undo.map_or(holder.id, |undo| undo.id).plain();
    Some(Blocker::new(Cause::WaitsForPredecessor, WORKER, detail).until(lingers_until).help(&["explain", &next]))
}

/// Adds the warnings, the advice on a replay, and hints at a mistyped topic or lane.
pub(super) fn add(execution: &Execution, tree: &Tree, explanation: &mut Explanation) {
    let review = &tree.review;
    let id = execution.id.plain();
    let see_steps = |cause, owner, detail| Blocker::new(cause, owner, detail).help(&["steps", &id]);

    add_hints(tree, &mut explanation.blockers);
    explanation.warnings.extend(review.refusals().map(|text| see_steps(Cause::StepRefused, APPLICATION, text)));
    if !execution.vector().is_terminal() {
        explanation.blockers.extend(lingering(execution));
        return;
    }

    if was_running_at_cancel(execution) {
        let detail = "it was cancelled while its handler was running, \
                      so any side effects after its last stored step are unknown";
        explanation.warnings.push(see_steps(Cause::CancelMetHandler, APPLICATION, detail.to_owned()));
    }

    if has_failed(execution) {
        advise(execution, tree, explanation);
        explanation.blockers.extend(lingering(execution));
        warn_of_failed_undos(&id, tree, &mut explanation.warnings);
    } else if let Some(names) = review.abandoned_effects() {
        let detail = format!(
            "its handler gave up on {names}, which took effect anyway; \
             nothing was undone, because the execution succeeded"
        );
        explanation.warnings.push(see_steps(Cause::EffectLeft, APPLICATION, detail));
    }

    // These apply whatever the outcome was.
    explanation.warnings.extend(review.untaken().map(|(count, topics)| {
        let detail = format!("it ended with {count} unread message{} on {topics}", if count == 1 { "" } else { "s" });
        see_steps(Cause::MessagesUntaken, APPLICATION, detail)
    }));
    explanation.warnings.extend(tree.descendants.iter().take(NAMED_MAX).map(|open| {
        let id = open.id.plain();
        let kind = &open.spec.kind;
        let detail = format!(
            "its descendant {id} ({kind}) was not cancelled, because that descendant's parent had already completed"
        );
        Blocker::new(Cause::DescendantOpen, OPERATOR, detail).help(&["cancel", &id])
    }));
    explanation.warnings.extend(review.unchecked(None).map(|text| see_steps(Cause::JournalUnchecked, OPERATOR, text)));
}

/// Extends the blockers that a typo may have caused: a message sent to another topic, or a task sent to the wrong lane.
fn add_hints(tree: &Tree, blockers: &mut [Blocker]) {
    let lanes = name_list(tree.other_lanes.iter().map(ToString::to_string), tree.other_lanes.len());
    for blocker in blockers {
        blocker.detail.extend(match Cause::parse(&blocker.cause) {
            Some(Cause::WaitsForMessage) => {
                tree.review.untaken().map(|(_, topics)| format!("; it has unread messages on {topics}"))
            }
            Some(Cause::NoWorker | Cause::NoWorkerForKind) if !lanes.is_empty() => {
                Some(format!("; workers handle this kind of task in lane {lanes}"))
            }
            _ => None,
        });
    }
}

/// Adds a warning for each failed undo of the execution `id`, and for each descendant that has one.
fn warn_of_failed_undos(id: &str, tree: &Tree, warnings: &mut Vec<Blocker>) {
    let replay = |(undo, text): (ExecutionId, String)| {
        Blocker::new(Cause::UndoFailed, OPERATOR, text).help(&["replay", &undo.plain()])
    };
    let mut undos = tree.review.failed_undos(None).map(replay);
    warnings.extend(undos.by_ref().take(NAMED_MAX));
    let further = further_undos(undos.len());
    warnings.extend(further.map(|text| Blocker::new(Cause::UndoFailed, OPERATOR, text).help(&["steps", id])));

    warnings.extend(tree.unreversed.iter().take(NAMED_MAX).map(|id| {
        let detail = format!("an undo of its descendant {} has failed, so that step is not reversed", id.plain());
        Blocker::new(Cause::DescendantUnreversed, OPERATOR, detail).help(&["explain", &id.plain()])
    }));
}

/// Warns if a plain replay would be refused, and replaces it in the first blocker, which carries the suggested command.
fn advise(execution: &Execution, tree: &Tree, explanation: &mut Explanation) {
    let review = &tree.review;
    let hazards = review.hazards(None);
    if execution.is_erased() || hazards.is_empty() {
        return;
    }

    explanation.replay_from = review.replay_from();
    let detail =
        format!("a plain replay is refused, because it {}; {}", hazards.join(", and "), review.remedy(execution.id));
    let warning = Blocker::new(Cause::ReplaySkipsSteps, OPERATOR, detail);
    // A failed undo has its own warning.
    if hazards.len() > usize::from(review.failed_undo().is_some()) {
        explanation.warnings.push(warning.help(&["steps", &execution.id.plain()]));
    }

    // Suggest nothing if any replay would be rejected: the blocker has no command then, or the parent is still open.
    let is_awaited = is_up_to_parent(execution, tree) && !tree.parent.as_deref().is_some_and(has_failed);
    if let Some(end) = explanation.blockers.first_mut().filter(|end| end.command.is_some() && !is_awaited) {
        let words = review.next_command(execution.id);
        *end = end.clone().help(&words.iter().map(String::as_str).collect::<Vec<_>>());
    }
}
