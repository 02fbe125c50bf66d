//! The one error type of the engine.
//!
//! A variant says what a caller can do, a kind says what exactly happened, and
//! a code names the kind on the wire. The table of all codes is in `kinds`.

mod cause;
mod class;
mod kinds;

pub use cause::{RefusalCause, RefusedField};
pub use class::{BackendErrorKind, ErrorClass};
pub use kinds::{
    ALL_CODES, BugKind, ConflictKind, ContentionKind, Difference, Entity, NotActive, StateKind, ValidationKind,
};

use thiserror::Error;

use crate::state::LifecyclePhase;

/// Why an operation had no effect, or why its effect is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Error, serde::Serialize, serde::Deserialize)]
pub enum EngineError {
    /// An entity that the call names does not exist.
    #[error("{}: {}", .entity.code(), .entity.meaning())]
    NotFound {
        /// The kind of entity that was not found.
        entity: Entity,
    },
    /// An argument or a stored value was refused.
    #[error("{}", validation(*.kind, .detail))]
    Validation {
        /// The rule that the input breaks.
        kind: ValidationKind,
        /// The place of the fault, in words or in the terms of the code.
        detail: String,
        /// The argument and the exact cause, if the cause has a name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refused: Option<Box<RefusedField>>,
    },
    /// Something was in the way.
    #[error("{}", contention(.kind))]
    Contention {
        /// The kind of contention that stopped the call.
        kind: ContentionKind,
    },
    /// The call contradicts what exists.
    #[error("{}", conflict(.kind))]
    Conflict {
        /// The kind of conflict between the call and stored state.
        kind: ConflictKind,
    },
    /// The state does not allow the call.
    #[error("{}: {}", .kind.code(), .kind.meaning())]
    State {
        /// The state that forbids the operation.
        kind: StateKind,
    },
    /// The engine contradicts itself.
    #[error("{}", labelled(.kind.code(), .kind.meaning(), .detail))]
    Bug {
        /// The kind of inconsistency within the engine.
        kind: BugKind,
        /// A description of the observed state.
        detail: String,
    },
    /// The store could not be reached or understood.
    #[error("transport: {backend} reports {}: {message}", .kind.as_str())]
    Transport {
        /// The name of the store or connection that failed.
        #[serde(deserialize_with = "crate::encoding::word")]
        backend: crate::encoding::Word,
        /// The kind of failure between the engine and its store.
        kind: BackendErrorKind,
        /// The error message from the store.
        message: String,
    },
    /// This configuration does not offer the operation.
    #[error("unavailable: {op} is not supported by this server or configuration")]
    Unavailable {
        /// The name of the operation.
        #[serde(deserialize_with = "crate::encoding::word")]
        op: crate::encoding::Word,
    },
    /// A bounded resource is used up.
    #[error("resource_exhausted: {}", exhausted(.pool, *.max))]
    ResourceExhausted {
        /// The name of the exhausted resource.
        #[serde(deserialize_with = "crate::encoding::word")]
        pool: crate::encoding::Word,
        /// The capacity of the resource.
        max: u64,
        /// When to come back, if known.
        retry_after_ms: Option<u64>,
    },
    /// The call was not answered in time.
    #[error("timeout: {op} gave up after {elapsed_ms} ms")]
    Timeout {
        /// The name of the operation.
        #[serde(deserialize_with = "crate::encoding::word")]
        op: crate::encoding::Word,
        /// The time that passed before the call gave up.
        elapsed_ms: u64,
    },
    /// A subscription ended; it can continue after the cursor.
    #[error("stream_disconnected: the subscription ended and can be resumed at its cursor")]
    StreamDisconnected {
        /// The position at which to resume.
        #[serde(with = "crate::encoding::binary")]
        cursor: Vec<u8>,
    },
    /// A subscriber reads too slowly.
    #[error("stream_backpressure: the subscriber reads too slowly")]
    StreamBackpressure,
    /// Another error, with what was being done.
    #[error(fmt = show_context)]
    Contextual {
        /// The other error.
        source: Box<EngineError>,
        /// The action that failed.
        context: String,
    },
    /// The operation may or may not have had its effect. Every operation can
    /// be repeated safely with the same arguments.
    #[error("outcome_unknown: {op} may or may not have taken effect")]
    OutcomeUnknown {
        /// The name of the operation.
        #[serde(deserialize_with = "crate::encoding::word")]
        op: crate::encoding::Word,
    },
    /// This node does not own the partition at the moment.
    #[error(
        "partition_unavailable: partition {partition} is changing owner; if this persists, check that this node still \
         runs, and that all nodes on its store have `.cluster(..)` or `cluster.listen`"
    )]
    PartitionUnavailable {
        /// The index of the partition.
        partition: u16,
        /// When to come back.
        retry_after_ms: u64,
    },
}

