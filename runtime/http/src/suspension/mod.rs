//! Serves the routes that suspend executions, send them signals, and manage the keys that sign waitpoint tokens.

mod deliver_approval_signal;
mod deliver_signal;
mod list_suspended;
pub(crate) mod read_waitpoint_token;
mod rotate_waitpoint_hmac_secret_all;
mod seed_waitpoint_hmac_secret;
mod suspend;

// The handlers of the rows marked `by_hand` in the table of operations (`leasehold-operations`). Rows that share a
// route also share its handler.
pub(crate) use deliver_approval_signal::handle as deliver_approval_signal;
pub(crate) use deliver_signal::handle as deliver_signal;
pub(crate) use list_suspended::handle as list_suspended;
pub(crate) use read_waitpoint_token::handle as read_waitpoint_token;
pub(crate) use rotate_waitpoint_hmac_secret_all::handle as rotate_waitpoint_hmac_secret_all;
pub(crate) use seed_waitpoint_hmac_secret::handle as seed_waitpoint_hmac_secret;
pub(crate) use suspend::{handle as suspend, handle as suspend_by_triple};

use crate::answer::{Created, Unstored};
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::lease::Proof;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_core::handle::{Handle, HandleKind};
use leasehold_core::ids::ExecutionId;
use leasehold_wire::{
    CreateWaitpointAnswer, CreateWaitpointRequest, LeaseRequest, ObserveSignalsAnswer, SuspensionAnswer,
};

impl Requested for CreateWaitpointRequest {}

pub(crate) async fn create_waitpoint(
    State(api): State<Api>,
    target: Target,
    Body(body): Body<CreateWaitpointRequest>,
) -> Result<Unstored<Created<CreateWaitpointAnswer>>, Refusal> {
    let id = target.agreeing(body.execution_id.as_deref())?;
    let handle = api.handle_of_attempt(id, api.proof(id, body.handle, body.fence.as_ref())?).await?;
    let pending = api.engine.create_waitpoint(&handle, body.waitpoint_key, body.expires_in_ms).await?;
    Ok(Unstored(Created(pending.into())))
}

pub(crate) async fn observe_signals(
    State(api): State<Api>,
    target: Target,
    Body(body): Body<LeaseRequest>,
) -> Result<Json<ObserveSignalsAnswer>, Refusal> {
    let id = target.agreeing(body.execution_id.as_deref())?;
    let handle = api.handle_of_attempt(id, api.proof(id, body.handle, body.fence.as_ref())?).await?;
    let signals = api.engine.observe_signals(&handle).await?;
    Ok(Json(ObserveSignalsAnswer { signals: signals.into_iter().map(Into::into).collect() }))
}

pub(crate) async fn read_suspension(
    State(api): State<Api>,
    Target(id): Target,
) -> Result<Json<SuspensionAnswer>, Refusal> {
    let missing =
        || Refusal::not_found("suspension_not_found", "no such execution, or no suspension applies to its attempt");
    Ok(Json(api.engine.read_suspension(id).await?.ok_or_else(missing)?.into()))
}

impl Api {
    /// Turns a request's proof of its lease into a handle, like `handle_of`, for operations that also use the attempt's
    /// index. A fence has only the attempt's id, so the current index is read from the engine.
    async fn handle_of_attempt(&self, target: ExecutionId, proof: Proof) -> Result<Handle, Refusal> {
        let by_fence = matches!(proof, Proof::Fence(_));
        let handle = self.handle_of(target, proof)?;
        if !by_fence {
            return Ok(handle);
        }
        // The tag identifies the store, and is part of every handle.
        let mut payload = handle.decode(self.tag())?;
        payload.attempt_index = self.engine.read_current_attempt_index(target).await?;
        Ok(Handle::encode(self.tag(), HandleKind::Fresh, &payload))
    }
}

#[cfg(test)]
mod tests;
