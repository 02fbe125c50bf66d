//! Routes that inspect and maintain the engine.

pub(crate) mod backup;
pub(crate) mod capabilities;

// Operations that share the route of another.
pub(crate) use ping as backend_label;

use crate::body::{Body, NoBody};
use crate::error::Refusal;
use crate::handlers::{handlers, requests};
use crate::ids;
use axum::Json;
use leasehold_wire::{PingAnswer, PrepareAnswer, ServerTimeMsAnswer, ShutdownPrepareAnswer, ShutdownPrepareRequest};
use std::time::Duration;

/// The default time to wait for work in progress.
const GRACE_DEFAULT_MS: u64 = 15_000;

/// The longest that is waited.
const GRACE_MAX_MS: u64 = 60_000;

requests!(optional: ShutdownPrepareRequest);

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON.
handlers! {
    api;

    // Check that the store is reachable.
    ping() calls() -> Json<PingAnswer> = |()| Json(PingAnswer { backend: api.engine.backend_label().to_owned() });

    // Bring the store's schema up to date.
    prepare(NoBody) calls() -> Json<PrepareAnswer>;

    // Show the store's clock.
    server_time_ms() calls() -> Json<ServerTimeMsAnswer> = |server_time_ms| Json(ServerTimeMsAnswer { server_time_ms });

    // Stop taking new work, and wait for the calls in progress.
    shutdown_prepare(Body<ShutdownPrepareRequest>(body)) calls(grace(body.grace_ms)?)
        -> Json<ShutdownPrepareAnswer> = |()| Json(ShutdownPrepareAnswer::Ok);
}

fn grace(given_ms: Option<u64>) -> Result<Duration, Refusal> {
    ids::within("grace_ms", given_ms.unwrap_or(GRACE_DEFAULT_MS), 0, GRACE_MAX_MS).map(Duration::from_millis)
}

#[cfg(test)]
mod tests;
