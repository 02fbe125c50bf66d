//! Defines the tags of an execution that belongs to a mailbox.

use super::{DEADLOCK, MailboxAddress, OnFailure, REJECTED, STATE_CHANGED};
use crate::error::EngineError;
use crate::record::{Execution, Extension, Tag};
use crate::state::{PublicState, TerminalOutcome};
use crate::steps::NEVER;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};

/// The time for which an actor's completed message is kept, unless it has a journal.
const BRIEF_MS: u64 = 3_600_000;

/// The link from a message to its mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Message {
    /// The mailbox.
    pub address: MailboxAddress,
    /// True if it calls a method of an actor.
    pub is_actor: bool,
    /// The effect of its failure.
    pub on_failure: OnFailure,
    /// The page that it joined, while the mailbox lists it. It may have moved on to the first messages since.
    pub page: Option<u64>,
    /// True if it joined ahead of the waiting messages.
    pub(crate) has_cut_in: bool,
    /// The version of the state on which its finished steps rest, once it has ended without success. 0 is no state.
    pub(crate) version: Option<u128>,
    /// The date up to which its idempotency key counts.
    pub(crate) key_until: Option<TimestampMs>,
}

impl Extension for Message {
    const TAG: u16 = Tag::Message as u16;
}

/// Marks an execution whose last replay keeps finished steps, also in its children, though a state has changed.
#[derive(Encode, Decode)]
pub(crate) struct KeepsSteps;

impl Extension for KeepsSteps {
    const TAG: u16 = Tag::KeepsSteps as u16;
}

/// Returns true if a failure of this category lets the next message run, whatever `on_failure` says.
pub fn is_rejection(category: &str) -> bool {
    category.starts_with(REJECTED) || matches!(category, DEADLOCK | STATE_CHANGED)
}

impl Execution {
    /// Returns the link to its mailbox, if it is a message.
    pub fn message(&self) -> Result<Option<Message>, EngineError> {
        self.extension()
    }

    /// Returns true if it belongs to a mailbox.
    pub fn is_message(&self) -> bool {
        self.has_extension::<Message>()
    }

    /// Returns true if it waits for earlier messages, or for the end of a pause.
    pub fn is_behind_in_mailbox(&self) -> bool {
        self.is_message() && self.vector().public_state() == PublicState::WaitingChildren
    }

    /// Returns true if its last replay keeps the finished steps of its children, though a state has changed.
    pub fn keeps_steps(&self) -> bool {
        self.has_extension::<KeepsSteps>()
    }

    /// Returns true if it has failed by a rejection.
    pub fn is_rejected(&self) -> bool {
        let category = self.attempt.as_ref().and_then(|attempt| attempt.failure_category.as_deref());
        self.vector().terminal_outcome() == TerminalOutcome::Failed && category.is_some_and(is_rejection)
    }

    /// Returns true for an actor's message without a journal. There may be very many, so they leave little history.
    pub fn is_brief(&self) -> bool {
        self.brief().is_some()
    }

    /// An unreadable link counts as none, which keeps more.
    fn brief(&self) -> Option<Message> {
        self.message().unwrap_or_default().filter(|message| message.is_actor && !self.has_journal())
    }

    /// Returns the time at which a brief message goes once it has completed, unless its lane has a rule of its own.
    pub fn brief_until(&self) -> Option<TimestampMs> {
        let ended_at = self.ended_at().filter(|_| !self.is_lost())?;
        self.brief()?.key_until.max(Some(ended_at.plus(BRIEF_MS))).filter(|until| *until < NEVER)
    }
}
