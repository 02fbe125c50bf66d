//! `promote_delayed`: a delayed execution whose time has come becomes eligible to be claimed.
//!
//! An outcome whose name ends in `Cleaned` means that there was nothing to do. Nothing is deleted.

use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::ids::ExecutionId;
use crate::record::Execution;
use crate::state::{EligibilityState, Park};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `promote_delayed`. It is never refused; the outcome says if there was nothing to do.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct PromoteDelayed {
    /// The id of the execution.
    pub execution_id: ExecutionId,
}

/// The response of `promote_delayed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub enum PromoteOutcome {
    /// It is eligible now.
    Promoted,
    /// Its time has not come.
    NotYetDue,
    /// There is no such execution.
    NotFoundCleaned,
    /// It is not runnable.
    NotRunnableCleaned,
    /// It waits for no time.
    NotDelayedCleaned,
}

impl PromoteOutcome {
    /// The wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Promoted => "promoted",
            Self::NotYetDue => "not_yet_due",
            Self::NotFoundCleaned => "not_found_cleaned",
            Self::NotRunnableCleaned => "not_runnable_cleaned",
            Self::NotDelayedCleaned => "not_delayed_cleaned",
        }
    }
}

impl ExecutionRule for PromoteDelayed {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<PromoteOutcome, Rejection> {
        let Some(execution) = view.find_execution(self.execution_id) else {
            return Ok(PromoteOutcome::NotFoundCleaned);
        };
        if !execution.vector().is_runnable() {
            return Ok(PromoteOutcome::NotRunnableCleaned);
        }
        if execution.vector().eligibility_state() != EligibilityState::NotEligibleUntilTime {
            return Ok(PromoteOutcome::NotDelayedCleaned);
        }
        // A retry also waits while the previous attempt's lease lingers, because that handler may still be running.
        if execution.delay_until.max(execution.lingers_until()?).is_some_and(|until| until > context.now) {
            return Ok(PromoteOutcome::NotYetDue);
        }

        promote(view, &execution, context.now);
        Ok(PromoteOutcome::Promoted)
    }
}

/// Makes a delayed execution eligible. The attempt state is kept, because it tells the next claim whether to start or
/// resume an attempt.
pub(crate) fn promote(view: &mut View<'_>, execution: &Execution, now: TimestampMs) {
    let mut next = execution.clone();
    next.delay_until = None;
    next.blocking_detail = None;
    let vector = next.vector().parked(Park::Eligible);
    next.transition(vector, now);
    view.put_execution(Arc::new(next));
}
