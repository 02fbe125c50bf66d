//! Keeps the order of a bulk replay in a mailbox that a [poison message](crate::mailbox) has paused.
//!
//! A replayed poison returns to the front of the queue, while any other replayed message joins the end. If a bulk job
//! replays the poison and an older message, the older one would thus run last. So it is moved to the front, and the
//! poison later returns directly behind it.

use super::finish::move_up;
use super::open;
use super::queue::{must_run_first, replayed_ahead};
use crate::decision::Context;
use crate::error::EngineError;
use crate::record::Execution;
use crate::record::bulk::BulkJob;
use crate::view::View;

/// The maximum number of messages to move ahead of a poison, because the mailbox's own record lists them all.
const AHEAD_MAX: usize = 256;

/// Moves a message that a job has just replayed to the front, if the job will also replay a newer poison.
pub(in crate::command) fn keep_ahead_of_poison(
    view: &mut View<'_>,
    context: &Context,
    job: &BulkJob,
    replayed: &Execution,
) -> Result<(), EngineError> {
    let Some(message) = replayed.message()? else { return Ok(()) };
    let mut mailbox = open(view, &message.address);
    let Some(poison) = mailbox.poison().and_then(|id| view.find_execution(id)) else { return Ok(()) };
    // The replay may not have queued the message yet. An undo that is sent to a mailbox stays finished until its
    // parent, which can be in another partition, has agreed to the replay.
    let has_joined = !view.execution(replayed.id)?.vector().is_terminal();
    if !(has_joined && job.order.filter.matches(&poison) && replayed.arrived_before(&poison)) {
        return Ok(());
    }

    // Change only this copy of the mailbox, so that the message is not counted as being ahead of itself.
    mailbox.first.retain(|id| *id != replayed.id);
    let position = replayed_ahead(view, &mailbox, &poison);
    // Refuse if the order cannot be kept. No message may overtake a poison whose finished steps depend on the actor's
    // current state.
    if must_run_first(&poison) || position >= AHEAD_MAX {
        return Err(EngineError::invalid_input(format!(
            "this message would run after the newer message {}, which has paused the mailbox; \
             replay it again to accept that order",
            poison.id
        )));
    }
    move_up(view, context, replayed.id, position)
}
