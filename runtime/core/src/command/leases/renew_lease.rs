//! `renew_lease`: move the expiry of a live lease.
//!
//! A worker sends this regularly while its handler runs. If the worker dies, its lease expires and another worker
//! can claim the execution.

use super::fencing::{self, FenceTriple, OnExpiry, Source};
use super::leasing;
use crate::command::ExecutionRule;
use crate::decision::{Context, Rejection};
use crate::event::LeaseFact;
use crate::ids::{AttemptIndex, ExecutionId, LeaseEpoch};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `renew_lease`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RenewLease {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// The attempt that the lease belongs to.
    pub attempt_index: AttemptIndex,
    /// Proof of the lease; always required.
    pub fence: FenceTriple,
    /// The new duration, counted from now. It may shorten the lease.
    pub lease_ttl_ms: u64,
}

/// The response of `renew_lease`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Renewed {
    /// The new expiry.
    pub expires_at: TimestampMs,
    /// The unchanged epoch.
    pub lease_epoch: LeaseEpoch,
}

impl ExecutionRule for RenewLease {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Renewed, Rejection> {
        leasing::check_ttl(self.lease_ttl_ms)?;

        // Check the fence and the attempt. If the lease has run out, refuse the call and mark the lease as expired.
        let held = fencing::validate_indexed(
            view,
            context,
            self.execution_id,
            &self.fence,
            Some(self.attempt_index),
            &Source::LeaseHolder,
            OnExpiry::Mark,
        )?;

        let mut next = (*held.execution).clone();
        let mut lease = Arc::unwrap_or_clone(held.lease);
        lease.renew(context.now, self.lease_ttl_ms);
        let renewed = Renewed { expires_at: lease.expires_at, lease_epoch: lease.lease_epoch };
        next.lease = Some(Arc::new(lease));
        next.last_mutation_at = context.now;
        leasing::emit_lease_event(view, &next, LeaseFact::Renewed, context.now);
        view.put_execution(Arc::new(next));
        Ok(renewed)
    }
}
