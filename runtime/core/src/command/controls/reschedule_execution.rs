//! `reschedule_execution`: changes the time at which a waiting, delayed or rate-limited execution may start.
//!
//! That time cannot change while the execution has a [grant](crate::record::Grant), because a worker is about to claim
//! it.

use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::error::{ContentionKind, StateKind};
use crate::ids::ExecutionId;
use crate::state::{DelayReason, Park, PublicState};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `reschedule_execution`.
///
/// The execution must be eligible, delayed or waiting for a limit. The errors, in the order of their checks, are
/// `execution_not_found`, `execution_not_eligible` and `grant_already_exists`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RescheduleExecution {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The new time. None or a past time makes it due now.
    pub delay_until: Option<TimestampMs>,
}

/// Answer of `reschedule_execution`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Rescheduled {
    /// The execution.
    pub execution_id: ExecutionId,
    /// Its state afterwards.
    pub public_state: PublicState,
    /// The time it waits for; none when it is due now.
    pub delay_until: Option<TimestampMs>,
}

impl ExecutionRule for RescheduleExecution {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Rescheduled, Rejection> {
        let now = context.now;
        let mut next = (*view.execution(self.execution_id)?).clone();
        // An execution has a waiter while it is queued for a budget or a quota.
        let is_limited = next.vector().is_runnable() && next.waiter().is_some();
        if !is_limited && next.vector().public_state() != PublicState::Delayed && !next.vector().is_eligible() {
            return Err(ContentionKind::ExecutionNotEligible.into());
        }

        let delay_until = self.delay_until.filter(|until| *until > now);
        let mut vector = *next.vector();
        // Change nothing if the time stays the same. A time in the past counts as none.
        if delay_until != next.delay_until.filter(|until| *until > now) {
            if next.live_grant(now).is_some() {
                return Err(StateKind::GrantAlreadyExists.into());
            }

            next.grant = None;
            next.blocked_at = None;
            next.blocking_detail = None;
            // Even an execution that is due now stays delayed, until its timer promotes it.
            next.delay_until = Some(delay_until.unwrap_or(now));
            // The start deadline (`start_within_ms`) counts from the new due time.
            next.count_start_from(delay_until, now)?;
            vector = vector.parked(Park::Until(DelayReason::Requested));
            next.transition(vector, now);
            view.put_execution(Arc::new(next));
        }
        Ok(Rescheduled { execution_id: self.execution_id, public_state: vector.public_state(), delay_until })
    }
}
