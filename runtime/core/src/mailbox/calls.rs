//! Defines the arguments and outcomes that workers and operators exchange about durable actors, above all those of
//! `finish_messages`. That call stores a method's result, the actor's new state and the messages that it sent in one
//! commit.
//!
//! One call can finish several messages: the claimed first message of the mailbox, and the later ones that ran under
//! the same lease. [`crate::mailbox`] describes the whole exchange.

use crate::ids::{ExecutionId, LeaseFence};
use crate::steps::{ChildRequest, JsonText};
use crate::time::TimestampMs;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Deserialises a field in which `null` is a value, and so differs from an absent field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<JsonText>, D::Error> {
    JsonText::deserialize(deserializer).map(Some)
}

/// The stored state of an actor. All fields are `null` while it has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ActorSnapshot {
    /// The state, a JSON object.
    #[schema(value_type = Option<Value>)]
    pub state: Option<JsonText>,
    /// The schema version of the state, as declared by the actor's code.
    pub schema: Option<u32>,
    /// An id that is new with each change.
    pub version: Option<Uuid>,
    /// True if the state belongs to a live actor.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_live: bool,
}

/// Sets a reminder, with one of four times, or with `at` and `every_ms`. Without a message it removes the reminder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReminderChange {
    /// The name of the reminder, 1 to 256 bytes.
    pub name: String,
    /// The message, whose policy names the actor's own mailbox.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<ChildRequest>,
    /// Replaces the reminder by one that is due after this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_ms: Option<u64>,
    /// Replaces the reminder by one that is due at this date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<TimestampMs>,
    /// Like `after_ms`, but keeps an earlier date or a waiting message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within_ms: Option<u64>,
    /// Repeats at this interval of at least 1,000 ms, counted from `at`. Without `at`, setting the same interval again
    /// keeps the existing timing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every_ms: Option<u64>,
}

/// A method's rejection of its message. The mailbox continues with the next message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MessageRejection {
    /// The cause, for people.
    pub reason: String,
    /// The class of the failure. The server puts `rejected:` before it, unless it already marks a rejection.
    #[serde(default)]
    pub category: String,
}

/// The outcome of one message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FinishedMessage {
    /// The message.
    pub execution_id: ExecutionId,
    /// Its result, at most 192 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<Value>)]
    pub result: Option<JsonText>,
    /// A rejection, instead of all other fields. The next message then runs. A permanent `fail` with a category that
    /// begins with `rejected:` has the same effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected: Option<MessageRejection>,
    /// The messages and tasks that it starts, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tells: Vec<ChildRequest>,
    /// True to remove all reminders, before `reminders` apply.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forget_all: bool,
    /// Its changes of reminders, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reminders: Vec<ReminderChange>,
}

impl FinishedMessage {
    /// Returns a completion without a result.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self { execution_id, result: None, rejected: None, tells: Vec::new(), forget_all: false, reminders: Vec::new() }
    }

    /// Iterates over its tells and the messages of its reminders.
    pub fn requests(&self) -> impl Iterator<Item = &ChildRequest> {
        self.tells.iter().chain(self.reminders.iter().filter_map(|reminder| reminder.message.as_ref()))
    }
}

/// Arguments of `finish_messages`. It stores all or nothing, and is refused like other writes under a lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FinishMessages {
    /// The claimed message, which is the first in its mailbox.
    pub execution_id: ExecutionId,
    /// The proof of its lease.
    pub fence: LeaseFence,
    /// The version of the state that the worker has read, if there was one. If the state has changed since, the outcome
    /// is `stale` and nothing is stored. Run the method again on the state in the response's `stored`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Uuid>,
    /// The new state, if it has changed: a JSON object of at most 1,000,000 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Value>)]
    pub state: Option<JsonText>,
    /// The schema version of the new state. By default it is unchanged, or 1 for a new actor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<u32>,
    /// True to remove the state, instead of `state`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete: bool,
    /// True if the methods used no steps and touched nothing outside their actor. The next task may then carry twice as
    /// many `followers` as this call has messages. You can ignore them, or run the first few and report them all in one
    /// call.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pure: bool,
    /// The outcomes of the claimed message and of the messages processed after it, in order.
    pub messages: Vec<FinishedMessage>,
}

impl FinishMessages {
    /// Returns arguments without messages that keep the state.
    pub const fn new(execution_id: ExecutionId, fence: LeaseFence, version: Option<Uuid>) -> Self {
        Self {
            execution_id,
            fence,
            version,
            state: None,
            schema: None,
            delete: false,
            pure: false,
            messages: Vec::new(),
        }
    }
}

/// The effect of `finish_messages`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FinishOutcome {
    /// All is stored, by this call or an earlier one.
    Finished,
    /// Nothing is stored, because the state or a follower has changed. Run the front again, alone.
    Stale,
}

/// Outcome of `finish_messages`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MessagesFinished {
    /// The effect.
    pub outcome: FinishOutcome,
    /// The present state, with `stale`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<ActorSnapshot>,
    /// A sentence for each limit that the actor comes near.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// An operator's choice about the failed message that has paused a mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PoisonChoice {
    /// Replays it before all others.
    Retry,
    /// Leaves it failed.
    Skip,
}

/// Arguments of `replay_keeping_steps`. Refused like `replay_execution`, but never for an actor's changed state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReplayKeepingSteps {
    /// An actor's message, or an execution that has asked an actor.
    pub execution_id: ExecutionId,
    /// The requester, at most 256 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_by: Option<String>,
    /// The reason, at most 4,096 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Replays even if that could build on reversed work, such as shipping an order that was refunded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// The `replays` that you last saw. Refused with `replayed_since` if the execution has been replayed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_replays: Option<u32>,
}

impl ReplayKeepingSteps {
    /// Returns the arguments without a requester.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self { execution_id, requested_by: None, reason: None, force: false, if_replays: None }
    }
}
