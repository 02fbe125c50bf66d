//! Issues read tokens, and lets a page of any origin use them.
//!
//! A token is no cookie: a page must know it to send it. So no list of origins is needed to protect it.

use crate::answer::Unstored;
use crate::api::Api;
use crate::auth;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::{MatchedPath, Request, State};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, CACHE_CONTROL,
};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use leasehold_access::is_read_token;
use leasehold_core::time::Rfc3339;
use leasehold_operations::{OF_READ_TOKEN, Operation, row};
use leasehold_wire::{ReadTokenAnswer, ReadTokenRequest};
use std::time::Duration;

pub(crate) static ROW: Operation = row!(streams issue_read_token:
    POST "/v1/executions/{execution_id}/read-token" [needs(Payloads, Execution), reads]);

const PARAMETER: &str = "token=";

impl Requested for ReadTokenRequest {
    fn when_empty() -> Option<Self> {
        Some(Self::default())
    }
}

pub(crate) async fn issue(
    State(api): State<Api>,
    Target(execution_id): Target,
    Body(request): Body<ReadTokenRequest>,
) -> Result<Unstored<Json<ReadTokenAnswer>>, Refusal> {
    let signed = api.access.read_token(&api.caller, execution_id, request.ttl_ms.map(Duration::from_millis)).await?;
    Ok(Unstored(Json(ReadTokenAnswer::new(signed.text, Rfc3339(signed.expires_at)))))
}

/// Returns true for a request with a read token, or for its preflight, on a route that such a token opens.
pub(crate) fn concerns(request: &Request) -> bool {
    let in_query =
        || request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with(PARAMETER)));
    let has_token =
        || request.method().is_safe() && (in_query() || auth::presented(request).is_some_and(is_read_token));
    // An application may nest the router under a prefix.
    let is_opened = |route: &MatchedPath| {
        leasehold_operations::all().any(|row| OF_READ_TOKEN.contains(&row.name) && route.as_str().ends_with(row.path))
    };
    (is_preflight(request) || has_token()) && request.extensions().get().is_some_and(is_opened)
}

fn is_preflight(request: &Request) -> bool {
    request.method() == Method::OPTIONS
        && request.headers().get(ACCESS_CONTROL_REQUEST_METHOD).is_some_and(|method| method == "GET")
}

/// Answers a preflight. It cannot know the credential, but the answer to a key stays hidden from a foreign page.
pub(crate) fn preflight(request: &Request) -> Option<Response> {
    is_preflight(request).then(|| {
        let asked = request.headers().get(ACCESS_CONTROL_REQUEST_HEADERS).cloned();
        let allowed = [(ACCESS_CONTROL_ALLOW_METHODS, "GET"), (ACCESS_CONTROL_MAX_AGE, crate::cors::PREFLIGHT_SECONDS)];
        (StatusCode::NO_CONTENT, allowed, asked.map(|asked| [(ACCESS_CONTROL_ALLOW_HEADERS, asked)]), ())
            .into_response()
    })
}

/// Shows an answer to every origin, and to no cache.
pub(crate) fn for_any_origin(mut response: Response) -> Response {
    response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Removes the parameter `token` from a request, so that no handler, message or log repeats it.
pub(crate) fn take_from_query(request: &mut Request) -> Result<Option<String>, Refusal> {
    let pairs = request.uri().query().unwrap_or_default().split('&');
    let (tokens, others): (Vec<_>, Vec<_>) = pairs.partition(|pair| pair.starts_with(PARAMETER));
    let token = match tokens[..] {
        [] => return Ok(None),
        [pair] => form_urlencoded::parse(pair.as_bytes()).next().map(|(_, token)| token.into_owned()),
        _ => return Err(Refusal::invalid_input("query: `token` stands twice; send it once")),
    };
    let rest = format!("{}?{}", request.uri().path(), others.join("&"));
    *request.uri_mut() = rest.parse().map_err(|error| Refusal::invalid_input(format!("query: {error}")))?;
    Ok(token)
}

#[cfg(test)]
mod tests;
