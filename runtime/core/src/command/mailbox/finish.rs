//! `finish_messages`: stores the outcome of an actor's method calls in one commit.
//!
//! A worker holds a lease on the first message in the mailbox, the front, and may also run the next ones, its
//! followers. Their results, the actor's new state, the messages they send and their reminders are stored together or
//! not at all.
//!
//! The messages that a method sends here are *tells*: it does not wait for their results. A method that returns an
//! error *rejects* its message. The worker sets `pure` if the methods used no steps and touched nothing outside their
//! actor, and only then may the next task carry followers.

use super::ending::{begin, end};
use super::enrol::check_size;
use super::{Sender, open, reminders, state};
use crate::command::create::seeds;
use crate::command::leases::fencing::{self, OnExpiry};
use crate::command::{CommandSource, CreateExecution, CreateOutcome, ExecutionRule, posts};
use crate::decision::{Context, Rejection};
use crate::erasure::tell_uuid;
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::mailbox::{
    FINISH_BYTES_MAX, FINISH_ITEMS_MAX, FOLLOWERS_MAX, FinishMessages, FinishOutcome, FinishedMessage, MailboxAddress,
    Message, MessagesFinished, OnFailure, TELL_BYTES_MIN, may_follow,
};
use crate::record::{PostBody, RecordKey};
use crate::state::PublicState;
use crate::steps::JsonText;
use crate::view::View;
use std::sync::Arc;

/// Tracks the messages that the actor sends to itself in one `finish_messages` call.
struct OwnTells {
    count: usize,
    /// The queue position for the next one: after the finished messages, and before all waiting ones.
    position: usize,
}

impl FinishMessages {
    /// Checks the sizes and the shape of the call. It reads no stored state.
    fn check(&self) -> Result<(), EngineError> {
        let size = |json: &Option<JsonText>| json.as_ref().map_or(0, |json| json.bytes().len());
        let mut reminder_changes = 0;
        let mut bytes = size(&self.state);
        let mut rejection_has_effects = false;
        for message in &self.messages {
            check_size("result", size(&message.result))?;
            let effects = message.tells.len() + message.reminders.len();
            rejection_has_effects |=
                message.rejected.is_some() && (effects > 0 || message.forget_all || message.result.is_some());
            reminder_changes += message.reminders.len();
            bytes += size(&message.result);
            bytes += message.requests().map(|request| request.size().max(TELL_BYTES_MIN)).sum::<usize>();
        }

        let changes_state = self.state.is_some() || self.delete;
        let detail = if self.messages.first().is_none_or(|first| first.execution_id != self.execution_id) {
            "messages: the first entry must be the claimed message, whose id is in execution_id".to_owned()
        } else if self.messages.len() > FOLLOWERS_MAX + 1 {
            format!(
                "messages: got {}, but one call can finish only the claimed message and {FOLLOWERS_MAX} more",
                self.messages.len()
            )
        } else if rejection_has_effects
            || (changes_state && self.messages.iter().all(|message| message.rejected.is_some()))
        {
            "messages: a rejected message cannot change anything; leave out its result, tells, reminders and state"
                .to_owned()
        } else if self.state.is_some() && self.delete {
            "state and delete: give only one".to_owned()
        } else if reminder_changes > FINISH_ITEMS_MAX {
            format!(
                "{reminder_changes} reminder changes exceed the limit of {FINISH_ITEMS_MAX} per commit; \
                 make the remaining changes in a later message"
            )
        } else if bytes > FINISH_BYTES_MAX {
            format!(
                "the output of these messages has {bytes} bytes, but the limit is {FINISH_BYTES_MAX} per commit; \
                 send the rest from a later message"
            )
        } else {
            return Ok(());
        };
        Err(EngineError::invalid_input(detail))
    }

