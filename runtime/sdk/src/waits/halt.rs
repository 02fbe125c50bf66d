//! Defines the reasons why a wait for signals stops without a result, and maps them to handler errors, so that `?`
//! gives each the right category and retries.

use crate::worker::{HandlerError, category};
use leasehold_core::backoff::FailureClass;
use leasehold_core::error::{ContentionKind, EngineError, Entity, StateKind};
use std::fmt::{self, Display};

/// The reason why a wait failed. `?` turns it into a [`HandlerError`] of the matching category.
///
/// A successful suspension is not among these, because it ends the run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a handler that is told to halt returns"]
#[doc(hidden)]
pub enum Halt {
    /// The execution has ended meanwhile, by a cancellation or a deadline, or
    /// is not running for another reason.
    Ended(String),
    /// The lease is lost, and another worker continues the execution.
    LeaseLost(String),
    /// The engine refuses the wait, or could not be asked.
    Refused {
        /// The error message.
        message: String,
        /// True if the same call may succeed later.
        retryable: bool,
    },
    /// The function that `Wait::telling` calls to notify the senders of signals has failed, so the execution was not
    /// suspended.
    Untold(HandlerError),
    /// The handler waits in a way that cannot work.
    Misused(String),
}

impl Halt {
    /// Converts an engine error into the reason why a wait stops.
    pub(super) fn of(error: &EngineError, retryable: bool) -> Self {
        let message = error.to_string();
        // `root` skips the layers of context around the error.
        match error.root() {
            EngineError::Contention { kind: ContentionKind::ExecutionNotActive(_) }
            | EngineError::NotFound { entity: Entity::Execution } => Self::Ended(message),
            EngineError::State { kind: StateKind::StaleLease | StateKind::LeaseExpired | StateKind::LeaseRevoked } => {
                Self::LeaseLost(message)
            }
            _ => Self::Refused { message, retryable },
        }
    }
}

impl Display for Halt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HandlerError::from(self.clone()).fmt(f)
    }
}

impl From<Halt> for HandlerError {
    fn from(halt: Halt) -> Self {
        match halt {
            // The lease is gone, so the engine will not accept this failure anyway.
            Halt::Ended(message) | Halt::LeaseLost(message) => {
                Self::transient(message).with_category(category::WAIT_LEASE_LOST)
            }
            Halt::Refused { message, retryable } => {
                let class = if retryable { FailureClass::Transient } else { FailureClass::Permanent };
                Self::new(message, class).with_category(category::WAIT_REFUSED)
            }
            Halt::Untold(error) => error,
            Halt::Misused(mistake) => Self::permanent(mistake).with_category(category::WAIT_MISUSED),
        }
    }
}
