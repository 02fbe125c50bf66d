//! Completes a [yield](super::yields): moves the asks that a deadlocked message blocked ahead of it, and replays it.
//!
//! [Asks](crate::mailbox) can form a cycle. The mailbox's [front](crate::mailbox) breaks that cycle: it undoes its
//! steps, lets the blocked asks run, and then runs again.

use super::open;
use super::step_results::keeps_result;
use crate::command::ReplayExecution;
use crate::command::controls::replay_choice::Selection;
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::mailbox::{Mailbox, Message, YIELDED, Yields};
use crate::record::Execution;
use crate::view::{Need, View};
use std::sync::Arc;

/// Moves the `asks` that are still waiting to the start of the queue, in the order in which they were sent.
///
/// Returns false if none is waiting.
fn let_pass(view: &mut View<'_>, mailbox: &mut Mailbox, asks: &[ExecutionId]) -> Result<bool, EngineError> {
    // Find the asks that are still queued. A long queue is stored in pages, and `page` is where an ask was added.
    view.expect(asks.iter().copied().map(Need::execution));
    let mut waiting = Vec::new();
    for id in asks {
        let Some(ask) = view.find_execution(*id).filter(|ask| ask.is_behind_in_mailbox()) else { continue };
        let Some(page) = ask.message()?.and_then(|message| message.page) else { continue };
        waiting.push((ask.spec.created_at, ask.parent()?.map(|link| link.seq), ask.id, page));
    }

    // Sort by creation time, and then by the position of the ask in its sender's journal.
    waiting.sort_unstable();
    for (position, (.., id, page)) in waiting.iter().enumerate() {
        mailbox.remove(view, *id, *page)?;
        mailbox.insert(position, *id);
    }
    Ok(!waiting.is_empty())
}

/// Moves the blocked asks ahead of the message `id`, which has failed and run its undos, and replays that message.
pub(in crate::command) fn give_way(view: &mut View<'_>, context: &Context, id: ExecutionId) -> Result<(), Rejection> {
    let mut next = Arc::unwrap_or_clone(view.execution(id)?);
    let Some(mut message) = next.message()? else { return Ok(()) };
    let yields = next.yields();
    let mut mailbox = open(view, &message.address);

    // The replay reuses the results of steps that were not undone. They are valid only for the actor's current state,
    // so remember its version.
    let is_bound = message.is_actor && (yields.keeps_result || keeps_result(view, &next, yields.length)?);
    message.version = is_bound.then(|| mailbox.version(view));

    // Count the consecutive yields that let no ask pass. After too many, the message stops yielding.
    let futile = if let_pass(view, &mut mailbox, &yields.asks)? { 0 } else { yields.futile + 1 };
    // The new front has not been unblocked yet. `close` does that.
    mailbox.is_free = false;
    mailbox.close(view, context.now)?;

    // Record this yield, and clear the asks that it has handled.
    let length = next.journal()?.map_or(0, |journal| journal.length);
    let count = yields.count.saturating_add(1);
    next.set_extension(&Yields { length, count, futile, keeps_result: is_bound, ..Yields::default() })?;
    next.set_extension::<Message>(&message)?;

    let reason = Some(YIELDED.to_owned());
    let replay = ReplayExecution { requested_by: Some("engine".to_owned()), reason, ..ReplayExecution::new(id) };
    replay.reopen(view, context, &next, Selection::Included)?;
    // Unlike an operator's replay, it still has its deadline.
    let reopened = Execution { deadline_at: next.deadline_at, ..(*view.execution(id)?).clone() };
    view.put_execution(Arc::new(reopened));
    Ok(())
}
