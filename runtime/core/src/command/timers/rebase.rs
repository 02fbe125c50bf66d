//! `rebase`: adjusts an execution's timers after the clock has jumped.
//!
//! Records store absolute times. Leases, attempt timeouts, grants, backoffs and resume delays are meant as durations,
//! so they move with the jump. Requested start dates, deadlines and suspension timeouts do not move.

use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::ids::ExecutionId;
use crate::record::AttemptTimeout;
use crate::state::BlockingReason;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `rebase`. Only the owner of the partition sends it.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Rebase {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The sum of the clock's jumps since the execution last changed.
    pub by_ms: i64,
}

/// Answer of `rebase`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Rebased {
    /// True when a timer moved.
    pub moved: bool,
}

impl ExecutionRule for Rebase {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Rebased, Rejection> {
        let Some(execution) = view.find_execution(self.execution_id).filter(|found| !found.vector().is_terminal())
        else {
            return Ok(Rebased { moved: false });
        };

        let shift = |at: &mut TimestampMs| at.0 = at.0.saturating_add(self.by_ms);
        let mut next = (*execution).clone();
        if let Some(lease) = next.lease.as_mut().map(Arc::make_mut) {
            shift(&mut lease.acquired_at);
            shift(&mut lease.last_renewed_at);
            lease.renew(lease.last_renewed_at, lease.ttl_ms);
        }
        if let Some(AttemptTimeout::At(at)) = &mut next.attempt_timeout {
            shift(at);
        }
        if let Some(mut grace) = next.grace().filter(|_| next.lease.is_some()) {
            shift(&mut grace.until);
            grace.excused_until.iter_mut().for_each(shift);
            next.set_extension(&grace)?;
        }
        if let Some(grant) = &mut next.grant {
            shift(&mut grant.created_at);
            shift(&mut grant.expires_at);
        }

        if let Some(until) = &mut next.delay_until {
            match execution.vector().blocking_reason() {
                BlockingReason::WaitingForRetryBackoff | BlockingReason::WaitingForResumeDelay => shift(until),
                // A task that was given back was due immediately, and must stay due if the clock jumps back.
                BlockingReason::WaitingForDelay if *until <= execution.last_transition_at => {
                    *until = context.now.min(*until);
                }
                _ => {}
            }
        }

        let moved = next != *execution;
        if moved {
            next.last_mutation_at = context.now;
            view.put_execution(Arc::new(next));
        }
        Ok(Rebased { moved })
    }
}
