//! `POST /v1/executions/{execution_id}/read-token`: issues a token with which a browser can follow one execution.
//!
//! The token gives access to that execution's `follow`, `state` and `result` routes and its stream, from any origin,
//! regardless of `http.cors_origins`. Unlike an API key, it may be sent in the query string. The responses are not
//! cacheable.
//!
//! When the token expires, an open event stream ends with a `refusal` event that has the code `token_expired`.

use crate::answer::Unstored;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_core::time::Rfc3339;
use leasehold_operations::{Operation, row};
use leasehold_wire::{ReadTokenAnswer, ReadTokenRequest};
use std::time::Duration;

pub(crate) static ROW: Operation = row!(streams issue_read_token:
    POST "/v1/executions/{execution_id}/read-token" [needs(Payloads, Execution), reads]);

impl Requested for ReadTokenRequest {
    const MAY_BE_EMPTY: bool = true;
}

pub(crate) async fn issue(
    State(api): State<Api>,
    Target(execution_id): Target,
    Body(request): Body<ReadTokenRequest>,
) -> Result<Unstored<Json<ReadTokenAnswer>>, Refusal> {
    let signed = api.access.read_token(&api.caller, execution_id, request.ttl_ms.map(Duration::from_millis)).await?;
    Ok(Unstored(Json(ReadTokenAnswer { token: signed.text, expires_at: Rfc3339(signed.expires_at) })))
}

#[cfg(test)]
mod tests;
