//! `delay`: releases the worker's lease, and continues the same attempt at a later time.
//!
//! The attempt timeout pauses during the delay, and the next run gets the time that remains.

use super::fencing::{self, FenceTriple, OnExpiry, Override, Source};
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
        let held = fencing::validate(
            view,
            context,
            self.execution_id,
            &self.fence,
            &self.source,
            Override::Operator,
            OnExpiry::Mark,
        )?;

        let mut next = (*held.execution).clone();
        // Older workers lack `give_back`, and send a delay that is already due instead.
        let gives_back = self.delay_until <= context.now;
        if gives_back {
            // The run will be repeated, so none of its time counts toward the attempt timeout.
            leasing::restore_time(&mut next);
        }

        // A proxy may have held up this call. An attempt whose timeout is enforced at renewals therefore has an
        // allowance: a fixed total of running time before its waits that is not deducted from the timeout.
        next.apply_allowance(context.now)?;
        leasing::interrupt(view, &mut next, "worker_delay", Park::Until(DelayReason::Requested), context.now);

        // `suspension_id` also stores why an attempt was interrupted. `GIVEN_BACK` makes the next claim start a new
        // attempt, so that the repeated output goes to a new stream.
        let starts_over = gives_back && next.has_stream();
        if let Some(attempt) = next.attempt.as_mut().filter(|_| starts_over) {
            attempt.suspension_id = Some(Attempt::GIVEN_BACK.to_owned());
        }

        next.delay_until = Some(self.delay_until);
        let public_state = next.vector().public_state();
        view.put_execution(Arc::new(next));
        Ok(Delayed { execution_id: self.execution_id, public_state })
    }
}
