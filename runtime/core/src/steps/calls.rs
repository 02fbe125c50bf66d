//! Defines the arguments and the outcomes of the operations on a [journal](crate::steps): writing and listing steps,
//! sending a message to a workflow, and replaying from a step.
//!
//! Entries are identified by their number, `seq`. When a workflow restarts, the entries below the journal's new `floor`
//! no longer count.

use super::value::{Binary, JsonText, either, present, spell};
use super::{EntryKind, NewEntry, StepEntry};
use crate::ids::{ExecutionId, LeaseFence};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `write_steps`. One commit appends all entries and parks the run, or nothing changes. To read new
/// entries, send no entries and no `park`.
///
/// A write can have 8 MiB of values. It fails with `invalid_input`, `payload_too_large`, the errors of any write under
/// a lease, and the errors of a create. Three failures need special handling:
///
/// - `resource_exhausted` means that the store is too full for a spawn. Renew the lease and try again.
/// - `retention_limit_exceeded` means that the journal is full. Fail the execution.
/// - If a spawn is rejected, write an `error` entry with the same `name` and the category `step_refused`, so that
///   `leasehold explain` and the findings report it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct WriteSteps {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The proof of the lease.
    pub fence: LeaseFence,
    /// A number that increases with each write under this lease. A retry with the last number does not append again.
    /// You can also resend a write that parks, but once the execution has been claimed again, you get a lost-lease
    /// error.
    pub sequence: u64,
    /// The `seq` up to which the worker knows the journal.
    pub seen: u64,
    /// At most 256 entries, 96 of them spawns. A restart must be the last one.
    #[serde(default)]
    pub entries: Vec<NewEntry>,
    /// Releases the lease until the journal grows or the wake time is reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub park: Option<StepPark>,
    /// Marks a write after a cancellation or an expiry, and extends the lingering lease by this time, at most an hour.
    /// Such a write takes only `result`, `error` and `gave_up` entries. It needs no journal, and cannot have a `park`.
    ///
    /// A cancelled handler may still be running, so its lease lingers until `give_back`, or until it would have
    /// expired. The lease of a child or of an execution with a journal holds back undos, and the next execution with
    /// the same idempotency key or schedule. The lease of a mailbox's message or of a task with a quota slot also
    /// lingers after a timeout that is retried, and holds back the retry, the next message and the slot.
    ///
    /// Meanwhile, renewals and ordinary writes fail with `execution_not_active`. If the attempt will be retried, the
    /// error's `details` have no outcome, but `"lifecycle_phase": "runnable"` and your `lease_epoch`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub linger_ms: Option<u64>,
}

impl WriteSteps {
    /// Returns a write without entries.
    pub const fn new(execution_id: ExecutionId, fence: LeaseFence, sequence: u64, seen: u64) -> Self {
        Self { execution_id, fence, sequence, seen, entries: Vec::new(), park: None, linger_ms: None }
    }

    /// Returns the number of children that it creates.
    pub fn spawns(&self) -> usize {
        self.entries.iter().filter(|entry| entry.kind == EntryKind::Spawn).count()
    }
}

/// The conditions that resume a parked execution, whichever is met first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, Encode, Decode)]
#[non_exhaustive]
pub struct StepPark {
    /// The length of the journal that ends the park. The entries of its own write count.
    pub until_length: u64,
    /// The time that ends the park, unless an entry of its write has an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wake_at: Option<TimestampMs>,
    /// Up to ten of the waits, for `explain`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waits_for: Vec<Awaited>,
}

impl StepPark {
    /// Returns a park without a time.
    pub const fn new(until_length: u64) -> Self {
        Self { until_length, wake_at: None, waits_for: Vec::new() }
    }
}

/// One wait of a parked execution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema, Encode, Decode)]
#[non_exhaustive]
pub struct Awaited {
    /// `sleep`, `error` for a backoff, `spawn` for a child, or `message`.
    pub kind: EntryKind,
    /// The name of the step, or the topic of the message.
    pub name: String,
}

impl Awaited {
    /// Returns a wait.
    pub fn new(kind: EntryKind, name: impl Into<String>) -> Self {
        Self { kind, name: name.into() }
    }
}

/// The fate of the lease after a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WriteOutcome {
    /// The lease stays. If the write had a park, its length was reached already.
    Written,
    /// The lease has ended.
    Parked,
}

/// Outcome of `write_steps`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StepsWritten {
    /// The fate of the lease.
    pub outcome: WriteOutcome,
    /// The `seq` of the last entry; 0 if there is none.
    pub length: u64,
    /// The entries directly after `seen`, without the values of this write. `list_steps` has those that are missing.
    pub items: Vec<StepEntry>,
}

