//! Adds the checks and the state that a run with steps needs if its handler is a durable actor's method.
//!
//! Some uses of steps are mistakes in a method, such as a restart. These fail the message, whereas a mistake in a
//! workflow parks it, because a parked method would block its mailbox.

use super::entries::DEFAULTS;
use super::journal::Stored;
use super::site::{BODY, Shared, Site};
use super::state::Stop;
use crate::worker::{HandlerError, IntoOutcome, category};
use bytes::Bytes;
use leasehold_core::mailbox::MailboxPolicy;
use leasehold_fleet::HandlerOutcome;
use std::panic::Location;

/// Returns true while the body of a step is polled.
pub(crate) fn is_in_body() -> bool {
    BODY.try_with(Option::is_some).unwrap_or(false)
}

/// Returns the failure of a method with a mistake.
pub(crate) fn misused(line: &Location<'_>, mistake: &str) -> HandlerOutcome {
    HandlerError::permanent(format!("{line}: {mistake}")).with_category(category::ACTOR_MISUSED).into_outcome()
}

impl Shared {
    /// Ends the run with this outcome, once its bodies have ended and their results are stored.
    pub fn fail(&self, outcome: HandlerOutcome) {
        self.state().stop(Stop::Report(outcome));
    }

    /// Sets whether the method may block its mailbox while it waits for a signal or a message.
    pub fn set_holds_key(&self, holds_key: bool) {
        self.state().actor.set_holds_key(holds_key);
    }

    /// Returns the defaults of the input or the actor's state that an earlier run has generated, such as a random id.
    pub fn defaults(&self) -> Option<Bytes> {
        if let Some(Stored::Result { value, .. }) = self.state().journal.stored(DEFAULTS) {
            value.clone()
        } else {
            None
        }
    }

    /// Stores generated defaults before the first step, if the handler calls one.
    pub fn keep_defaults(&self, json: Vec<u8>) {
        self.state().actor.keep_defaults(json);
    }

    /// Notes that the method has sent a message with `Me::tell`, for `check_order`.
    pub fn note_tell(&self, to: &MailboxPolicy) {
        self.state().actor.note_tell(to);
    }
}

impl Site {
    /// Fails the run with the message `mistake` if it is an actor's method. An ordered task also has a mailbox, but is
    /// not failed.
    pub fn forbid_in_method(&self, mistake: &str) {
        if self.run.context.actor().is_some_and(|actor| !actor.ordered) {
            self.run.fail(misused(self.line, mistake));
        }
    }

    /// Parks if a new ask would overtake an earlier tell to the same actor. A tell is sent only when the method
    /// returns.
    pub fn check_order(&self, to: &MailboxPolicy) {
        let mistake = "this ask would arrive before an earlier tell to the same actor, \
                       because tell only sends when the method returns; use ask for both to keep their order";
        let mut state = self.run.state();
        if state.actor.has_told(to) && state.journal.stored(&self.name).is_none() {
            self.misuse(&mut state, mistake);
        }
    }

    /// Fails a method that waits for a signal or a message, unless it has set `holds_key`.
    pub fn check_holds_key(&self) {
        if !self.run.state().actor.holds_key() {
            self.forbid_in_method(
                "this wait would block all messages to the actor; record what you wait for in the state and handle \
                 the reply in another method, or set holds_key",
            );
        }
    }
}
