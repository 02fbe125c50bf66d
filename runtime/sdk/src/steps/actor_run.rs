//! Holds what a run must know if it is the method of a durable actor, or sends messages to actors.
//!
//! The state here lets a method see the same generated defaults in every run, and lets the SDK detect two mistakes: an
//! ask that overtakes an earlier tell, and a wait that blocks the actor's mailbox.

use super::entries::DEFAULTS;
use bytes::Bytes;
use leasehold_core::mailbox::MailboxPolicy;
use leasehold_core::steps::{EntryKind, NewEntry};
use std::collections::HashSet;

/// The part of a run's state that concerns actors.
#[derive(Default)]
pub(super) struct ActorRun {
    /// The generated defaults of the actor's state or a workflow's input, until the handler calls its first step.
    unstored_defaults: Option<NewEntry>,
    /// The name and the key of each actor that this run has told.
    told: HashSet<(String, String)>,
    /// True if the task or one of its children is a message in a mailbox.
    uses_mailboxes: bool,
    /// True if the method was declared with `holds_key`, which allows it to block its mailbox while it waits.
    holds_key: bool,
}

impl ActorRun {
    /// Keeps defaults that another run would generate differently. A method without steps never stores them.
    pub fn keep_defaults(&mut self, json: Vec<u8>) {
        self.unstored_defaults = Some(NewEntry::named(EntryKind::Result, DEFAULTS).with_value(Bytes::from(json)));
    }

    /// Returns the journal entry with the generated defaults once, so that the first step can store it.
    pub const fn take_defaults(&mut self) -> Option<NewEntry> {
        self.unstored_defaults.take()
    }

    pub fn note_tell(&mut self, to: &MailboxPolicy) {
        self.told.insert((to.name.clone(), to.key.clone()));
    }

    pub fn has_told(&self, to: &MailboxPolicy) -> bool {
        self.told.contains(&(to.name.clone(), to.key.clone()))
    }

    /// Notes that the task or one of its children is a message in a mailbox.
    pub const fn note_mailbox(&mut self) {
        self.uses_mailboxes = true;
    }

    /// Returns true if a prefix on a failure's category can mark a *rejection*: an error with which an actor refuses
    /// one message and continues with the next. Outside mailboxes, that prefix is ordinary text.
    pub const fn can_see_rejections(&self) -> bool {
        self.uses_mailboxes
    }

    pub const fn set_holds_key(&mut self, holds_key: bool) {
        self.holds_key = holds_key;
    }

    /// Returns true if the method may block its mailbox while it waits for a signal or a message.
    pub const fn holds_key(&self) -> bool {
        self.holds_key
    }
}
