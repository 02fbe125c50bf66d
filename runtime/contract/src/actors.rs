//! The arguments of the operations on durable actors and their mailboxes.

mod keys;
mod sends;
mod transfer;
mod views;

pub use keys::{DeleteActors, ForgetReminder, KeysChanged, RefusedKey};
pub use leasehold_core::mailbox::{
    ActorSnapshot, ActorTask, FinishMessages, FinishOutcome, FinishedMessage, Follower, MailboxAddress, MailboxPolicy,
    MessageRejection, MessagesFinished, OnFailure, PoisonChoice, ReminderChange, ReplayKeepingSteps,
};
pub use sends::{ActorMessage, SEND_ITEMS_MAX, SEND_WAIT_MS_MAX, SentMessage, SentToActor};
pub use transfer::{
    ActorExport, ActorsImported, ExportActors, ExportedActor, IMPORT_ITEMS_MAX, ImportActors, RefusedImport,
    TRANSFER_BYTES,
};
pub use views::{ActorPage, MailboxPauseView, MailboxView, ReminderView};

use crate::{EngineResult, Feed, JsonText, Resumable};
use leasehold_core::ids::Namespace;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Declares argument types that start with the address of a mailbox. Serde's `flatten` would not preserve the text of a
/// user's JSON.
macro_rules! addressed {
    ($($(#[$attribute:meta])* $name:ident { $($fields:tt)* })*) => {$(
        $(#[$attribute])*
        #[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
        #[non_exhaustive]
        pub struct $name {
            /// The name of the actor, or `ordered` for tasks that are ordered by a key.
            pub name: String,
            /// The key, 1 to 256 bytes.
            pub key: String,
            /// The namespace; `default` if absent.
            pub namespace: Option<Namespace>,
            $($fields)*
        }

        impl $name {
            /// Sets the namespace.
            #[must_use]
            pub fn in_namespace(self, namespace: impl Into<Option<Namespace>>) -> Self {
                Self { namespace: namespace.into(), ..self }
            }

            /// Returns the address, or `invalid_input`.
            pub fn address(&self) -> EngineResult<MailboxAddress> {
                let namespace = self.namespace.clone().unwrap_or_else(|| Namespace::new("default"));
                MailboxAddress::new(namespace, &self.name, &self.key)
            }
        }
    )*};
}

addressed! {
    /// Arguments of `send_to_actor`.
    #[derive(Default)]
    SendToActor {
        /// At most 128 messages.
        pub items: Vec<ActorMessage>,
        /// The longest wait for the results of the asks. It is cut to 25,000. The default is no wait.
        pub wait_ms: Option<u64>,
    }
    /// Arguments of `read_actor`.
    #[derive(Default)]
    ReadActor {}
    /// Arguments of `watch_actor`. Refused with `resource_exhausted` of `stream_tails`.
    #[derive(Default)]
    WatchActor {}
    /// Arguments of `put_actor`. Refused with `invalid_input` for another version, and with `payload_too_large`.
    ///
    /// The response has `warnings` if a new state defaults to schema version 1 although workers declare a higher one.
    PutActor {
        /// The state: a JSON object of at most 1,000,000 bytes.
        #[schema(value_type = Value)]
        pub state: JsonText,
        /// The schema version of the state. By default it is unchanged, or 1 for a new actor.
        pub schema: Option<u32>,
        /// The version to replace. Without one, the actor must have no state.
        pub if_version: Option<Uuid>,
        /// True to edit although the first message has a lease or finished steps, or although a live actor changes
        /// its state while it stops.
        #[serde(default)]
        pub force: bool,
        /// True if `state` is the stored value under another encryption key. A live actor then keeps running.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub reencrypts: bool,
    }
    /// Arguments of `delete_actor`. Refused with `invalid_input` for another version, and while messages are open.
    #[derive(Default)]
    DeleteActor {
        /// The version to delete. Without one, the actor must have no state.
        pub if_version: Option<Uuid>,
    }
    /// Arguments of `describe_mailbox`.
    #[derive(Default)]
    DescribeMailbox {}
    /// Arguments of `pause_mailbox`.
    #[derive(Default)]
    PauseMailbox {
        /// The reason, for people.
        pub reason: Option<String>,
    }
    /// Arguments of `resume_mailbox`.
    #[derive(Default)]
    ResumeMailbox {
        /// The action for the failed message that paused the mailbox, required if there is one. If the mailbox is not
        /// paused, `skip` cancels a first message that has failed a try, has no method or is stuck.
        pub poison: Option<PoisonChoice>,
    }
}

macro_rules! constructors {
    ($($name:ident)*) => {$(
        impl $name {
            /// Returns the default arguments for a mailbox.
            pub fn new(name: impl Into<String>, key: impl Into<String>) -> Self {
                Self { name: name.into(), key: key.into(), ..Self::default() }
            }
        }
    )*};
}

constructors!(SendToActor ReadActor WatchActor DeleteActor DescribeMailbox PauseMailbox ResumeMailbox);

impl PutActor {
    /// Returns the arguments that give an actor its first state.
    pub fn new(name: impl Into<String>, key: impl Into<String>, state: JsonText) -> Self {
        let name = name.into();
        let key = key.into();
        Self { name, key, namespace: None, state, schema: None, if_version: None, force: false, reencrypts: false }
    }
}

/// Outcome of `put_actor`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ActorStored {
    /// The state, a JSON object.
    #[schema(value_type = Option<Value>)]
    pub state: Option<JsonText>,
    /// The number of its layout.
    pub schema: Option<u32>,
    /// Its new version.
    pub version: Option<Uuid>,
    /// Warns if a new actor's state defaulted to schema version 1 although workers declare a higher version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<ActorSnapshot> for ActorStored {
    fn from(ActorSnapshot { state, schema, version, .. }: ActorSnapshot) -> Self {
        Self { state, schema, version, warnings: Vec::new() }
    }
}

/// A new connection begins with the present state, so it needs no cursor. It may repeat the last version.
impl Resumable<ActorSnapshot> for WatchActor {}

/// Outcome of `watch_actor`.
pub type ActorFeed = Feed<ActorSnapshot>;

/// Arguments of `list_actors`. Refused with `invalid_input` for a malformed cursor or a limit out of range.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListActors {
    /// Lists only this namespace.
    pub namespace: Option<Namespace>,
    /// Lists only this name.
    pub name: Option<String>,
    /// Lists only the keys that begin with this text.
    pub prefix: Option<String>,
    /// Lists only mailboxes that are paused, or whose first message does not end.
    #[serde(default)]
    pub stuck: bool,
    /// The `next` of the previous page.
    pub cursor: Option<String>,
    /// The most mailboxes in the page, from 1 to 1,000; by default 100.
    pub limit: Option<u32>,
    /// True to read each state for its `changed_at`, `state_bytes` and `schema`. A filter on states implies it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub details: bool,
    /// Lists only actors without messages whose state has not changed for this time, or has no `changed_at`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_ms: Option<u64>,
    /// Lists only states of at least this many bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_bytes: Option<u64>,
    /// Lists only states with a lower schema than this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_below: Option<u32>,
    /// True to leave out the names that have states of live actors.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub durable_only: bool,
}

impl ListActors {
    /// Returns true if it has a condition on states.
    pub const fn filters_states(&self) -> bool {
        self.idle_ms.is_some() || self.min_bytes.is_some() || self.schema_below.is_some()
    }
}

/// Arguments of `check_mailboxes`. Refused with `invalid_input` for a malformed cursor or limit.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CheckMailboxes {
    /// The `next` of the previous call.
    pub cursor: Option<String>,
    /// The most mailboxes to read, from 1 to 1,000; by default 100. A page also ends after 10,000 messages.
    pub limit: Option<u32>,
}
