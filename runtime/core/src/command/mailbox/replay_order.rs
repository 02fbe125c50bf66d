//! Keeps the order of a bulk replay in a mailbox that a failed message has paused.
//!
//! That message, the poison, returns to the front, while any other replayed message joins the end. So the older
//! messages of the same job are moved to the front, and the poison returns directly behind them.

use super::finish::move_up;
use super::open;
use crate::decision::Context;
use crate::error::EngineError;
use crate::mailbox::Mailbox;
use crate::record::Execution;
use crate::record::bulk::BulkJob;
use crate::view::View;

/// The most messages that are moved ahead of a poison. The mailbox's own record lists them all.
const AHEAD_MAX: usize = 256;

/// Returns true if the finished steps of a message are valid only while no other message changes the actor's state.
fn must_run_first(poison: &Execution) -> bool {
    matches!(poison.message(), Ok(Some(message)) if message.version.is_some())
}

/// Counts the messages at the front that a bulk job has replayed, and that run before the poison.
pub(super) fn replayed_ahead(view: &mut View<'_>, mailbox: &Mailbox, poison: &Execution) -> usize {
    if must_run_first(poison) {
        return 0;
    }

    let is_ahead = |message: &Execution| {
        let is_from_job = message.extras.get().is_some_and(|extras| extras.bulk_id.is_some());
        is_from_job && message.replay_count > 0 && message.arrived_before(poison)
    };
    // A record that is not loaded yet does not end the count, so that one load fetches them all.
    mailbox.first.iter().take_while(|id| view.find_execution(**id).is_none_or(|message| is_ahead(&message))).count()
}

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
    // A posted undo stays ended until its parent has agreed to the replay.
    let has_joined = !view.execution(replayed.id)?.vector().is_terminal();
    if !(has_joined && job.order.filter.matches(&poison) && replayed.arrived_before(&poison)) {
        return Ok(());
    }

    mailbox.first.retain(|id| *id != replayed.id);
    let position = replayed_ahead(view, &mailbox, &poison);
    if must_run_first(&poison) || position >= AHEAD_MAX {
        return Err(EngineError::invalid_input(format!(
            "it would run after the newer message {}, which has paused the mailbox; replay it again to accept that",
            poison.id
        )));
    }
    move_up(view, context, replayed.id, position)
}
