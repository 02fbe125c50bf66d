//! `expire_execution`: end an attempt or an execution that ran out of time.
//!
//! An attempt timeout is a failure of class `timeout`, which the retry policy
//! may retry. The deadline is never retried.
//!
//! An outcome whose name ends in `Cleaned` means that there was nothing to do. Nothing is deleted.

use super::fail_execution::schedule_retry;
use crate::backoff::FailureClass;
use crate::command::ExecutionRule;
use crate::command::leases::leasing;
use crate::decision::{Context, Rejection};
use crate::ids::{AttemptIndex, ExecutionId};
use crate::record::{Execution, StartDeadline};
use crate::state::{AttemptLifecycle, TerminalOutcome};
use crate::view::View;
use std::sync::Arc;

/// The time limit that has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub enum ExpirePhase {
    /// The timeout of the running attempt.
    AttemptTimeout,
    /// The deadline of the whole execution.
    ExecutionDeadline,
}

impl ExpirePhase {
    /// The wire spelling; also the failure reason it leaves.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::AttemptTimeout => "attempt_timeout",
            Self::ExecutionDeadline => "execution_deadline",
        }
    }

    /// Reads the wire spelling; anything else is `None`.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "attempt_timeout" => Some(Self::AttemptTimeout),
            "execution_deadline" => Some(Self::ExecutionDeadline),
            _ => None,
        }
    }
}

/// Arguments of `expire_execution`. It is never refused; the outcome says if there was nothing to do.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ExpireExecution {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// The timeout or deadline that has passed.
    pub phase: ExpirePhase,
    /// The attempt that timed out; `None` means the current one. Ignored for a deadline.
    pub attempt_index: Option<AttemptIndex>,
}

/// The response of `expire_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub enum ExpireOutcome {
    /// The execution ended now, or its attempt did and a retry follows.
    Expired,
    /// It had ended before.
    AlreadyTerminal,
    /// There is no such execution.
    NotFoundCleaned,
    /// The clock runs, but is not out yet.
    NotYetDue,
    /// No such clock runs: none was set, the attempt is interrupted, or the
    /// timeout was armed for another attempt.
    NotArmed,
}

impl ExpireOutcome {
    /// The wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::AlreadyTerminal => "already_terminal",
            Self::NotFoundCleaned => "not_found_cleaned",
            Self::NotYetDue => "not_yet_due",
            Self::NotArmed => "not_armed",
        }
    }
}

impl ExecutionRule for ExpireExecution {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<ExpireOutcome, Rejection> {
        let Some(execution) = view.find_execution(self.execution_id) else {
            return Ok(ExpireOutcome::NotFoundCleaned);
        };
        if execution.vector().is_terminal() {
            return Ok(ExpireOutcome::AlreadyTerminal);
        }

        let due = match self.phase {
            ExpirePhase::ExecutionDeadline => execution.expires_at(),
            ExpirePhase::AttemptTimeout => {
                let is_current = self.attempt_index.is_none_or(|index| index == execution.current_attempt_index());
                if is_current { execution.attempt_timeout_at() } else { None }
            }
        };
        match due {
            None => Ok(ExpireOutcome::NotArmed),
            Some(at) if at > context.now => Ok(ExpireOutcome::NotYetDue),
            Some(_) => {
                expire(view, &execution, self.phase, context)?;
                Ok(ExpireOutcome::Expired)
            }
        }
    }
}

/// Ends the attempt after its timeout or the execution's deadline. The execution also finishes, unless a retry is
/// scheduled.
pub(crate) fn expire(
    view: &mut View<'_>,
    execution: &Execution,
    phase: ExpirePhase,
    context: &Context,
) -> Result<(), Rejection> {
    let now = context.now;
    let mut next = execution.clone();
    let class = (phase == ExpirePhase::AttemptTimeout).then_some(FailureClass::Timeout);
    let category = class.map(FailureClass::as_str);
    leasing::end_attempt(&mut next, AttemptLifecycle::EndedFailure, Some(phase.as_str()), category, now);
    // A missed start deadline arrives here as `ExecutionDeadline`, but gets its own reason.
    let reason = if execution.has_missed_start(now) { StartDeadline::REASON } else { phase.as_str() };
    next.failure_reason = Some(reason.to_owned());

    // Only an attempt timeout has a category, and it is only retried before the execution's deadline.
    let is_before_deadline = execution.deadline_at.is_none_or(|at| at > now);
    let retry = match category {
        Some(category) if is_before_deadline => schedule_retry(view, &mut next, None, class, category, context)?,
        _ => None,
    };
    if retry.is_none() {
        // Save any hold or start date for a replay, before `terminate` clears them.
        crate::command::controls::saved_hold::save(view, &mut next, now)?;
        leasing::release(view, &mut next, &format!("expired:{}", phase.as_str()), now);
        leasing::terminate(view, &mut next, TerminalOutcome::Expired, false, now);
    }

    view.put_execution(Arc::new(next));
    // The handler may still be running. Where an overlap would do harm, make the retry wait until it has stopped.
    Ok(crate::command::steps::linger_after_timeout(view, context, execution)?)
}