    /// Stages the tells and reminders of one message.
    fn send(
        &self,
        view: &mut View<'_>,
        context: &Context,
        (finished, address): (&FinishedMessage, &MailboxAddress),
        own: &mut OwnTells,
    ) -> Result<(), Rejection> {
        let sender = view.execution(finished.execution_id)?;
        let uuid = |index| tell_uuid(self.fence.lease_id, sender.id, index);
        let mut partitions = Vec::new();
        let config = view.partitions();

        for (index, tell) in finished.tells.iter().enumerate() {
            let create =
                CreateExecution::requested(tell, Sender::Execution(&sender), OnFailure::Pause, uuid(index), &config)?;
            let seed = Some(seeds::of_tell(&sender, index, &create)?);
            partitions.push(create.execution_id.partition());

            let is_own = create.mailbox()?.is_some_and(|to| (&to.name, &to.key) == (&address.name, &address.key));
            if !is_own {
                // Work for anyone else travels in a post. It names the sender, so that an erasure of the new message
                // can report that the sender may hold the same data.
                let body = PostBody::Tell { create: posts::encode(&create, seed)?, sender: sender.id };
                view.post(create.execution_id, context.now, body);
                continue;
            }

            // A message to the actor itself is created in this commit. Each adds several rows, so those beyond the
            // limit are posted too.
            if own.count == FINISH_ITEMS_MAX {
                posts::create(view, &create, seed, context.now)?;
                continue;
            }

            own.count += 1;
            let is_new = matches!(create.create_seeded(view, context, seed)?, CreateOutcome::Created { .. });
            // It goes ahead of the waiting messages, unless its sender did so too (`has_cut_in`). Otherwise an actor
            // that keeps sending to itself would starve other senders.
            if is_new && sender.message()?.is_some_and(|message| !message.has_cut_in) {
                move_up(view, context, create.execution_id, own.position)?;
                own.position += 1;
            }
        }

        if !partitions.is_empty() {
            // Record the tells, so that an erasure of the sender can report that they may hold the same data.
            let mut next = Arc::unwrap_or_clone(view.execution(sender.id)?);
            next.note_tells(self.fence.lease_id, partitions)?;
            view.put_execution(Arc::new(next));
        }

        // Derive the reminders' id from an index that no tell can have.
        reminders::change(view, context, (&sender, address), finished, uuid(usize::MAX))
    }
}

/// Moves a waiting message ahead of others, to the position `at` in its mailbox.
pub(super) fn move_up(view: &mut View<'_>, context: &Context, id: ExecutionId, at: usize) -> Result<(), EngineError> {
    let mut next = Arc::unwrap_or_clone(view.execution(id)?);
    let Some(message) = next.message()? else { return Ok(()) };

    let mut mailbox = open(view, &message.address);
    mailbox.remove(view, id, message.page.unwrap_or_default())?;
    mailbox.insert(at, id);
    next.set_extension(&Message { has_cut_in: true, ..message })?;
    view.put_execution(Arc::new(next));
    mailbox.close(view, context.now)
}

impl ExecutionRule for FinishMessages {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn further_keys(&self) -> Vec<RecordKey> {
        let followers = self.messages.iter().skip(1).take(FOLLOWERS_MAX);
        followers.map(|message| RecordKey::Execution(message.execution_id.uuid())).collect()
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<MessagesFinished, Rejection> {
        self.check()?;
        let id = self.execution_id;
        let fence = self.fence.into();
        let now = context.now;
        let front = view.execution(id)?;
        let mut finished = MessagesFinished { outcome: FinishOutcome::Finished, stored: None, warnings: Vec::new() };
        let Some(Message { address, .. }) = front.message()?.filter(|message| message.is_actor) else {
            return Err(EngineError::invalid_input(format!(
                "{id} is not a message to an actor; call `complete` instead of `finish_messages`"
            ))
            .into());
        };

        // A retry of a call that was already stored succeeds without changes.
        let has_finished = front.vector().public_state() == PublicState::Completed || front.is_rejected();
        if has_finished && fencing::ended_under(&front, &fence) {
            return Ok(finished);
        }
        let held = fencing::validate(view, context, id, &fence, &CommandSource::LeaseHolder, OnExpiry::Mark)?;

        // An operator may have edited the state, or a follower may have been cancelled, while the worker ran.
        let mut mailbox = open(view, &address);
        let stored = state::read(view, &address);
        // `mailbox.first` lists the ids at the start of the queue, beginning with the front.
        let followers_match = self.messages.iter().enumerate().skip(1).all(|(at, message)| {
            mailbox.first.get(at) == Some(&message.execution_id)
                && view
                    .find_execution(message.execution_id)
                    .is_some_and(|next| may_follow(&mailbox, &front, &next, now))
        });
        if stored.version != self.version || !followers_match {
            return Ok(MessagesFinished { outcome: FinishOutcome::Stale, stored: Some(stored), ..finished });
        }

        // Store the new state. The lease's id serves as its version.
        if let Some(json) = &self.state {
            mailbox.store(view, json, (self.schema, self.fence.lease_id.as_uuid()), now)?;
        } else if self.delete {
            mailbox.remove_state(view);
        }
        // After pure methods, the next task may carry twice as many followers as this call had messages.
        mailbox.batch = self.pure.then(|| (id, (2 * self.messages.len()).min(FOLLOWERS_MAX) as u8));
        mailbox.close(view, now)?;

        // Finish each message in order. A follower was never claimed, so it first needs an attempt and a fence.
        let mut own = OwnTells { count: 0, position: self.messages.len() };
        for message in &self.messages {
            let execution_id = message.execution_id;
            let fence = if execution_id == id { fence } else { begin(view, context, execution_id, Some(&held.lease))? };
            end(view, context, message, fence)?;
            self.send(view, context, (message, &address), &mut own)?;
        }

        if self.messages.iter().any(|message| !message.reminders.is_empty()) {
            finished.warnings.extend(open(view, &address).reminder_warning());
        }
        Ok(finished)
    }
}
