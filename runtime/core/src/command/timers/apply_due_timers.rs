//! Applies every timer of an execution that is due now. In metrics and spans, the command is called `settle`.
//!
//! The partition sends this command when a timer fires, and after a takeover for leases whose worker is known to be
//! dead. It uses the same rules as the individual commands, such as `expire_execution` and `promote_delayed`.
//!
//! "Settle" here is unrelated to a settled execution. These timers are due times in the execution's own records, not
//! stored commands.

use super::promote_delayed;
use crate::command::finish::expire_execution::{self, ExpirePhase};
use crate::command::leases::leasing;
use crate::command::waits::waiting::close_waitpoints;
use crate::command::{ExecutionRule, ExpireSuspension, ExpireSuspensionOutcome};
use crate::decision::{Context, Rejection};
use crate::ids::{ExecutionId, LeaseEpoch, SignalId};
use crate::index::{DueKind, next_due};
use crate::record::{CloseReason, TimeoutBehavior};
use crate::state::OwnershipState;
use crate::view::View;
use std::sync::Arc;

/// Applies the due timers of one execution.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ApplyDueTimers {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// The epoch of a lease whose worker is known to be dead. That lease expires immediately.
    pub holder_gone: Option<LeaseEpoch>,
}

/// The changes that [`ApplyDueTimers`] made, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SettleOutcome {
    /// A delayed execution became eligible.
    pub promoted: bool,
    /// A lease was marked as expired.
    pub lease_expired: bool,
    /// The attempt or the execution ran out of time.
    pub expired: Option<ExpirePhase>,
    /// A grant nobody used was dropped.
    pub grant_dropped: bool,
    /// A suspension ran out of time.
    pub suspension_expired: Option<TimeoutBehavior>,
    /// Pending waitpoints that were never used were closed.
    pub waitpoints_closed: u32,
}

impl ExecutionRule for ApplyDueTimers {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<SettleOutcome, Rejection> {
        let now = context.now;
        let mut done = SettleOutcome::default();

        // Apply the timers in the order in which they became due. Each iteration clears one, so the loop ends.
        loop {
            let Some(execution) = view.find_execution(self.execution_id) else {
                return Ok(done);
            };

            let lease_lost_at = execution
                .lease
                .as_ref()
                .filter(|_| execution.vector().ownership_state() == OwnershipState::Leased)
                .and_then(|lease| {
                    if self.holder_gone == Some(lease.lease_epoch) {
                        return Some(now);
                    }
                    let expires_at = context.lease_expires_at(lease);
                    (expires_at <= now).then_some(expires_at)
                });
            let due = next_due(&execution).filter(|(at, _)| *at <= now);

            match (lease_lost_at, due) {
                (Some(lost_at), due) if due.is_none_or(|(at, _)| lost_at <= at) => {
                    leasing::mark_expired(view, &execution, now)?;
                    done.lease_expired = true;
                }
                (_, Some((_, DueKind::Delay))) => {
                    promote_delayed::promote(view, &execution, now);
                    done.promoted = true;
                }
                (_, Some((_, DueKind::AttemptTimeout))) => {
                    expire_execution::expire(view, &execution, ExpirePhase::AttemptTimeout, context)?;
                    done.expired = Some(ExpirePhase::AttemptTimeout);
                }
                (_, Some((_, DueKind::Deadline))) => {
                    expire_execution::expire(view, &execution, ExpirePhase::ExecutionDeadline, context)?;
                    done.expired = Some(ExpirePhase::ExecutionDeadline);
                }
                (_, Some((_, DueKind::Grant))) => {
                    let mut next = (*execution).clone();
                    next.grant = None;
                    next.last_mutation_at = now;
                    view.put_execution(Arc::new(next));
                    done.grant_dropped = true;
                }
                (_, Some((_, DueKind::Waits))) => {
                    // Records that are not loaded yet look as if nothing were due. Stop here: the command is decided
                    // again after the load.
                    if !self.settle_waits(view, context, &mut done)? {
                        return Ok(done);
                    }
                }
                (_, None) => return Ok(done),
            }
        }
    }
}

impl ApplyDueTimers {
    /// Expires the pending waitpoints and the suspension that are due. Returns true if any was.
    fn settle_waits(
        &self,
        view: &mut View<'_>,
        context: &Context,
        done: &mut SettleOutcome,
    ) -> Result<bool, Rejection> {
        let Some(waits) = view.find_waits(self.execution_id) else { return Ok(false) };
        let ran_out: Vec<_> = waits.expiries.iter().filter(|(_, at)| *at <= context.now).map(|(id, _)| *id).collect();
        if !ran_out.is_empty() {
            let mut waits = (*waits).clone();
            // `NeverCommitted` records that no suspension ever used these waitpoints.
            close_waitpoints(view, &mut waits, &ran_out, CloseReason::NeverCommitted, context.now);
            view.put_waits(waits);
            done.waitpoints_closed += ran_out.len() as u32;
        }

        let expired = match waits.open() {
            Some(suspension) => {
                // A suspension has at most one timeout signal, so the signal can reuse the suspension's id.
                let timeout_signal_id = SignalId::from_uuid(suspension.suspension_id.as_uuid());
                let expire = ExpireSuspension { execution_id: self.execution_id, timeout_signal_id };
                expire.decide(view, context)?
            }
            // This outcome only means that there is no suspension to expire.
            None => ExpireSuspensionOutcome::NoActiveSuspensionCleaned,
        };
        if let ExpireSuspensionOutcome::Expired { behavior } = expired {
            done.suspension_expired = Some(behavior);
        }

        // Copy the next due time of the waits into the execution, where the caller's loop reads it.
        view.follow_waits();
        Ok(done.suspension_expired.is_some() || !ran_out.is_empty())
    }
}
