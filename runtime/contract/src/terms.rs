//! Defines the *terms* of a task: the retry, time and quota limits that its worker needs to know.
//!
//! The terms also decide whether a task may be *prefetched*: claimed early, so that it waits in the worker until a slot
//! is free.

use leasehold_core::backoff::{FailureClass, should_retry};
use leasehold_core::ids::{BudgetId, QuotaPolicyId};
use leasehold_core::mailbox::OnFailure;
use leasehold_core::policy::RetryPolicy;
use leasehold_core::record::Execution;
use leasehold_core::steps::ChildRole;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use leasehold_core::capability::TIMEOUTS_CAPABILITY;

/// The shortest attempt timeout with which a task may be prefetched. A worker lets a task wait for a tenth of its
/// timeout, and at most 1 s.
pub(crate) const PREFETCH_TIMEOUT_MS_MIN: u64 = 10_000;

/// The shortest lease of a prefetched task with a timeout. The lease must outlast the pause in renewals that
/// [`TaskTerms::timeout_allows_prefetch`] describes.
#[doc(hidden)]
pub const PREFETCH_LEASE_MS_MIN: u64 = 6000;

/// The limits of a claimed execution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TaskTerms {
    /// The most reclaims in a row.
    pub max_reclaim_count: u32,
    /// The most retries.
    #[serde(default)]
    pub max_retries: u32,
    /// The categories of failure that are retried; empty means all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub retryable_categories: Vec<String>,
    /// The quota policy that has admitted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota_policy_id: Option<QuotaPolicyId>,
    /// The budgets that it draws on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub budget_ids: Vec<BudgetId>,
    /// The time at which this attempt times out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt_timeout_at: Option<TimestampMs>,
    /// True if the task may be prefetched although it has a timeout. It may then wait in the worker for up to a second.
    ///
    /// Add that wait to its time limit, and send no renewals from 3 s before the original limit until the extended
    /// limit. That pause must not exceed half of the lease.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub timeout_allows_prefetch: bool,
    /// The time at which the execution expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_at: Option<TimestampMs>,
    /// The time by which a first attempt must start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_by: Option<TimestampMs>,
    /// True if `start_by` applies to this claim, because no handler has started yet. A worker that cannot start the
    /// task in time gives it back unstarted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub first_start: bool,
    /// True if the span of this run is a child of the task's `trace_context`. Otherwise it only links to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub continues_trace: bool,
    /// True if a workflow has spawned the task, and it is neither an undo nor a message that it has told an actor.
    ///
    /// After a programming error, such a task should wait for a fix instead of failing its parent. To do so without a
    /// journal, report a progress message that starts with `[programming error] `, and then delay the task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_child: bool,
    /// True if the task is an undo. Its steps should by default retry for as long as the undo itself does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undo: bool,
}

impl TaskTerms {
    /// Returns the terms of a leased execution.
    pub fn of(execution: &Execution) -> Self {
        let retries = execution.spec.policy.as_ref().and_then(|policy| policy.retry_policy.as_ref());
        let role = execution.parent().ok().flatten().map(|parent| parent.role);
        Self {
            max_reclaim_count: execution.reclaim_cap(None),
            max_retries: retries.map_or(0, |retries| retries.max_retries),
            retryable_categories: retries.map_or_default(|retries| retries.retryable_categories.clone()),
            quota_policy_id: execution.quota_policy_id(),
            budget_ids: execution.budget_ids().to_vec(),
            attempt_timeout_at: execution.attempt_timeout_at(),
            timeout_allows_prefetch: execution.timeout_on_call_ms().is_some_and(|ms| ms >= PREFETCH_TIMEOUT_MS_MIN)
                && execution.lease.as_ref().is_some_and(|lease| lease.ttl_ms >= PREFETCH_LEASE_MS_MIN),
            deadline_at: execution.deadline_at,
            start_by: execution.start_by().filter(|_| execution.total_attempt_count == 1),
            first_start: execution.start_by().is_some() && execution.is_first_claim(),
            // The commands that need a damaged record report it. A trace is no reason to fail a claim.
            continues_trace: execution.continues_trace().unwrap_or(false),
            is_undo: role == Some(ChildRole::Undo),
            // A message that was sent to an actor with `tell` is recognised by pausing its mailbox if it fails.
            is_child: role.is_some_and(|role| role != ChildRole::Undo)
                && !matches!(execution.message(), Ok(Some(message)) if message.is_actor && message.on_failure == OnFailure::Pause),
        }
    }

    /// Returns true if the engine retries this failure of a task that has used `retry_count` retries.
    #[doc(hidden)]
    pub fn allow_retry(&self, retry_count: u32, class: FailureClass, category: &str) -> bool {
        let retryable_categories = self.retryable_categories.clone();
        let policy = RetryPolicy { max_retries: self.max_retries, retryable_categories, ..RetryPolicy::default() };
        should_retry(Some(&policy), retry_count, Some(class), category)
    }

    /// Returns true if the task may wait in a worker's buffer. It may not if it has a quota, a timeout or a deadline,
    /// because rates and time limits count from the claim.
    pub const fn may_wait(&self) -> bool {
        self.attempt_timeout_at.is_none() && self.may_wait_briefly()
    }

    /// Returns true if the task may be prefetched automatically, which makes it wait for a fraction of a second.
    pub(crate) const fn may_wait_briefly(&self) -> bool {
        self.quota_policy_id.is_none()
            && (self.attempt_timeout_at.is_none() || self.timeout_allows_prefetch)
            && self.deadline_at.is_none()
            && self.start_by.is_none()
    }
}
