//! The routes with which a worker claims an execution, renews its lease, and ends the attempt or gives up the lease.

mod block_execution_for_admission;
mod claim;
mod complete;
mod fail;
mod grants;
mod renew;

// The handlers of the operations that are marked `by_hand` in the table of operations. `table.rs` finds each under
// its operation's name, so a handler that serves several operations has several names.
pub(crate) use block_execution_for_admission::{handle as block_execution_for_admission, handle as block_route};
pub(crate) use claim::handle as claim;
pub(crate) use complete::{handle as complete, handle as complete_execution};
pub(crate) use fail::{handle as fail, handle as fail_execution};
pub(crate) use grants::{claim_for_worker, claim_from_resume_grant, scan_eligible_executions};
pub(crate) use renew::{handle as renew, handle as renew_lease};

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_wire::{DelayAnswer, DelayRequest, LeaseRequest};

impl Requested for DelayRequest {}

pub(crate) async fn delay(
    State(api): State<Api>,
    target: Target,
    Body(body): Body<DelayRequest>,
) -> Result<Json<DelayAnswer>, Refusal> {
    let id = target.agreeing(body.execution_id.as_deref())?;
    let handle = api.handle_of(id, api.proof(id, body.handle, body.fence.as_ref())?)?;
    Ok(Json(api.engine.delay(&handle, body.delay_until.into()).await?.into()))
}

impl Requested for LeaseRequest {}

pub(crate) async fn wait_children(
    State(api): State<Api>,
    target: Target,
    Body(body): Body<LeaseRequest>,
) -> Result<Json<DelayAnswer>, Refusal> {
    let id = target.agreeing(body.execution_id.as_deref())?;
    let handle = api.handle_of(id, api.proof(id, body.handle, body.fence.as_ref())?)?;
    Ok(Json(api.engine.wait_children(&handle).await?.into()))
}

#[cfg(test)]
mod tests;
