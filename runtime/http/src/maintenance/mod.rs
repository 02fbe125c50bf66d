//! Routes that inspect and maintain the engine.

pub(crate) mod backup;
mod capabilities;

// The handlers of the operations that are marked `by_hand` in the table of operations. `table.rs` finds each under
// its operation's name, so a handler that serves several operations has several names.
pub(crate) use capabilities::handle as capabilities;
pub(crate) use ping as backend_label;

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use axum::Json;
use axum::extract::State;
use leasehold_wire::{PingAnswer, ShutdownPrepareAnswer, ShutdownPrepareRequest, fields};
use std::time::Duration;

/// The default time to wait for work in progress.
const GRACE_DEFAULT_MS: u64 = 15_000;

/// The maximum time to wait for work in progress.
const GRACE_MAX_MS: u64 = 60_000;

pub(crate) async fn ping(State(api): State<Api>) -> Result<Json<PingAnswer>, Refusal> {
    api.engine.ping().await?;
    Ok(Json(PingAnswer { backend: api.engine.backend_label().to_owned() }))
}

impl Requested for ShutdownPrepareRequest {
    const MAY_BE_EMPTY: bool = true;
}

pub(crate) async fn shutdown_prepare(
    State(api): State<Api>,
    Body(body): Body<ShutdownPrepareRequest>,
) -> Result<Json<ShutdownPrepareAnswer>, Refusal> {
    let grace_ms = fields::within("grace_ms", body.grace_ms.unwrap_or(GRACE_DEFAULT_MS), 0, GRACE_MAX_MS)?;
    api.engine.shutdown_prepare(Duration::from_millis(grace_ms)).await?;
    Ok(Json(ShutdownPrepareAnswer::Ok))
}

#[cfg(test)]
mod tests;
