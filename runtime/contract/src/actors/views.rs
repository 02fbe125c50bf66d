//! The responses of `describe_mailbox` and `list_actors`, which show a mailbox with its messages, pause and reminders.
//!
//! A *reminder* is a message that an actor has scheduled for itself. A message *unwinds* while its undos are running.

use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::mailbox::Mailbox;
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A mailbox, without the actor's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MailboxView {
    /// The namespace.
    pub namespace: Namespace,
    /// The name.
    pub name: String,
    /// The key.
    pub key: String,
    /// The number of messages that are open, or still unwind.
    pub count: u64,
    /// The first message. Only it can run.
    pub front: Option<ExecutionId>,
    /// The messages in order, starting with the first. A long list is truncated, but has at least 64.
    pub messages: Vec<ExecutionId>,
    /// The pause.
    pub paused: Option<MailboxPauseView>,
    /// Since when the mailbox has been paused, or blocked by its first message. A block shows after five minutes.
    pub stuck_since: Option<Rfc3339>,
    /// True if the actor has a stored state.
    pub has_state: bool,
    /// True if the state belongs to a live actor.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_live: bool,
    /// The reminders.
    pub reminders: Vec<ReminderView>,
    /// The time of the state's last change, unless that was before format 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<Rfc3339>,
    /// The size of the state. Only `describe_mailbox` and a list with `details` tell this, the time and the schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_bytes: Option<u64>,
    /// The schema of the state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<u32>,
}

/// The pause of a mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MailboxPauseView {
    /// Its start.
    pub since: Rfc3339,
    /// The operator's reason.
    pub reason: Option<String>,
    /// The message whose failure has paused it.
    pub poison: Option<ExecutionId>,
}

/// A reminder that is still to fire, or whose message is open.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReminderView {
    /// Its name.
    pub name: String,
    /// The kind of its message, `NAME.METHOD`.
    pub kind: String,
    /// The time at which it fires next.
    pub due_at: Option<Rfc3339>,
    /// Its period.
    pub every_ms: Option<u64>,
    /// Its open message.
    pub message: Option<ExecutionId>,
    /// The name of the key under which a codec has encrypted its argument. Only `describe_mailbox` reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub codec_key: Option<String>,
}

impl MailboxView {
    /// Describes a stored mailbox.
    #[doc(hidden)]
    pub fn of(mailbox: &Mailbox) -> Self {
        let Mailbox { address, count, first, pause, stuck_since, has_state, reminders, .. } = mailbox.clone();
        let reminders = reminders.into_iter().map(|reminder| ReminderView {
            name: reminder.name,
            kind: reminder.kind,
            due_at: reminder.due_at.map(Rfc3339),
            every_ms: reminder.every_ms,
            message: reminder.message,
            codec_key: None,
        });
        Self {
            namespace: address.namespace,
            name: address.name,
            key: address.key,
            count,
            front: mailbox.front(),
            messages: first,
            paused: pause.map(|pause| MailboxPauseView {
                since: Rfc3339(pause.since),
                reason: pause.reason,
                poison: pause.poison,
            }),
            stuck_since: stuck_since.map(Rfc3339),
            has_state,
            is_live: mailbox.is_live(),
            reminders: reminders.collect(),
            changed_at: None,
            state_bytes: None,
            schema: None,
        }
    }
}

/// A page of mailboxes, sorted by namespace, name and key within itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ActorPage {
    /// The mailboxes.
    pub items: Vec<MailboxView>,
    /// The cursor of the next page. A short page may have one too.
    pub next: Option<String>,
}
