//! `send_message`: appends a message to the journal of an execution that has not ended.
//!
//! This is how a client sends data to a running workflow, which receives it by its topic. Such a message is a journal
//! entry, and is unrelated to the messages in a mailbox.

use super::check;
use super::writer::JournalWriter;
use crate::command::leases::fencing;
use crate::command::{DEFAULT_MAX_SIGNALS_PER_EXECUTION, ExecutionRule};
use crate::decision::{Context, Rejection};
use crate::error::{EngineError, ValidationKind};
use crate::ids::ExecutionId;
use crate::record::RecordKey;
use crate::steps::{EntryKind, MESSAGE_BYTES_MAX, MessageKey, MessageOutcome, MessageSent, SendMessage, StepEntry};
use crate::text;
use crate::view::View;

impl SendMessage {
    /// Returns the idempotency key. An empty one counts as none.
    fn key(&self) -> Option<&str> {
        self.idempotency_key.as_deref().filter(|key| !key.is_empty())
    }
}

impl ExecutionRule for SendMessage {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn further_keys(&self) -> Vec<RecordKey> {
        // Do not load an invalid key: the store may not accept it, and `decide` refuses it anyway.
        let key = self.key().filter(|key| text::label("", key).is_ok());
        key.map(|key| MessageKey::key_of(self.execution_id, key)).into_iter().collect()
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<MessageSent, Rejection> {
        let execution_id = self.execution_id;
        text::name("topic", &self.topic)?;
        text::optional(text::label, "idempotency_key", self.key())?;
        check::not_both("value and value_base64", self.value.is_some(), self.value_base64.is_some())?;
        check::size("value", self.bytes().map_or(0, bytes::Bytes::len), MESSAGE_BYTES_MAX)?;

        // Check for a duplicate first, so that a retry succeeds even after the execution has finished.
        let execution = view.execution(execution_id)?;
        if let Some(first) = self.key().and_then(|key| view.named::<MessageKey>(&MessageKey::key_of(execution_id, key)))
        {
            return Ok(MessageSent::new(MessageOutcome::Duplicate, first.seq));
        }
        if execution.vector().is_terminal() {
            return Err(fencing::not_active(&execution).into());
        }

        let policy = execution.spec.policy.as_ref();
        let max = policy.map_or(DEFAULT_MAX_SIGNALS_PER_EXECUTION, |policy| policy.max_signals_per_execution.into());
        let mut writer = JournalWriter::open(execution)?;
        if writer.marks.closed.iter().any(|(_, topic)| *topic == self.topic) {
            let context = format!(
                "the execution's handler has closed the topic {:?}; send the message to the next execution",
                self.topic
            );
            let source = Box::new(fencing::not_active(&writer.execution));
            return Err(EngineError::Contextual { source, context }.into());
        }

        if max > 0 && writer.marks.untaken >= max {
            let detail = format!(
                "the journal is limited to {max} unread messages; make the workflow receive them, or raise \
                 max_signals_per_execution"
            );
            return Err(EngineError::validation(ValidationKind::SignalLimitExceeded, detail).into());
        }

        let Self { topic, value, value_base64, .. } = self.clone();
        let entry = StepEntry { topic: Some(topic), value, value_base64, ..StepEntry::new(EntryKind::Message) };
        let seq = writer.append(view, entry, context.now);
        writer.check_room()?;
        if let Some(key) = self.key() {
            view.put_named(MessageKey { execution_id, key: key.to_owned(), seq });
        }
        writer.execution.last_mutation_at = context.now;
        writer.close(view)?;
        Ok(MessageSent::new(MessageOutcome::Sent, seq))
    }
}