impl StepsWritten {
    /// Returns an outcome.
    pub const fn new(outcome: WriteOutcome, length: u64, items: Vec<StepEntry>) -> Self {
        Self { outcome, length, items }
    }
}

/// Arguments of `list_steps`. Refused with `execution_not_found`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListSteps {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The `seq` after which the page begins. By default it begins at the floor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// The most entries. A page also ends at about 4 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
}

impl ListSteps {
    /// Returns the arguments for the first page.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self { execution_id, after: None, limit: None }
    }
}

/// Outcome of `list_steps`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct StepPage {
    /// The entries, in order.
    pub items: Vec<StepEntry>,
    /// The `after` of the next page, if more entries follow.
    pub next: Option<u64>,
    /// The lowest `seq` that counts. It is 1 until a restart.
    pub floor: u64,
    /// The `seq` of the last entry; 0 if there is none.
    pub length: u64,
    /// The execution that spawned this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent_id: Option<ExecutionId>,
}

impl StepPage {
    /// Returns a last page.
    pub const fn new(floor: u64, length: u64, items: Vec<StepEntry>) -> Self {
        Self { items, next: None, floor, length, parent_id: None }
    }
}

/// The journal as a task carries it.
///
/// If a task has no `steps` although the poll offered `leasehold.steps`, the server does not support steps, so `delay`
/// the task by a few seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TaskSteps {
    /// The lowest `seq` that counts. It is 1 until a restart.
    pub floor: u64,
    /// The `seq` of the last entry; 0 if there is none.
    pub length: u64,
    /// Consecutive entries. A journal of up to 16 KiB is included whole. Otherwise up to 64 KiB are included, starting
    /// with the last entry before the last park. They are absent if they are not in the server's memory, or if the poll
    /// was a retry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub items: Option<Vec<StepEntry>>,
    /// 2 if the worker offers `leasehold.steps.2`, and the store takes `gave_up`, `close`, adoptions and `linger_ms`.
    /// 3 if it also takes `names` on a `result`, and 4 if `suspend` also takes `is_step`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u32>,
    /// The source of the steps' idempotency keys, which survives a restore. It changes only at a restart.
    /// Without it, the keys derive from the execution's id and creation time.
    ///
    /// The SDKs join four parts with newlines, and use the version 5 UUID of that text in the nil namespace as a step's
    /// key: the seed; an empty string, or the payload's digest if `seed_lacks_payload` is true; how many results of the
    /// step have been discarded since the last restart; and the step's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub seed: Option<uuid::Uuid>,
    /// True if a codec hides the payload from the engine. The keys then also include the payload's digest: `sha256:`
    /// followed by the base64 SHA-256 of the decoded payload as canonical JSON.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seed_lacks_payload: bool,
}

impl TaskSteps {
    /// Returns the steps of a task.
    pub const fn new(floor: u64, length: u64, items: Option<Vec<StepEntry>>) -> Self {
        Self { floor, length, items, version: None, seed: None, seed_lacks_payload: false }
    }
}

/// Arguments of `send_message`.
///
/// Refused, in this order, with `invalid_input`, `payload_too_large`, `execution_not_found`, `execution_not_active`
/// (ended, or its topic is closed), `signal_limit_exceeded` and `retention_limit_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SendMessage {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The topic, 1 to 256 bytes.
    pub topic: String,
    /// The value as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
    #[schema(value_type = Option<Value>)]
    pub value: Option<JsonText>,
    /// The value, if it is not JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub value_base64: Option<Binary>,
    /// Makes the call safe to retry. The execution accepts only one message with this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
}

impl SendMessage {
    /// Returns a message without a value.
    pub fn new(execution_id: ExecutionId, topic: impl Into<String>) -> Self {
        Self { execution_id, topic: topic.into(), value: None, value_base64: None, idempotency_key: None }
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

/// The fate of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MessageOutcome {
    /// This call stored it.
    Sent,
    /// An earlier message has its key. The contents were not compared.
    Duplicate,
}

/// Outcome of `send_message`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MessageSent {
    /// The fate of the message.
    pub outcome: MessageOutcome,
    /// The number of its entry.
    pub seq: u64,
}

impl MessageSent {
    /// Returns an outcome.
    pub const fn new(outcome: MessageOutcome, seq: u64) -> Self {
        Self { outcome, seq }
    }
}

/// Arguments of `replay_steps`. Refused like `replay_execution`, and with `invalid_input` if no entry has that `seq`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReplaySteps {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The `seq` from which all steps run again. Earlier ones keep their results.
    pub from: u64,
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

impl ReplaySteps {
    /// Returns the arguments without a requester.
    pub const fn new(execution_id: ExecutionId, from: u64) -> Self {
        Self { execution_id, from, requested_by: None, reason: None, force: false, if_replays: None }
    }
}
