//! Defines the reasons why a wait for signals stops without a result, and the handler error of each.

use crate::worker::{HandlerError, category};
use leasehold_core::backoff::FailureClass;
use leasehold_core::error::{ContentionKind, EngineError, Entity, StateKind};
use std::fmt::{self, Display};

/// The reason why a wait failed. A successful suspension is not among these, because it ends the run.
#[derive(Clone, Debug)]
pub(crate) enum Halt {
    /// The lease is lost, or the execution has ended meanwhile, as by a cancellation.
    LeaseLost(String),
    /// The engine refuses the wait, or could not be asked.
    Refused { message: String, retryable: bool },
    /// The function given to `Wait::telling`, which notifies the approvers, has failed. The execution is not suspended.
    NotificationFailed(HandlerError),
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
            | EngineError::NotFound { entity: Entity::Execution }
            | EngineError::State { kind: StateKind::StaleLease | StateKind::LeaseExpired | StateKind::LeaseRevoked } => {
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
            Halt::LeaseLost(message) => Self::transient(message).with_category(category::WAIT_LEASE_LOST),
            Halt::Refused { message, retryable } => {
                let class = if retryable { FailureClass::Transient } else { FailureClass::Permanent };
                Self::new(message, class).with_category(category::WAIT_REFUSED)
            }
            Halt::NotificationFailed(error) => error,
            Halt::Misused(mistake) => Self::permanent(mistake).with_category(category::STEP_MISUSED),
        }
    }
}
