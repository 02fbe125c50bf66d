//! Finishes the [front](crate::mailbox) of a mailbox without running it: either it duplicates an earlier message, or
//! its finished steps were computed from an older state of the actor.
//!
//! A timer does this, so that a long series of such messages is spread over many decisions.
//!
//! A duplicate repeats an earlier message's idempotency key, and is marked with `RepeatOf`. Steps can be outdated if
//! the message has let others run first to break a deadlock (see `yields.rs`).

use super::ending::{begin, end};
use super::{fail_unrun, open};
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::mailbox::{FinishedMessage, Mailbox, RepeatOf, STEPS_OUTDATED};
use crate::record::{AT_ONCE, BlobKey, BlobKind, Execution, ResultRef, StoredCommand, Timer};
use crate::search::last_error;
use crate::state::PublicState;
use crate::steps::{ChildRole, JsonText};
use crate::view::View;

/// The failure category of a duplicate whose original has no outcome to copy.
const REPEAT_UNANSWERED: &str = "repeat_unanswered";

impl Mailbox {
    /// Returns true if this front must not run.
    fn must_skip(&self, view: &mut View<'_>, front: &Execution) -> Result<bool, EngineError> {
        let seen_version = front.message()?.and_then(|message| message.version);
        Ok(front.has_extension::<RepeatOf>() || seen_version.is_some_and(|version| version != self.version(view)))
    }

    /// Sets the timer that ends a front which must not run, and then returns true.
    pub(super) fn ends_unrun(&self, view: &mut View<'_>, front: &Execution) -> Result<bool, EngineError> {
        if !self.must_skip(view, front)? {
            return Ok(false);
        }

        let name = [front.id.uuid().as_bytes(), b"unrun".as_slice()].concat();
        if view.get(&Timer::key_of(AT_ONCE, &name)).is_none() {
            view.set_timer(Timer::new(AT_ONCE, &name, StoredCommand::of(&EndUnrun { execution_id: front.id })?));
        }
        Ok(true)
    }
}

/// The timer command that finishes a message without running it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct EndUnrun {
    /// The first message in the mailbox.
    pub execution_id: ExecutionId,
}

impl PartitionRule for EndUnrun {
    fn subject(&self) -> Subject {
        Subject::Execution(self.execution_id)
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        let id = self.execution_id;
        let Some(front) = view.find_execution(id).filter(|front| front.is_behind_in_mailbox()) else { return Ok(()) };
        let Some(message) = front.message()? else { return Ok(()) };
        let mut mailbox = open(view, &message.address);
        if mailbox.front() != Some(id) || mailbox.pause.is_some() || !mailbox.must_skip(view, &front)? {
            return Ok(());
        }

        // Mark the front as unblocked, so that `close` does not set this timer again.
        mailbox.is_free = true;
        mailbox.close(view, on.context.now)?;

        if let Some(RepeatOf(first)) = front.extension()? {
            return Ok(answer_repeat(view, on.context, &front, first)?);
        }
        let reason = format!(
            "it yielded in a deadlock, and its finished steps rest on an earlier state of {}; \
             replay with --keep-steps, or with --from to repeat them",
            message.address
        );
        Ok(fail_unrun(view, on.context, id, STEPS_OUTDATED, reason)?)
    }
}

/// Gives a duplicate the outcome of the original, `first_id`, if its sender waits for it. Any other duplicate just
/// completes, as nobody reads its outcome.
fn answer_repeat(
    view: &mut View<'_>,
    context: &Context,
    repeat: &Execution,
    first_id: ExecutionId,
) -> Result<(), Rejection> {
    let mut finished = FinishedMessage::new(repeat.id);
    if repeat.parent()?.is_some_and(|link| link.role == ChildRole::Attached) {
        let first = view.find_execution(first_id);
        let Some(first) = first.filter(|first| first.has_ended_for_good() && !first.is_erased()) else {
            let reason =
                format!("its idempotency key belongs to {first_id}, which has not ended, or was removed or erased");
            return fail_unrun(view, context, repeat.id, REPEAT_UNANSWERED, reason);
        };

        if first.vector().public_state() != PublicState::Completed {
            let category = first.attempt.as_ref().and_then(|attempt| attempt.failure_category.as_deref());
            // A copied deadlock error is not a new deadlock, and must not make the sender yield.
            let category = category.filter(|_| !first.is_deadlocked()).unwrap_or(REPEAT_UNANSWERED);
            let error = last_error(&first).unwrap_or_else(|| first.vector().public_state().as_str());
            return fail_unrun(view, context, repeat.id, category, error.to_owned());
        }

        let result = match &first.result {
            Some(ResultRef::Inline(bytes)) => Some(bytes.clone().into()),
            Some(ResultRef::Stored(_)) => view.blob(BlobKey { execution: first_id.uuid(), kind: BlobKind::Result }),
            None => None,
        };
        finished.result = result.and_then(JsonText::new);
    }

    let fence = begin(view, context, repeat.id, None)?;
    end(view, context, &finished, fence)
}
