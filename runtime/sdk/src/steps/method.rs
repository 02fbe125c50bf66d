//! Fails an actor's method that misuses steps. A park would block its mailbox, or repeat an effect.

use super::site::{BODY, Shared, Site};
use super::state::Stop;
use crate::worker::{HandlerError, IntoOutcome, category};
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

    pub fn set_holds_key(&self, holds_key: bool) {
        self.state().holds_key = holds_key;
    }
}

impl Site {
    pub fn forbid_in_method(&self, mistake: &str) {
        if self.run.context.actor().is_some_and(|actor| !actor.ordered) {
            self.run.fail(misused(self.line, mistake));
        }
    }

    /// Checks a wait for the outside.
    pub fn check_holds_key(&self) {
        if !self.run.state().holds_key {
            self.forbid_in_method(
                "this wait would block all messages of the actor; note the question in the state and take the answer \
                 in another method, or declare holds_key",
            );
        }
    }
}
