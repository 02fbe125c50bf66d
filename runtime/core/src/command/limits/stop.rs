//! Ends the lease of an execution whose spending would exceed a budget's hard limit, which is called a *breach*.
//!
//! The budget is in another partition, and decides there whether the execution fails or is blocked. A blocked
//! execution repeats its run once the budget has capacity again. The option `finish_started`, which lets started
//! executions continue, does not apply to it.

use crate::command::flow::{FlowView, Halt, On, member_rule};
use crate::command::leases::leasing;
use crate::command::{ExecutionRule, PartitionRule, Subject};
use crate::decision::{Context, Rejection};
use crate::ids::ExecutionId;
use crate::record::limits::{AdmissionState, LimitId, Stop};
use crate::record::{Lease, RecordKey};
use crate::state::{AttemptLifecycle, BlockedBy, OwnershipState, Park, TerminalOutcome};
use crate::view::View;
use std::sync::Arc;

const CAUSE: &str = "budget_exceeded";

/// Fails or blocks an execution as its budget has ordered. Does nothing if the breaching lease has already ended.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StopLease(pub Stop);

impl PartitionRule for StopLease {
    fn subject(&self) -> Subject {
        Subject::Execution(self.0.execution_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![RecordKey::Execution(self.0.execution_id.uuid())]
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
        member_rule::decide(self, view, on)
    }
}

impl ExecutionRule for StopLease {
    fn execution_id(&self) -> ExecutionId {
        self.0.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<(), Rejection> {
        let stop = &self.0;
        let now = context.now;
        let Some(found) = view.find_execution(stop.execution_id) else { return Ok(()) };
        // An order without an epoch applies to a lease that already existed at the time of the breach.
        let is_target =
            |lease: &Lease| stop.lease_epoch.map_or(lease.acquired_at <= stop.at, |epoch| epoch == lease.lease_epoch);
        if found.vector().ownership_state() != OwnershipState::Leased || !found.lease.as_deref().is_some_and(is_target)
        {
            return Ok(());
        }

        let mut next = (*found).clone();
        if stop.fails {
            let reason = format!("{CAUSE}: {}", stop.detail);
            leasing::end_attempt(&mut next, AttemptLifecycle::EndedFailure, Some(&reason), Some(CAUSE), now);
            next.failure_reason = Some(reason);
            leasing::release(view, &mut next, "failed_terminal", now);
            // `false` tells the completion event that no cascade in a flow caused this outcome.
            leasing::terminate(view, &mut next, TerminalOutcome::Failed, false, now);
        } else {
            leasing::cut_off(view, &mut next, CAUSE, Park::Blocked(BlockedBy::Budget), now);
            next.blocked_at = Some(now);
            next.blocking_detail = Some(stop.detail.clone());
            // Queue the execution as a waiter of the budget. Raising its admission counter `turn` voids earlier
            // admissions.
            let turn = found.admission().turn + 1;
            let waits_for = Some(LimitId::Budget(stop.budget_id));
            next.extras.change(|extras| extras.gate = AdmissionState { turn, waits_for, ..AdmissionState::default() });
        }
        view.put_execution(Arc::new(next));
        Ok(())
    }
}
