//! `store_renewal`: persists a lease renewal that the partition has already confirmed from memory.
//!
//! The partition stores the promised expiry within half the lease's duration. It stores exactly that expiry, not one
//! counted from now, so this write cannot extend the lease of a worker that has stopped renewing.
//!
//! Confirming renewals from memory saves a commit for each one.

use super::leasing;
use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::event::LeaseFact;
use crate::ids::{ExecutionId, LeaseEpoch};
use crate::state::OwnershipState;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `store_renewal`. The new expiry is `Context::promised_until`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct StoreRenewal {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// The epoch of the renewed lease.
    pub lease_epoch: LeaseEpoch,
}

/// Answer of `store_renewal`: the stored expiry, or none where the lease has
/// ended meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct RenewalStored {
    /// The expiry that is now stored.
    pub expires_at: Option<TimestampMs>,
}

impl ExecutionRule for StoreRenewal {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<RenewalStored, Rejection> {
        let Some(execution) = view.find_execution(self.execution_id) else {
            return Ok(RenewalStored { expires_at: None });
        };
        let promised = context.promised_until.filter(|until| *until > context.now);
        let lease = execution.lease.as_deref().cloned().filter(|lease| {
            execution.vector().ownership_state() == OwnershipState::Leased && lease.lease_epoch == self.lease_epoch
        });
        let (Some(mut lease), Some(promised)) = (lease, promised) else {
            return Ok(RenewalStored { expires_at: None });
        };
        if promised <= lease.expires_at {
            return Ok(RenewalStored { expires_at: Some(lease.expires_at) });
        }

        // `renew` counts from a start time, so pass the start that gives exactly the promised expiry.
        lease.renew(promised.minus(lease.ttl_ms), lease.ttl_ms);
        let mut next = (*execution).clone();
        next.lease = Some(Arc::new(lease));
        next.last_mutation_at = context.now;
        leasing::emit_lease_event(view, &next, LeaseFact::Renewed, context.now);
        view.put_execution(Arc::new(next));
        Ok(RenewalStored { expires_at: Some(promised) })
    }
}
