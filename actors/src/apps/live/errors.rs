//! Builds the errors with which the owner of a key rejects a message before it starts.

use leasehold_contract::EngineError;

/// Identifies the error for a kind or a method that the owner lacks.
const NOT_REGISTERED: &str = "kind: the node that owns this key has not registered";

/// Returns the error for a kind that this node has not registered.
pub(super) fn not_registered(kind: &str) -> EngineError {
    EngineError::invalid_input(format!(
        "{NOT_REGISTERED} {kind:?}; register the actor on every node, and set `weight = 0` in the cluster settings of \
         a node that runs no actors, such as `leasehold serve`"
    ))
}

/// Returns the error for a call to a method that this node has not registered.
pub fn lacks_method(kind: &str, method: &str) -> EngineError {
    EngineError::invalid_input(format!(
        "{NOT_REGISTERED} the method {method:?} of {kind:?}; add it with `.method(..)` on every node"
    ))
}

/// Returns true if the owner's program lacks the code for a message, as it may during a deploy.
pub(super) fn is_missing_code(error: &EngineError) -> bool {
    let EngineError::Validation { detail, .. } = error else { return false };
    detail.contains(NOT_REGISTERED)
}

/// Returns the error for a limit of `ActorOptions` that has been reached.
pub(super) const fn full(pool: &'static str, max: usize) -> EngineError {
    EngineError::ResourceExhausted { pool, max: max as u64, retry_after_ms: Some(1000) }
}