/// Formats an error with its context. Only a denied call wraps a validation error, and its context is the denial's
/// code.
fn show_context(source: &EngineError, context: &str, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
    match source {
        EngineError::Validation { detail, .. } => write!(f, "{context}: {detail}"),
        source => write!(f, "{}: {context}", source.code()),
    }
}

impl EngineError {
    /// Returns the error's class, which determines what a caller can do about it.
    pub fn class(&self) -> ErrorClass {
        match self {
            Self::NotFound { entity } => entity.class(),
            Self::Validation { kind, .. } => kind.class(),
            Self::Contention { kind } => kind.class(),
            Self::Conflict { kind } => kind.class(),
            Self::State { kind } => kind.class(),
            Self::Bug { kind, .. } => kind.class(),
            Self::Transport { kind, .. } if kind.retryable() => ErrorClass::Retryable,
            Self::Transport { .. }
            | Self::Unavailable { .. }
            | Self::Timeout { .. }
            | Self::StreamDisconnected { .. } => ErrorClass::Terminal,
            Self::ResourceExhausted { .. } | Self::OutcomeUnknown { .. } | Self::PartitionUnavailable { .. } => {
                ErrorClass::Retryable
            }
            Self::StreamBackpressure => ErrorClass::Informational,
            Self::Contextual { source, .. } => source.class(),
        }
    }

    /// Returns true if the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        self.class() == ErrorClass::Retryable
    }

    /// The code, snake_case.
    pub fn code(&self) -> &'static str {
        match self {
            Self::NotFound { entity } => entity.code(),
            Self::Validation { kind, .. } => kind.code(),
            Self::Contention { kind } => kind.code(),
            Self::Conflict { kind } => kind.code(),
            Self::State { kind } => kind.code(),
            Self::Bug { kind, .. } => kind.code(),
            Self::Transport { .. } => "transport",
            Self::Unavailable { .. } => "unavailable",
            Self::ResourceExhausted { .. } => "resource_exhausted",
            Self::Timeout { .. } => "timeout",
            Self::StreamDisconnected { .. } => "stream_disconnected",
            Self::StreamBackpressure => "stream_backpressure",
            Self::Contextual { source, .. } => source.code(),
            Self::OutcomeUnknown { .. } => "outcome_unknown",
            Self::PartitionUnavailable { .. } => "partition_unavailable",
        }
    }

    /// Every code of the wire protocol with its class.
    pub const ALL_CODES: &'static [(&'static str, ErrorClass)] = ALL_CODES;

    /// When to come back, where the error knows it.
    pub fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::ResourceExhausted { retry_after_ms, .. } => *retry_after_ms,
            Self::PartitionUnavailable { retry_after_ms, .. } => Some(*retry_after_ms),
            Self::Contextual { source, .. } => source.retry_after_ms(),
            _ => None,
        }
    }

    /// Returns the innermost error, without the `Contextual` wrappers. Use it to match on an error.
    pub fn root(&self) -> &Self {
        match self {
            Self::Contextual { source, .. } => source.root(),
            other => other,
        }
    }

    /// Adds the action that failed to a transport, capacity or timeout error. Other errors stay unwrapped, so that
    /// callers can match on them.
    pub fn with_context(self, context: impl Into<String>) -> Self {
        match self {
            Self::Transport { .. }
            | Self::Unavailable { .. }
            | Self::ResourceExhausted { .. }
            | Self::Timeout { .. }
            | Self::Contextual { .. } => Self::Contextual { source: Box::new(self), context: context.into() },
            other => other,
        }
    }

    /// A refused argument or value.
    pub fn validation(kind: ValidationKind, detail: impl Into<String>) -> Self {
        Self::Validation { kind, detail: detail.into(), refused: None }
    }

    /// A refused argument.
    pub fn invalid_input(detail: impl Into<String>) -> Self {
        Self::validation(ValidationKind::InvalidInput, detail)
    }

    /// A stored value that cannot be read.
    pub fn corruption(record: &str, field: &str, value: &str) -> Self {
        Self::validation(ValidationKind::Corruption, format!("{record}.{field}: {}", value.escape_debug()))
    }

    /// Something does not exist.
    pub const fn not_found(entity: Entity) -> Self {
        Self::NotFound { entity }
    }

    /// The execution does not exist.
    pub const fn execution_not_found() -> Self {
        Self::not_found(Entity::Execution)
    }

    /// The engine contradicts itself.
    pub fn bug(kind: BugKind, detail: impl Into<String>) -> Self {
        Self::Bug { kind, detail: detail.into() }
    }
}

