//! Runs a pure method in the task of its asker, if the actor is idle.
//!
//! A *pure* method is a plain function, so it cannot wait. The asker borrows the instance from the mailbox, calls the
//! function and gives the instance back. That saves the reply channel and two switches between tasks.
//!
//! Everything else stays with the actor's task: timers, stopping, and the restart after a panic. An instance with stored
//! state is never lent, because its replies wait for commits.

use super::delivery::Mode;
use super::envelope::{MessagePermit, Receipt, ReplyReceiver};
use super::mailbox::Mailbox;
use super::payload::{Message, Payload};
use super::response::method_failed;
use leasehold_backend::Clock;
use leasehold_contract::EngineResult;
use leasehold_fleet::panic_message;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The outcome of an asker's try to get its reply on this node.
pub(super) enum Tried {
    Replied(EngineResult<Payload>),
    /// The actor's task will send the outcome.
    Awaited(ReplyReceiver),
    Unsent(Message),
}

/// Runs a prepared call of a pure method, unless the actor is busy. `began` is the coarse time.
#[inline]
pub(super) fn call(mailbox: &Arc<Mailbox>, clock: &dyn Clock, message: Message, began: Duration) -> Tried {
    let Some((mut loan, status)) = mailbox.lend(&message) else { return Tried::Unsent(message) };

    let run =
        || mailbox.target.message_span(Mode::Ask).in_scope(|| loan.instance.call_pure(message.index, message.argument));
    let result = match catch_unwind(AssertUnwindSafe(run)) {
        Ok(result) => result,
        Err(panic) => {
            // The task replaces the instance and fails this ask, as after a panic in any other method.
            let (reply_to, reply) = oneshot::channel();
            let permit = MessagePermit::unbounded(mailbox.clone());
            let receipt = Receipt { reply_to: Some(reply_to), permit, later: None };
            loan.panic = Some(Box::new((panic_message(&*panic), receipt)));
            mailbox.give_back(loan, status, true);
            return Tried::Awaited(reply);
        }
    };

    let now = clock.coarse();
    mailbox.kind.counters.note_call(Some(result.is_ok()), now.saturating_sub(began));
    loan.called_at = Some(now);
    let needs_task = loan.instance.inputs().take_needs_task();
    mailbox.give_back(loan, status, needs_task);
    Tried::Replied(result.map_err(|error| method_failed(&error)))
}
