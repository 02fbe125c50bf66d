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
        /// A human-readable description.
        message: String,
        /// The point that the call reached.
        kind: BusyKind,
    },
    /// The call was sent and nobody knows whether it was applied.
    #[error("outcome unknown: {message}")]
    Unknown {
        /// A human-readable description.
        message: String,
    },
    /// Nothing was written and the same call will fail again.
    #[error("store refused the call: {message}")]
    Permanent {
        /// A human-readable description.
        message: String,
    },
    /// Nothing was written, because the store is out of space.
    #[error("the store is full: {message}")]
    Full {
        /// A human-readable description.
        message: String,
    },
    /// The store holds something the engine cannot read.
    #[error("stored data is not readable: {0}")]
    Corrupt(EngineError),
    /// The engine must not run on this store as it is.
    #[error("{message}")]
    Refused {
        /// The problem and how to fix it.
        message: String,
    },
}

/// The cause of a [`StoreError::Busy`], as far as the engine reacts to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BusyKind {
    /// The call may have reached the store.
    Failed,
    /// The call never left the node.
    Unsent,
    /// The read never left the node, because the store has no capacity for it.
    Surplus,
}

impl StoreError {
    /// Returns a [`Self::Busy`] error.
    pub fn busy(message: impl Into<String>) -> Self {
        Self::Busy { message: message.into(), kind: BusyKind::Failed }
    }

    /// Returns a [`Self::Unknown`] error.
    pub fn unknown(message: impl Into<String>) -> Self {
        Self::Unknown { message: message.into() }
    }

    /// Returns a [`Self::Permanent`] error.
    pub fn permanent(message: impl Into<String>) -> Self {
        Self::Permanent { message: message.into() }
    }

    /// Returns a [`Self::Full`] error.
    pub fn full(message: impl Into<String>) -> Self {
        Self::Full { message: message.into() }
    }

    /// Returns a [`Self::Refused`] error.
    pub fn refused(message: impl Into<String>) -> Self {
        Self::Refused { message: message.into() }
    }

    /// Marks a busy error as that of a call which never left the node.
    #[must_use]
    pub fn unsent(self) -> Self {
        match self {
            Self::Busy { message, kind: BusyKind::Failed } => {
                Self::Busy { message: format!("{message} (not sent)"), kind: BusyKind::Unsent }
            }
            other => other,
        }
    }

    /// Returns true if the call never left the node, so that its size cannot be the cause.
    pub fn is_unsent(&self) -> bool {
        matches!(self, Self::Busy { kind: BusyKind::Unsent | BusyKind::Surplus, .. })
    }

    /// Returns the refusal of a read that the store has no capacity for.
    pub fn surplus() -> Self {
        Self::Busy { message: "more reads arrive than the store answers (not sent)".into(), kind: BusyKind::Surplus }
    }

    /// Returns true for [`Self::surplus`], which means overload rather than a failure of the store.
    pub fn is_surplus(&self) -> bool {
        matches!(self, Self::Busy { kind: BusyKind::Surplus, .. })
    }
}

impl From<EngineError> for StoreError {
    fn from(error: EngineError) -> Self {
        Self::Corrupt(error)
    }
}
