//! The types of `erase_executions`, and the check for an erased result.

use crate::{Engine, EngineError, EngineResult};
use leasehold_core::erasure::{ERASED_TAG, result_erased};
use leasehold_core::ids::{ExecutionId, Namespace};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The most executions of one erasure.
pub const ERASE_IDS_MAX: usize = 100;

/// The most copies that an answer lists for one execution.
pub const ERASE_COPIES_MAX: usize = 1000;

/// Arguments of `erase_executions`. Refused with `invalid_input` for more than 100 ids.
///
/// An erasure removes payloads, results, step values, signals, output and the reasons of errors. The id, the outcome,
/// the tags and the idempotency key remain until retention deletes the execution. An erased execution cannot be
/// replayed.
///
/// After an error, a timeout or a crash, send the same ids again. The tag `leasehold.erased=true` only shows that an
/// erasure has started. It is complete when you get `erased` or `already_erased`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct EraseExecutions {
    /// The executions, at most 100.
    pub execution_ids: Vec<ExecutionId>,
    /// Treat the executions of other namespaces as not found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// Change nothing, and report what would be erased.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

impl EraseExecutions {
    /// Returns the erasure of some executions, in any namespace.
    pub const fn new(execution_ids: Vec<ExecutionId>) -> Self {
        Self { execution_ids, namespace: None, dry_run: false }
    }
}

/// The effect of an erasure on one execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EraseOutcome {
    /// Its values are gone.
    Erased,
    /// A call without `dry_run` would erase it.
    WouldErase,
    /// An earlier call has erased it.
    AlreadyErased,
    /// It or its flow has not ended, it still unwinds, or it pauses its mailbox. Nothing of it was changed.
    NotSettled,
    /// It does not exist.
    NotFound,
}

impl EraseOutcome {
    /// Returns its name in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Erased => "erased",
            Self::WouldErase => "would_erase",
            Self::AlreadyErased => "already_erased",
            Self::NotSettled => "not_settled",
            Self::NotFound => "not_found",
        }
    }
}

/// The answer for one execution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ErasedExecution {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The effect on it.
    pub outcome: EraseOutcome,
    /// Other executions that may hold copies of its values and are not erased, such as its parent and its children.
    #[serde(default)]
    pub copies: Vec<ExecutionId>,
    /// True if there are more than these 1,000. Erase them, then repeat the call to get the next.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_more_copies: bool,
}

impl ErasedExecution {
    /// Returns an answer without copies.
    pub const fn new(execution_id: ExecutionId, outcome: EraseOutcome) -> Self {
        Self { execution_id, outcome, copies: Vec::new(), has_more_copies: false }
    }
}

/// The response of `erase_executions`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ExecutionsErased {
    /// One item for each id, in the order of the request.
    pub items: Vec<ErasedExecution>,
}

impl ExecutionsErased {
    /// Joins the answers.
    pub const fn new(items: Vec<ErasedExecution>) -> Self {
        Self { items }
    }
}

/// Tells an erased result from an empty one, after a read has found no result.
///
/// The execution stays `completed`, and a parent that has received the result keeps its own copy. Readers of an erased
/// result get the following:
///
/// * In Rust, `wait` and `result` return an error whose `refusal_cause()` is `RefusalCause::ResultErased`.
/// * Over HTTP, `result?wait_ms` returns 204 with the header `Leasehold-Erased: true`.
/// * An `ask` that repeats the idempotency key gets the same error as `result`.
/// * Django's `get_result` and `refresh` raise `TaskResultDoesNotExist`.
/// * `leasehold wait`, `submit --wait` and `actor ask` print an error, and exit with code 1.
/// * The last item of `follow` has `erased: true`.
/// * A replayed workflow that reuses the erased child gets a failed step with the category `result_erased`. The child
///   does not run again, unless you replay `--from` that step.
/// * A new flow dependency that would pass the result on fails with `invalid_input` and the cause `result_erased`.
///
/// # Errors
///
/// The cause `result_erased`, or the error of reading the execution.
#[doc(hidden)]
pub async fn check_result_not_erased(engine: &dyn Engine, id: ExecutionId) -> EngineResult<()> {
    match engine.get_execution_tag(id, ERASED_TAG.0).await {
        Ok(Some(_)) => Err(result_erased(id)),
        Ok(None) | Err(EngineError::NotFound { .. }) => Ok(()),
        // A read token may read the result, but not the tags.
        Err(EngineError::Contextual { context, .. }) if context == "scope_missing" => Ok(()),
        Err(error) => Err(error),
    }
}