impl From<ContentionKind> for EngineError {
    fn from(kind: ContentionKind) -> Self {
        Self::Contention { kind }
    }
}

impl From<ConflictKind> for EngineError {
    fn from(kind: ConflictKind) -> Self {
        Self::Conflict { kind }
    }
}

impl From<StateKind> for EngineError {
    fn from(kind: StateKind) -> Self {
        Self::State { kind }
    }
}

/// Formats an error as `code: meaning`, followed by the detail if there is one.
fn labelled(code: &str, meaning: &str, detail: &str) -> String {
    if detail.is_empty() { format!("{code}: {meaning}") } else { format!("{code}: {meaning}: {detail}") }
}

/// Formats a validation error, and leaves out the generic meaning of `invalid_input` if there is a detail.
///
/// The exception is a detail that itself starts with that meaning, because a client strips the meaning once.
fn validation(kind: ValidationKind, detail: &str) -> String {
    if kind == ValidationKind::InvalidInput && !detail.is_empty() && !detail.starts_with(kind.meaning()) {
        return labelled(kind.code(), detail, "");
    }
    labelled(kind.code(), kind.meaning(), detail)
}

/// Describes an exhausted resource. A `max` of 0 means that its limit is unknown.
fn exhausted(pool: &str, max: u64) -> String {
    match (pool, max) {
        ("draining", 0) => "the node is draining and takes no new work".to_owned(),
        ("counting", 0) => "the executions are still being counted after a restart".to_owned(),
        ("missing_node", 0) => "cannot count all executions, because a node is not responding".to_owned(),
        ("flow_removal", 0) => "an earlier flow with this id is still being removed; try again later".to_owned(),
        (_, 0) => format!("the {pool} is at capacity"),
        _ => format!("{pool} is full, its limit is {max}"),
    }
}

/// Formats a `Contention` error. For an execution that is not active, it adds the state that the execution is in.
fn contention(kind: &ContentionKind) -> String {
    let detail = match kind {
        ContentionKind::ExecutionNotActive(at) if at.lifecycle_phase == LifecyclePhase::Terminal => {
            format!("it ended as {}", at.terminal_outcome.as_str())
        }
        ContentionKind::ExecutionNotActive(at) => {
            format!("it is {}", at.lifecycle_phase.as_str())
        }
        _ => String::new(),
    };
    labelled(kind.code(), kind.meaning(), &detail)
}

/// Formats a `Conflict` error, with the id of the conflicting flow, key or dependency.
fn conflict(kind: &ConflictKind) -> String {
    let detail = match kind {
        ConflictKind::AlreadyMemberOfDifferentFlow(flow) => &flow.to_string(),
        ConflictKind::RotationConflict(kid) => kid,
        ConflictKind::DependencyAlreadyExists(edge) => &edge.edge_id.to_string(),
        ConflictKind::IdempotencyConflict(first) => {
            &format!("{} differs ({}); use a new key or id", first.execution_id, first.parts.join(", "))
        }
        _ => "",
    };
    labelled(kind.code(), kind.meaning(), detail)
}

impl From<crate::ids::IdError> for EngineError {
    fn from(error: crate::ids::IdError) -> Self {
        Self::invalid_input(error.to_string())
    }
}

#[cfg(test)]
mod tests;
