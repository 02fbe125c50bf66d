//! Defines the entries of a journal: `NewEntry` as a worker writes one, and `StepEntry` as the engine stores and
//! returns it.
//!
//! Entries are only appended, and each has a number, its `seq`. So an earlier step is invalidated by a later `forget`
//! entry, and then runs again. To restart the workflow, a `forget` also raises the journal's `floor`, below which
//! entries are deleted. A `spawn` starts a child, or adopts one that an earlier, forgotten spawn started.

use super::ChildRequest;
use super::value::{Binary, JsonText, either, present, spell};
use crate::ids::ExecutionId;
use crate::state::PublicState;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The kind of an entry.
// Stores keep the index of a variant, so a new one goes directly before `Unknown`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema, Encode, Decode)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EntryKind {
    /// A step has its value.
    #[default]
    Result,
    /// One try of a step failed. If the entry has a `wake_at`, the step is retried at that time.
    Error,
    /// A sleep has begun.
    Sleep,
    /// A child or an undo was created or adopted.
    Spawn,
    /// Earlier steps will run again, because of a failure, a replay or a restart. A restart has a `floor`.
    Forget,
    /// A child or an undo finished.
    Ended,
    /// A message has arrived.
    Message,
    /// The workflow woke up, and all sleeps that were due by then are over.
    Woke,
    /// The handler continued without waiting for a step, which stays pending on later runs.
    GaveUp,
    /// A topic was closed to new messages.
    Close,
    /// An undo did not complete, so its step keeps its result.
    Kept,
    /// Stands for a kind that this version does not know.
    #[serde(other)]
    Unknown,
}

impl EntryKind {
    /// Returns the wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Result => "result",
            Self::Error => "error",
            Self::Sleep => "sleep",
            Self::Spawn => "spawn",
            Self::Forget => "forget",
            Self::Ended => "ended",
            Self::Message => "message",
            Self::Woke => "woke",
            Self::GaveUp => "gave_up",
            Self::Close => "close",
            Self::Kept => "kept",
            Self::Unknown => "unknown",
        }
    }

    /// Returns true for the kinds that can arrive while a worker runs. The worker may write without having seen them.
    pub const fn is_news(self) -> bool {
        matches!(self, Self::Ended | Self::Message | Self::Woke)
    }
}

/// An entry as a worker writes it. A field that its kind does not have is refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct NewEntry {
    /// `result`, `error`, `sleep`, `spawn`, `forget`, `woke`, `gave_up` or `close`.
    ///
    /// After a `gave_up`, later runs must treat the step as pending, or as failed if its last try ended with
    /// `step_timeout`. They ignore any result of the step, but its undo still applies, and a message that it consumed
    /// becomes available again. A restart, or a `forget` with `of` or `from`, cancels a `gave_up`. A `forget` with
    /// `names` does not.
    ///
    /// After a `close`, the server rejects messages to the topic. Consume each remaining message with a `result` named
    /// `NAME/SEQ`, and leave out `of` to skip one that you cannot decode.
    pub kind: EntryKind,
    /// The name of the step, 1 to 256 bytes. An `error` may lack it; `forget` and `woke` have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The value as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<Value>)]
    pub value: Option<JsonText>,
    /// The value, if it is not JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub value_base64: Option<Binary>,
    /// The duration of the try, for a `result` or an `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<u64>,
    /// The child that reverses a `result` if the execution ends without success. A `spawn` whose child has
    /// `mailbox` or `spread` in its policy may have one too. It runs only if that child has completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<Box<ChildRequest>>,
    /// The `seq` of the message that a `result` takes, of the forgotten spawn whose child a `spawn` asks to adopt,
    /// or of the `gave_up` that a `forget` lifts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<u64>,
    /// The cause of an `error`, at most 4,096 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The class of an `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// The length of a `sleep`, or the time until the try after an `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sleep_ms: Option<u64>,
    /// The end of that time, instead of `sleep_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wake_at: Option<TimestampMs>,
    /// The child of a `spawn`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub child: Option<Box<ChildRequest>>,
    /// The steps that a `forget` names, at most 256. On a `result`, they are the steps that it has reversed, whose
    /// undos are dropped, and cannot be combined with `undo` or `of`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<Vec<String>>,
    /// The `seq` from which a `forget` covers all steps, instead of `names`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// Makes a `forget` a restart, which may have a value. The entries below this `seq` are deleted. The restart takes
    /// effect immediately, and releases the lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub floor: Option<u64>,
    /// The topic of a `close`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
}

