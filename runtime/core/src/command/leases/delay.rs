//! `delay`: releases the worker's lease, and lets the execution continue at a later time, without using a retry.
//!
//! Normally the same attempt continues. Its timeout pauses during the delay, and the next run gets the time that
//! remains.
//!
//! A time that has already passed acts like `give_back`: the run is repeated, and its time does not count. If the
//! execution has appended to its output stream, the repeat is a new attempt with a new stream, so that readers do not
//! see the same output twice.

use super::fencing::{self, FenceTriple, OnExpiry, Source};
use super::leasing;
use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::ids::ExecutionId;
use crate::record::Attempt;
use crate::state::{DelayReason, Park, PublicState};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `delay`.
///
/// Refused with the errors of fence validation.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Delay {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// Proof of the lease; optional for an operator.
    pub fence: FenceTriple,
    /// The party that requests the change.
    pub source: Source,
    /// The time at which the attempt may continue. A time that has already passed acts like `give_back`: this run
    /// does not count toward the timeout, and the next run restarts the output stream.
    pub delay_until: TimestampMs,
}

/// The response of `delay` and `wait_children`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Delayed {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The state of the execution after the command.
    pub public_state: PublicState,
}

impl ExecutionRule for Delay {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Delayed, Rejection> {
        // Check the lease. An operator needs no fence, and an overdue lease is marked as expired although the call
        // fails.
        let held = fencing::validate(view, context, self.execution_id, &self.fence, &self.source, OnExpiry::Mark)?;

        let mut next = (*held.execution).clone();
        let gives_back = self.delay_until <= context.now;
        if gives_back {
            // The run will be repeated, so none of its time counts toward the attempt timeout.
            leasing::restore_time(&mut next);
        }

        // An SDK's worker enforces the attempt timeout itself, by renewing its lease at the limit. For such a
        // worker, a late call does not prove that the handler was slow: a proxy may have held the request up. So
        // each attempt has an *allowance* of 30 s in total. This call moves the timeout later by the duration of
        // this run, as far as the remaining allowance covers it.
        next.apply_allowance(context.now)?;
        // Release the lease and pause the timeout. `Park` is only the reason why the execution waits, not a
        // workflow's park.
        leasing::interrupt(view, &mut next, "worker_delay", Park::Until(DelayReason::Requested), context.now);

        // `suspension_id` also stores why an attempt was interrupted. `GIVEN_BACK` makes the next claim start a new
        // attempt, so that the repeated output goes to a new stream.
        let starts_over = gives_back && next.has_stream();
        if let Some(attempt) = next.attempt_mut().filter(|_| starts_over) {
            attempt.suspension_id = Some(Attempt::GIVEN_BACK.to_owned());
        }

        next.delay_until = Some(self.delay_until);
        let public_state = next.vector().public_state();
        view.put_execution(Arc::new(next));
        Ok(Delayed { execution_id: self.execution_id, public_state })
    }
}
