//! `fail_execution`: ends the attempt in failure. The retry policy then schedules another attempt, or the execution
//! fails permanently.
//!
//! A worker that gets no response sends the call again, and receives the first call's outcome.

use super::complete_execution::check_index;
use crate::backoff::{self, FailureClass};
use crate::command::leases::fencing::{self, FenceTriple, OnExpiry, Source};
use crate::command::leases::leasing;
use crate::command::waits::retried_waits;
use crate::command::{ExecutionRule, text};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::{AttemptIndex, ExecutionId};
use crate::policy::RetryPolicy;
use crate::record::{Execution, Pending};
use crate::state::{AttemptLifecycle, AttemptState, TerminalOutcome};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `fail_execution`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct FailExecution {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// Proof of the lease; optional for an operator.
    pub fence: FenceTriple,
    /// The attempt that ends, if the caller names it.
    pub attempt_index: Option<AttemptIndex>,
    /// A human-readable reason; truncated to [`text::REASON_BYTES_MAX`] bytes.
    pub failure_reason: String,
    /// The category that the retry policy matches; truncated to 256 bytes.
    pub failure_category: String,
    /// The kind of failure, if the caller knows it.
    pub failure_class: Option<FailureClass>,
    /// Overrides the stored retry policy; empty does not.
    pub retry_policy_json: Option<String>,
    /// The party that requests the change.
    pub source: Source,
}

/// The response of `fail_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub enum FailOutcome {
    /// Another attempt follows.
    RetryScheduled {
        /// Not before this time.
        delay_until: TimestampMs,
        /// The index it will have.
        next_attempt_index: AttemptIndex,
    },
    /// The execution failed permanently.
    TerminalFailed,
}

impl FailExecution {
    /// Returns the earlier outcome if the attempt with this fence has already failed.
    fn earlier_outcome(&self, execution: &Execution) -> Option<FailOutcome> {
        if execution.vector().terminal_outcome() == TerminalOutcome::Failed
            && fencing::ended_under(execution, &self.fence)
        {
            return Some(FailOutcome::TerminalFailed);
        }

        let Some(Pending::Retry { lease_epoch, attempt_id, .. }) = &execution.pending else {
            return None;
        };
        let Ok(Some(fence)) = self.fence.shape() else { return None };
        let awaits_retry = execution.vector().attempt_state() == AttemptState::PendingRetryAttempt;
        let is_same_lease = fence.lease_epoch == *lease_epoch && fence.attempt_id == *attempt_id;
        (awaits_retry && is_same_lease).then(|| FailOutcome::RetryScheduled {
            delay_until: execution.delay_until.unwrap_or(execution.last_transition_at),
            next_attempt_index: AttemptIndex(execution.total_attempt_count),
        })
    }
}

impl ExecutionRule for FailExecution {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<FailOutcome, Rejection> {
        if let Some(execution) = view.find_execution(self.execution_id)
            && let Some(outcome) = self.earlier_outcome(&execution)
        {
            // This may be a late report from a handler that timed out. It has now stopped, so the retry may start.
            if let Some(fence) = self.fence.shape()? {
                crate::command::steps::release_linger(view, self.execution_id, fence)?;
            }
            return Ok(outcome);
        }

        // Check the lease. An operator needs no fence, and an overdue lease is marked as expired although the call
        // fails.
        let held = fencing::validate(view, context, self.execution_id, &self.fence, &self.source, OnExpiry::Mark)?;
        check_index(&held.execution, self.attempt_index)?;

        // The handler may have failed only because its group's cancellation reached a child first. Cancel it instead,
        // so that no failure hook starts and no mailbox pauses.
        if super::groups::cancel_if_covered(view, context, &held.execution, Some(held.lease.fence().into()))? {
            return Ok(FailOutcome::TerminalFailed);
        }

        let now = context.now;
        let mut next = (*held.execution).clone();
        let policy_override =
            self.retry_policy_json.as_deref().filter(|json| !json.is_empty()).map(RetryPolicy::from_json_lenient);
        let reason = text::fitted(&self.failure_reason, text::REASON_BYTES_MAX);
        let category = text::fitted(&self.failure_category, text::KIND_BYTES_MAX);
        leasing::end_attempt(&mut next, AttemptLifecycle::EndedFailure, Some(&reason), Some(&category), now);
        next.failure_reason = Some(reason);

        let retry = schedule_retry(view, &mut next, policy_override.as_ref(), self.failure_class, &category, context)?;
        let outcome = if let Some(delay_until) = retry {
            FailOutcome::RetryScheduled { delay_until, next_attempt_index: AttemptIndex(next.total_attempt_count) }
        } else {
            leasing::release(view, &mut next, "failed_terminal", now);
            leasing::terminate(view, &mut next, TerminalOutcome::Failed, false, now);
            FailOutcome::TerminalFailed
        };

        view.put_execution(Arc::new(next));
        Ok(outcome)
    }
}

/// Schedules the retry of an attempt that has just failed, and returns its time.
///
/// Changes nothing if the policy allows no retry. `policy_override` replaces the stored policy.
pub(crate) fn schedule_retry(
    view: &mut View<'_>,
    next: &mut Execution,
    policy_override: Option<&RetryPolicy>,
    class: Option<FailureClass>,
    category: &str,
    context: &Context,
) -> Result<Option<TimestampMs>, EngineError> {
    let policy = policy_override
        .or_else(|| next.spec.policy.as_ref()?.retry_policy.as_ref())
        .filter(|policy| backoff::should_retry(Some(policy), next.retry_count, class, category))
        .filter(|_| !next.has_no_retry_left());
    let Some((policy, attempt)) = policy.zip(next.attempt.as_ref()) else { return Ok(None) };
    let delay_until = context.now.plus(backoff::delay_ms(&policy.backoff, next.retry_count, context.random));

    // Keep the failed lease's ids, by which `earlier_outcome` recognises a repeated call.
    next.pending = Some(Pending::Retry {
        reason: next.failure_reason.clone().unwrap_or_default(),
        previous_attempt_index: attempt.index,
        lease_epoch: attempt.lease_epoch,
        attempt_id: attempt.attempt_id,
    });
    leasing::release(view, next, "failed_retry_scheduled", context.now);
    retried_waits::before_retry(view, next, class, context.now)?;

    next.retry_count += 1;
    next.delay_until = Some(delay_until);
    next.attempt_timeout = None;
    next.grant = None;
    let vector = next.vector().retry_scheduled();
    next.transition(vector, context.now);
    Ok(Some(delay_until))
}
