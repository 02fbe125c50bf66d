//! Defines store errors, grouped by the engine's reaction to them.

use leasehold_core::error::EngineError;

/// Result of a store call.
pub type StoreResult<T> = Result<T, StoreError>;

/// A failed store call, by what the engine does about it.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum StoreError {
    /// Nothing was written; the same call may succeed later.
    #[error("store busy: {message}")]
    Busy {
        /// For people.
        message: String,
    },
    /// The call was sent and nobody knows whether it was applied.
    #[error("outcome unknown: {message}")]
    Unknown {
        /// For people.
        message: String,
    },
    /// Nothing was written and the same call will fail again.
    #[error("store refused the call: {message}")]
    Permanent {
        /// For people.
        message: String,
    },
    /// Nothing was written: the store has no room for it.
    #[error("the store is full: {message}")]
    Full {
        /// For people.
        message: String,
    },
    /// The store holds something the engine cannot read.
    #[error("stored data is not readable: {0}")]
    Corrupt(EngineError),
    /// The engine must not run on this store as it is.
    #[error("{message}")]
    Refused {
        /// For people: what is wrong and how to mend it.
        message: String,
    },
}

impl StoreError {
    /// Nothing was written; try again.
    pub fn busy(message: impl Into<String>) -> Self {
        Self::Busy { message: message.into() }
    }

    /// Nobody knows.
    pub fn unknown(message: impl Into<String>) -> Self {
        Self::Unknown { message: message.into() }
    }

    /// It will fail again.
    pub fn permanent(message: impl Into<String>) -> Self {
        Self::Permanent { message: message.into() }
    }

    /// There is no room.
    pub fn full(message: impl Into<String>) -> Self {
        Self::Full { message: message.into() }
    }

    /// The engine must not run here.
    pub fn refused(message: impl Into<String>) -> Self {
        Self::Refused { message: message.into() }
    }
}

/// Ends the message of a call that never left the node.
const UNSENT: &str = " (not sent)";

/// Begins the message of a read that the gate has refused.
const SURPLUS: &str = "more reads arrive than the store answers";

/// The causes of [`StoreError::Busy`]. They are part of its message, because a released variant gains no field.
#[doc(hidden)]
impl StoreError {
    /// Marks a busy error as that of a call which never left the node.
    pub fn unsent(self) -> Self {
        match &self {
            Self::Busy { message } if !self.is_unsent() => Self::busy(format!("{message}{UNSENT}")),
            _ => self,
        }
    }

    /// Returns true if the call never left the node, so that its size cannot be the cause.
    pub fn is_unsent(&self) -> bool {
        matches!(self, Self::Busy { message } if message.ends_with(UNSENT))
    }

    /// Returns the refusal of a read that the store has no capacity for.
    pub fn surplus() -> Self {
        Self::busy(SURPLUS).unsent()
    }

    /// Returns true for [`Self::surplus`], which is no failure of the store.
    pub fn is_surplus(&self) -> bool {
        matches!(self, Self::Busy { message } if message.starts_with(SURPLUS))
    }
}

impl From<EngineError> for StoreError {
    fn from(error: EngineError) -> Self {
        Self::Corrupt(error)
    }
}
