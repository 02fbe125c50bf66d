//! Builds the errors of calls to live actors, and classifies them.
//!
//! Most of them are an `EngineError::Transport`, whose `backend` field holds one of the labels below. The label is kept
//! when an error travels between nodes, so the sender can tell the causes apart and decide whether to retry.

use leasehold_contract::EngineError;
use leasehold_core::error::BackendErrorKind;

/// The method has returned an error.
pub const METHOD_FAILED: &str = "actor_method";
/// The actor could not run the method.
const NOT_RUN: &str = "actor";
/// The owner has not registered the kind or the method. Callers get this as `invalid_input`.
pub(super) const LACKS_CODE: &str = "actor_code";
/// The owner cannot decode the argument. Callers get this as `invalid_input`.
pub(super) const UNREADABLE: &str = "actor_argument";

const fn error(backend: &'static str, message: String) -> EngineError {
    EngineError::Transport { backend, kind: BackendErrorKind::Other, message }
}

pub(super) const fn not_run(message: String) -> EngineError {
    error(NOT_RUN, message)
}

/// Returns the error for a kind that this node has not registered.
pub(super) fn not_registered(kind: &str) -> EngineError {
    let message = format!(
        "kind: the node that owns this key has not registered {kind:?}; register the actor on every node, and set \
         `weight = 0` in the cluster settings of a node that runs no actors, such as `leasehold serve`"
    );
    error(LACKS_CODE, message)
}

/// Returns the error for a method that this node has not registered. `with` names the builder function that adds it.
pub fn lacks_method(kind: &str, method: &str, with: &str) -> EngineError {
    let message = format!(
        "kind: the node that owns this key has not registered the method {method:?} of {kind:?} with \
         `.{with}(..)`; check its name, or add it on every node"
    );
    error(LACKS_CODE, message)
}

/// Returns the error for an argument that does not fit its method.
pub fn unreadable(kind: &str, cause: &dyn std::fmt::Display) -> EngineError {
    error(UNREADABLE, format!("argument: the live actor {kind:?} cannot decode it ({cause})"))
}

/// Returns the error for a limit of `ActorOptions` that has been reached.
pub(super) const fn full(pool: &'static str, max: usize) -> EngineError {
    EngineError::ResourceExhausted { pool, max: max as u64, retry_after_ms: Some(1000) }
}

/// Returns the form in which a caller gets an error.
pub(super) fn for_caller(error: EngineError) -> EngineError {
    match error {
        EngineError::Transport { backend: LACKS_CODE | UNREADABLE, message, .. } => EngineError::invalid_input(message),
        error => error,
    }
}

/// Returns true if the error of a call proves that its method has not run, and never will.
pub fn has_not_run(error: &EngineError) -> bool {
    matches!(
        error.root(),
        EngineError::Validation { .. }
            | EngineError::ResourceExhausted { .. }
            | EngineError::PartitionUnavailable { .. }
            | EngineError::Transport { backend: NOT_RUN, .. }
    )
}
