//! The types of `read_execution_policy`, `find_execution` and `list_execution_events`.

use crate::{EngineResult, EventView};
use leasehold_core::full_policy::Policy;
use leasehold_core::ids::{BudgetId, ExecutionId, Namespace, QuotaPolicyId};
use leasehold_core::record::Execution;
use leasehold_core::steps::ChildRole;
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// Arguments of `read_execution_policy`. Refused with `execution_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReadExecutionPolicy {
    /// The execution.
    pub execution_id: ExecutionId,
}

impl ReadExecutionPolicy {
    /// Names the execution.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self { execution_id }
    }
}

/// The policy and limits of an execution, and how much of them it has used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ExecutionTerms {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its policy with the defaults filled in, in the form that a create takes; `null` if it has none.
    ///
    /// It lacks the members that only the create used: `on_duplicate`, `debounce_max_ms` and `trace_context`.
    /// Its `start_by` is the start deadline in force, which may follow from `start_within_ms`.
    pub policy: Value,
    /// The budgets that it is attached to.
    pub budget_ids: Vec<BudgetId>,
    /// The quota policy that it is attached to.
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// Its key of that policy.
    pub quota_key: Option<String>,
    /// The capabilities that a worker needs for it.
    pub required_capabilities: Vec<String>,
    /// The number of retries so far.
    pub retries: u32,
    /// The most retries.
    pub max_retries: u32,
    /// The number of replays so far.
    pub replays: u32,
    /// The most replays.
    pub max_replays: u32,
    /// The time at which it expires.
    pub deadline_at: Option<Rfc3339>,
    /// The identity that its creator gave.
    pub creator_identity: String,
    /// The idempotency key of its create.
    pub idempotency_key: Option<String>,
    /// The encoding of its payload.
    pub payload_encoding: Option<String>,
    /// The encoding of its result.
    pub result_encoding: Option<String>,
    /// Its parent, if it is a child or an undo.
    pub parent_id: Option<ExecutionId>,
    /// True if it is an undo.
    pub is_undo: bool,
    /// True if it is a child that runs again only through a replay of its parent.
    pub is_attached: bool,
    /// True if it has reached its `max_reclaim_count`, so that losing its lease would fail it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_out_of_reclaims: bool,
}

impl ExecutionTerms {
    /// Describes a record.
    ///
    /// # Errors
    ///
    /// `corruption`.
    #[doc(hidden)]
    pub fn of(execution: &Execution) -> EngineResult<Self> {
        let spec = &execution.spec;
        let extras = execution.extras.get();
        let parent = execution.parent()?;
        let quota_policy_id = execution.quota_policy_id();
        let quota_key = execution.quota_key()?;
        let quota_key = quota_key.map(|key| key.name.to_string());
        let retry = spec.policy.as_ref().and_then(|policy| policy.retry_policy.as_ref());
        Ok(Self {
            execution_id: execution.id,
            policy: Policy::of(execution)?.to_json(),
            budget_ids: execution.budget_ids().to_vec(),
            quota_policy_id,
            quota_key,
            required_capabilities: spec.requirements.iter().map(str::to_owned).collect(),
            retries: execution.retry_count,
            max_retries: retry.map_or(0, |retry| retry.max_retries),
            replays: execution.replay_count,
            max_replays: execution.replay_cap(),
            deadline_at: execution.deadline_at.map(Rfc3339),
            creator_identity: spec.creator_identity.to_string(),
            idempotency_key: extras.and_then(|extras| extras.idempotency_key.as_deref()).map(str::to_owned),
            payload_encoding: spec.payload_encoding.as_deref().map(str::to_owned),
            result_encoding: execution.result_encoding.clone(),
            parent_id: parent.map(|link| link.id),
            is_undo: parent.is_some_and(|link| link.role == ChildRole::Undo),
            is_attached: parent.is_some_and(|link| link.role == ChildRole::Attached),
            is_out_of_reclaims: execution.lease_reclaim_count >= execution.reclaim_cap(None),
        })
    }

    /// Checks that revoking the lease would run the execution again.
    ///
    /// # Errors
    ///
    /// `invalid_input` if it would fail the execution instead.
    #[doc(hidden)]
    pub fn check_restart(&self) -> EngineResult<()> {
        if self.is_out_of_reclaims {
            return Err(crate::EngineError::invalid_input(
                "a restart would fail this execution, because it has reached its max_reclaim_count; \
                 cancel it, and then replay it",
            ));
        }
        Ok(())
    }
}

/// Arguments of `find_execution`. Fails with `execution_not_found` or `invalid_input`.
///
/// If you submit in your own transaction, the server creates the execution shortly after you commit, so this lookup may
/// not find it immediately.
///
/// You cannot find an execution that was submitted with `ordered_by` this way.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FindExecution {
    /// The idempotency key of the create.
    pub idempotency_key: String,
    /// The namespace of the create; `default` by default.
    pub namespace: Option<Namespace>,
}

impl FindExecution {
    /// Names a key in the default namespace.
    pub fn new(idempotency_key: impl Into<String>) -> Self {
        Self { idempotency_key: idempotency_key.into(), namespace: None }
    }

    /// Names the key of a singleton, a replacement or a debounce, which counts within its kind.
    pub fn singleton(kind: &str, key: &str) -> Self {
        Self::new(format!("{kind}:{key}"))
    }
}

/// Arguments of `list_execution_events`. Refused with `execution_not_found` and `invalid_input`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListExecutionEvents {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The `next` of the page before.
    pub cursor: Option<String>,
}

impl ListExecutionEvents {
    /// Asks for the first page.
    pub const fn new(execution_id: ExecutionId) -> Self {
        Self { execution_id, cursor: None }
    }
}

/// A page of the events of one execution. It may be short or empty although more follow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ExecutionEvents {
    /// The events, oldest first.
    pub items: Vec<EventView>,
    /// The cursor of the next page; `None` at the end.
    pub next: Option<String>,
    /// The time up to which retention has removed the log, if the execution is that old.
    pub removed_until_at: Option<Rfc3339>,
}
