//! Defines the records of a [mailbox](crate::mailbox): its queue, its pause, its reminders and the actor's state.
//!
//! Only the message at the front of the queue can run. The start of the queue is in the `Mailbox` record, and the rest
//! in a linked list of pages, so that a change to a long queue rewrites little. `StuckMailbox` marks a mailbox that is
//! paused, or whose first message has kept the others waiting for a long time.

use super::{ActorSnapshot, MailboxAddress};
use crate::ids::ExecutionId;
use crate::record::{Extension, Extensions, Named, RecordKey, RecordKind, Tag};
use crate::steps::JsonText;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use uuid::Uuid;

/// The pause of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MailboxPause {
    /// Its start.
    pub since: TimestampMs,
    /// True if an operator paused the mailbox. Replaying a message that fails later then does not resume it.
    pub(crate) is_ordered: bool,
    /// The operator's reason.
    pub reason: Option<String>,
    /// The message whose permanent failure has paused the mailbox. Retention does not delete it.
    pub poison: Option<ExecutionId>,
}

/// A reminder that has not fired yet, or whose message has not finished.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ActorReminder {
    /// Its name.
    pub name: String,
    /// The kind of its message.
    pub kind: String,
    /// The date of its timer.
    pub due_at: Option<TimestampMs>,
    /// Its period.
    pub every_ms: Option<u64>,
    /// Its open message.
    pub message: Option<ExecutionId>,
}

/// The queue of one address. It has a record only while it has messages, a state, reminders, a pause or the
/// claim of a live actor.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Mailbox {
    /// The address.
    pub address: MailboxAddress,
    /// The number of messages that have not settled.
    pub count: u64,
    /// The first of those messages, in order. The list has all of them, or at least 64.
    pub first: Vec<ExecutionId>,
    /// The numbers of the first and the last page that hold the remaining messages.
    pub pages: Option<(u64, u64)>,
    /// True once the front has been unblocked, so that a worker may claim it.
    pub is_free: bool,
    /// True if it has an [`ActorState`].
    pub has_state: bool,
    /// The pause.
    pub pause: Option<MailboxPause>,
    /// The time since which it is stuck.
    pub stuck_since: Option<TimestampMs>,
    /// The reminders.
    pub reminders: Vec<ActorReminder>,
    /// The time of the timer that checks whether the mailbox is stuck, and the front when that timer was set.
    pub look: Option<(TimestampMs, ExecutionId)>,
    /// True once the front has failed a try.
    pub(crate) has_failed: bool,
    /// Set if the methods in the last `finish_messages` were *pure*, which means that they touched nothing outside the
    /// actor. It holds that call's claimed message, and the number of later messages that the next task may carry.
    pub(crate) batch: Option<(ExecutionId, u8)>,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl Mailbox {
    /// Returns a mailbox without a record.
    pub fn empty(address: MailboxAddress) -> Self {
        Self {
            address,
            count: 0,
            first: Vec::new(),
            pages: None,
            is_free: false,
            has_state: false,
            pause: None,
            stuck_since: None,
            reminders: Vec::new(),
            look: None,
            has_failed: false,
            batch: None,
            extensions: Extensions::default(),
        }
    }

    /// Returns the first message.
    pub fn front(&self) -> Option<ExecutionId> {
        self.first.first().copied()
    }

    /// Returns the failed message that has paused it.
    pub fn poison(&self) -> Option<ExecutionId> {
        self.pause.as_ref()?.poison
    }

    /// Returns true if it needs no record.
    pub fn is_empty(&self) -> bool {
        self.count == 0 && !self.has_state && self.reminders.is_empty() && self.pause.is_none() && !self.is_live()
    }

    /// Returns the name of a reminder's timer. The mailbox's own timer uses the empty name, which no reminder has.
    pub fn timer_name(&self, reminder: &str) -> Vec<u8> {
        [self.address.uuid().as_bytes(), b"mailbox".as_slice(), reminder.as_bytes()].concat()
    }

    /// Returns its entry in the list of stuck mailboxes.
    pub fn stuck(&self) -> Option<StuckMailbox> {
        Some(StuckMailbox {
            since: self.stuck_since?,
            address: self.address.clone(),
            extensions: Extensions::default(),
        })
    }
}

impl Named for Mailbox {
    fn key(&self) -> RecordKey {
        self.address.record_key(RecordKind::Mailbox)
    }

    // Estimates the bytes that the record takes in the partition's cache.
    fn weight(&self) -> usize {
        600 + 2 * self.address.key.len() + 20 * self.first.len() + 300 * self.reminders.len()
    }
}

/// A part of the queue that does not fit into `Mailbox::first`, with up to 128 messages. An empty page is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MailboxPage {
    /// The mailbox.
    pub address: MailboxAddress,
    /// Its number.
    pub number: u64,
    /// The page before it. It has no meaning on the first page.
    pub previous: u64,
    /// The page after it. It has no meaning on the last page.
    pub next: u64,
    /// The messages, in order.
    pub ids: Vec<ExecutionId>,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl MailboxPage {
    /// Returns the key of a page.
    pub fn key_of(address: &MailboxAddress, number: u64) -> RecordKey {
        RecordKind::MailboxPage.key(&[address.uuid().as_bytes(), &number.to_be_bytes()])
    }
}

impl Named for MailboxPage {
    fn key(&self) -> RecordKey {
        Self::key_of(&self.address, self.number)
    }

    fn weight(&self) -> usize {
        400 + 20 * self.ids.len()
    }
}

/// An entry in the list of stuck mailboxes, which lets operators find them without reading all mailboxes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StuckMailbox {
    /// The mailbox.
    pub address: MailboxAddress,
    /// The time since which it is stuck.
    pub since: TimestampMs,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl Named for StuckMailbox {
    fn key(&self) -> RecordKey {
        self.address.record_key(RecordKind::StuckMailbox)
    }
}

/// The state of an actor.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ActorState {
    /// The actor.
    pub address: MailboxAddress,
    /// A uuid that is new with each change. A worker's write names the version that it has read.
    pub version: u128,
    /// The schema version of the state, as the actor's code declares it.
    pub schema: u32,
    /// A JSON object.
    pub json: JsonText,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

/// The time of a state's last change.
#[derive(Encode, Decode)]
pub(crate) struct StateChangedAt(pub TimestampMs);

impl Extension for StateChangedAt {
    const TAG: u16 = Tag::StateChangedAt as u16;
}

impl ActorState {
    /// Returns the time of the last change, unless that was before format 6. An unreadable value counts as none.
    pub fn changed_at(&self) -> Option<TimestampMs> {
        self.extensions.get().ok().flatten().map(|StateChangedAt(at)| at)
    }
}

impl Named for ActorState {
    fn key(&self) -> RecordKey {
        self.address.record_key(RecordKind::ActorState)
    }

    fn weight(&self) -> usize {
        400 + 2 * self.address.key.len() + self.json.bytes().len()
    }
}

impl ActorSnapshot {
    /// Returns the content of a record.
    pub fn of(record: Option<&ActorState>) -> Self {
        record.map_or_else(Self::default, |record| Self {
            state: Some(record.json.clone()),
            schema: Some(record.schema),
            version: Some(Uuid::from_u128(record.version)),
            is_live: false,
        })
    }
}
