//! `wait_children`: releases the worker's lease until the execution's dependencies in its flow have finished.
//!
//! The "children" are its upstreams in the flow, not executions that a workflow step has spawned.

use crate::command::ExecutionRule;
use crate::command::execution_rule::InFlow;
use crate::command::leases::delay::Delayed;
use crate::command::leases::fencing::{self, FenceTriple, OnExpiry, Source};
use crate::command::leases::leasing;
use crate::decision::{Context, Rejection};
use crate::ids::ExecutionId;
use crate::state::Park;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `wait_children`.
///
/// Refused with the errors of fence validation.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct WaitChildren {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// Proof of the lease; optional for an operator.
    pub fence: FenceTriple,
    /// The party that requests the change.
    pub source: Source,
}

impl ExecutionRule for WaitChildren {
    // The closure selects the response's state field, which the flow updates if it blocks the execution.
    const IN_FLOW: Option<InFlow<Self>> =
        Some(InFlow::AwaitDependencies(|outcome: &mut Delayed| &mut outcome.public_state));

    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Delayed, Rejection> {
        let held = fencing::validate(view, context, self.execution_id, &self.fence, &self.source, OnExpiry::Mark)?;

        let mut next = (*held.execution).clone();
        // A proxy may have held up this call, so some of the run's time may be exempt from the timeout.
        next.apply_allowance(context.now)?;
        // Without dependencies it can continue at once. `IN_FLOW` blocks it afterwards if it has unmet ones.
        leasing::interrupt(view, &mut next, "waiting_children", Park::Eligible, context.now);
        let public_state = next.vector().public_state();
        view.put_execution(Arc::new(next));
        Ok(Delayed { execution_id: self.execution_id, public_state })
    }
}
