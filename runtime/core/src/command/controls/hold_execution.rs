//! `hold_execution`: an operator keeps an execution from starting.
//!
//! An execution's state shows only one reason to wait. If it already waits for its dependencies or its mailbox, the
//! hold is saved in a `Beneath` value, and applies when that wait ends (see `saved_hold.rs`).
//!
//! If a grant has reserved the execution for a worker, that grant must expire before a hold is possible.

use super::saved_hold;
use crate::command::execution_rule::InFlow;
use crate::command::leases::fencing;
use crate::command::{ExecutionRule, text};
use crate::decision::{Context, Rejection};
use crate::error::{ContentionKind, StateKind};
use crate::ids::ExecutionId;
use crate::record::flow::Beneath;
use crate::state::{BlockedBy, EligibilityState, Park};
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Arguments of `hold_execution`.
///
/// Refused, in this order, with `invalid_input`, `execution_not_found`, `execution_not_active` (ended),
/// `execution_not_eligible` (running or suspended) and `grant_already_exists`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HoldExecution {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The reason that readers see, at most 4,096 bytes.
    pub reason: Option<String>,
}

/// Outcome of `hold_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum HoldOutcome {
    /// This call set the hold.
    Held,
    /// An earlier hold stays, with its reason.
    AlreadyHeld,
}

impl HoldExecution {
    /// Records a hold that takes effect once the execution no longer waits for its dependencies or its mailbox.
    fn save_hold(&self, saved: &mut Option<Beneath>) -> HoldOutcome {
        if saved.as_ref().is_some_and(Beneath::is_hold) {
            return HoldOutcome::AlreadyHeld;
        }
        *saved = Some(Beneath::hold(self.reason.clone(), saved.as_ref().and_then(Beneath::wake_at)));
        HoldOutcome::Held
    }
}

impl ExecutionRule for HoldExecution {
    const IN_FLOW: Option<InFlow<Self>> = Some(InFlow::Beneath(Self::save_hold));

    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<HoldOutcome, Rejection> {
        text::optional(text::reason, "reason", self.reason.as_deref())?;
        let execution = view.execution(self.execution_id)?;
        let vector = execution.vector();
        if vector.is_terminal() {
            return Err(fencing::not_active(&execution).into());
        }
        if !vector.is_runnable() {
            return Err(ContentionKind::ExecutionNotEligible.into());
        }
        if execution.live_grant(context.now).is_some() {
            return Err(StateKind::GrantAlreadyExists.into());
        }

        let mut next = (*execution).clone();
        match vector.eligibility_state() {
            // The hold takes effect when the message becomes the first in its mailbox.
            _ if execution.is_behind_in_mailbox() => {
                let mut saved = saved_hold::read(view, &next, context.now)?;
                let outcome = self.save_hold(&mut saved);
                if outcome == HoldOutcome::Held {
                    saved_hold::write(view, &mut next, saved)?;
                    view.put_execution(Arc::new(next));
                }
                return Ok(outcome);
            }
            EligibilityState::BlockedByOperator => return Ok(HoldOutcome::AlreadyHeld),
            // The flow records the hold through `IN_FLOW`.
            EligibilityState::BlockedByDependencies => return Ok(HoldOutcome::Held),
            _ => {}
        }

        next.grant = None;
        next.blocked_at = Some(context.now);
        next.blocking_detail.clone_from(&self.reason);
        next.transition(vector.parked(Park::Blocked(BlockedBy::Operator)), context.now);
        view.put_execution(Arc::new(next));
        Ok(HoldOutcome::Held)
    }
}