/// Returns true for an entry that only workers with the capability `leasehold.steps.2` understand.
pub(crate) const fn is_of_version_2(kind: EntryKind, of: Option<u64>) -> bool {
    use EntryKind::{Close, Forget, GaveUp, Kept, Spawn};
    matches!((kind, of), (GaveUp | Close | Kept, _) | (Spawn | Forget, Some(_)))
}

impl NewEntry {
    /// Returns an entry that has only its kind.
    pub fn new(kind: EntryKind) -> Self {
        Self { kind, ..Self::default() }
    }

    /// Returns an entry with the name of its step.
    pub fn named(kind: EntryKind, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..Self::new(kind) }
    }

    /// Sets the value, in the form that fits its bytes.
    #[must_use]
    pub fn with_value(mut self, bytes: impl Into<Bytes>) -> Self {
        (self.value, self.value_base64) = spell(bytes.into());
        self
    }

    /// Returns the bytes of the value.
    pub fn bytes(&self) -> Option<&Bytes> {
        either(self.value.as_ref(), self.value_base64.as_ref())
    }
}

/// An entry of a journal. It never changes.
// Stores encode these fields by position, so add a new one as an extension of `StoredStep` instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, Encode, Decode)]
#[non_exhaustive]
pub struct StepEntry {
    /// Its number, from 1 and without gaps.
    pub seq: u64,
    /// The time at which it was appended.
    pub at: TimestampMs,
    /// The kind of the entry. Only the engine writes `ended`, `message` and `kept`.
    ///
    /// `woke` is written if the execution woke before the journal reached `until_length`. `kept` means that an undo did
    /// not complete: it restores the step's result and idempotency key, which starting the undo had discarded.
    pub kind: EntryKind,
    /// The name of its step. The `spawn` of an undo has the name of the step that it reverses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The value as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<Value>)]
    pub value: Option<JsonText>,
    /// The value, if it is not JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub value_base64: Option<Binary>,
    /// The duration of the try.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<u64>,
    /// The child that reverses this `result` or `spawn`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<Box<ChildRequest>>,
    /// The `seq` of the message that a `result` takes, of the `spawn` of an `ended`, of the earlier spawn of an
    /// adopted child, or of the `gave_up` that a `forget` lifts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<u64>,
    /// The cause of an `error`, of a child's end without success, or of a `spawn` that could not adopt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The class of that failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// The end of a `sleep`, or the time of the try after an `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wake_at: Option<TimestampMs>,
    /// The child of a `spawn`, an `ended` or a `kept`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub child_id: Option<ExecutionId>,
    /// The `seq` of the step whose undo a `spawn` starts, or that is `kept`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undoes: Option<u64>,
    /// The steps that a `forget` names, or that a `result` has reversed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<Vec<String>>,
    /// The `seq` from which a `forget` covers all steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// The floor after a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub floor: Option<u64>,
    /// The state in which a child has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<PublicState>,
    /// True if its parent's unwinding cancelled the child.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_parent: bool,
    /// The topic of a `message` or a `close`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The time of the park that a `woke` ends. Sleeps up to that time are over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<TimestampMs>,
}

impl StepEntry {
    /// Returns an entry that has only its kind.
    pub fn new(kind: EntryKind) -> Self {
        Self { kind, ..Self::default() }
    }

    /// Sets the value, in the form that fits its bytes.
    #[must_use]
    pub fn with_value(mut self, bytes: impl Into<Bytes>) -> Self {
        (self.value, self.value_base64) = spell(bytes.into());
        self
    }

    /// Returns the bytes of the value.
    pub fn bytes(&self) -> Option<&Bytes> {
        either(self.value.as_ref(), self.value_base64.as_ref())
    }

    /// Returns the bytes that count against limits and pages.
    pub fn size(&self) -> usize {
        let texts = [&self.name, &self.reason, &self.category, &self.topic].into_iter().flatten();
        let texts: usize = texts.chain(self.names.iter().flatten()).map(String::len).sum();
        64 + texts + self.bytes().map_or(0, Bytes::len) + self.undo.as_deref().map_or(0, ChildRequest::size)
    }
}
