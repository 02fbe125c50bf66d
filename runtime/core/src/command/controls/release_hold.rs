//! `release_hold`: removes an operator's hold, so that the execution can start.
//!
//! While an execution is finished, or waits for its dependencies or its mailbox, its state cannot show a hold. The
//! hold is then saved in a `Beneath` value, together with any start date, which stays after the release.

use super::saved_hold;
use crate::command::execution_rule::InFlow;
use crate::command::{ExecutionRule, UnblockExecution};
use crate::decision::{Context, Rejection};
use crate::ids::ExecutionId;
use crate::record::Execution;
use crate::record::flow::Beneath;
use crate::state::EligibilityState;
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Arguments of `release_hold`. Refused with `execution_not_found`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReleaseHold {
    /// The execution.
    pub execution_id: ExecutionId,
}

/// Outcome of `release_hold`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum ReleaseOutcome {
    /// This call removed the hold.
    Released,
    /// The execution has no hold. Nothing changed.
    NotHeld,
}

impl ExecutionRule for ReleaseHold {
    // For a flow member that waits for its dependencies, this function runs on the saved hold.
    const IN_FLOW: Option<InFlow<Self>> = Some(InFlow::Beneath(|_, beneath| {
        let Some(hold) = beneath.take_if(|beneath| beneath.is_hold()) else { return ReleaseOutcome::NotHeld };
        *beneath = hold.wake_at().map(Beneath::Delay);
        ReleaseOutcome::Released
    }));

    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<ReleaseOutcome, Rejection> {
        let execution = view.execution(self.execution_id)?;
        if execution.vector().is_terminal() || execution.is_behind_in_mailbox() {
            return release_saved(view, Arc::unwrap_or_clone(execution), context);
        }
        if execution.vector().eligibility_state() != EligibilityState::BlockedByOperator {
            return Ok(ReleaseOutcome::NotHeld);
        }
        UnblockExecution { execution_id: self.execution_id, expected_reason: None }.decide(view, context)?;
        Ok(ReleaseOutcome::Released)
    }
}

/// Removes a hold that is saved for later: for a finished execution's replay, or until a message is first in line.
fn release_saved(view: &mut View<'_>, mut next: Execution, context: &Context) -> Result<ReleaseOutcome, Rejection> {
    let Some(hold) = saved_hold::read(view, &next, context.now)?.filter(Beneath::is_hold) else {
        return Ok(ReleaseOutcome::NotHeld);
    };
    saved_hold::write(view, &mut next, hold.wake_at().map(Beneath::Delay))?;
    next.last_mutation_at = context.now;
    view.put_execution(Arc::new(next));
    Ok(ReleaseOutcome::Released)
}
