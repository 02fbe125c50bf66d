//! Controls cross-origin requests from browsers (CORS).
//!
//! Before a browser sends a request that an HTML form could not send, it asks for permission with a *preflight*
//! request. It also lets a page read a response only if the response names the page's origin.
//!
//! Requests with a read token (`read_token.rs`) are allowed from all origins. That is safe because a browser does not
//! add the token by itself, as it does a cookie: a page must know the token to send it.

use crate::credentials::has_read_token;
use axum::extract::{MatchedPath, Request, State};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
    ACCESS_CONTROL_REQUEST_METHOD, CACHE_CONTROL, ORIGIN, VARY,
};
use axum::http::{HeaderValue, Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use leasehold_operations::OF_READ_TOKEN;
use leasehold_wire::{ERASED_HEADER, STATE_HEADER};
use std::sync::Arc;
use thiserror::Error;

/// The time for which a browser may cache a preflight response, in seconds.
const PREFLIGHT_SECONDS: &str = "600";

/// The other origins whose pages may call the API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Cors {
    /// No other origin.
    #[default]
    Off,
    /// Every origin, with any method and header.
    Any,
    /// These origins, with GET, POST, PUT and DELETE.
    Origins(Arc<[HeaderValue]>),
}

/// Why a list of origins cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CorsError {
    /// The list is not empty, but none of its entries is a valid origin.
    #[error("none of the CORS origins is valid: {}", .0.join(", "))]
    OnlyInvalid(Vec<String>),
}

impl Cors {
    /// Parses a list of origins of the form `scheme://host[:port]`. `*` allows all origins.
    ///
    /// Invalid entries are skipped with a warning. An empty list gives [`Cors::Off`].
    ///
    /// # Errors
    ///
    /// [`CorsError::OnlyInvalid`].
    pub fn parse<'a>(entries: impl IntoIterator<Item = &'a str>) -> Result<Self, CorsError> {
        let mut origins = Vec::new();
        let mut invalid = Vec::new();
        for entry in entries.into_iter().map(str::trim).filter(|entry| !entry.is_empty()) {
            if entry == "*" {
                return Ok(Self::Any);
            }
            match origin(entry) {
                Some(origin) => origins.push(origin),
                None => invalid.push(entry.to_owned()),
            }
        }
        match (origins.is_empty(), invalid.is_empty()) {
            (true, true) => Ok(Self::Off),
            (true, false) => Err(CorsError::OnlyInvalid(invalid)),
            (false, _) => {
                for entry in invalid {
                    tracing::warn!(entry, "ignoring a CORS origin that is not of the form scheme://host[:port]");
                }
                Ok(Self::Origins(origins.into()))
            }
        }
    }

    pub(crate) fn allows(&self, origin: &HeaderValue) -> bool {
        match self {
            Self::Off => false,
            Self::Any => true,
            Self::Origins(origins) => origins.contains(origin),
        }
    }

    fn allow_origin(&self, origin: &HeaderValue) -> HeaderValue {
        if *self == Self::Any { HeaderValue::from_static("*") } else { origin.clone() }
    }
}

/// Accepts an entry only if it has the form in which browsers send an origin: no user, no path and no trailing slash.
fn origin(entry: &str) -> Option<HeaderValue> {
    let (scheme, host) = entry.split_once("://")?;
    let uri: Uri = entry.parse().ok()?;
    let spelled = uri.scheme_str()? == scheme && uri.authority()?.as_str() == host && !host.contains('@');
    if spelled { HeaderValue::from_str(&entry.to_ascii_lowercase()).ok() } else { None }
}

/// The state of the CORS middleware.
#[derive(Clone, Debug)]
pub(crate) struct Policy {
    pub cors: Cors,
    /// True if the server has a token, so that a page must be allowed to send `Authorization`.
    pub token: bool,
}

/// Answers preflights, and adds the CORS headers to other responses for an allowed origin.
pub(crate) async fn apply(State(policy): State<Policy>, request: Request, next: Next) -> Response {
    // The middleware in `gate.rs` handles CORS for these requests.
    if is_for_read_token(&request) {
        return next.run(request).await;
    }

    let Some(origin) = request.headers().get(ORIGIN).cloned() else { return vary(&policy, next.run(request).await) };
    let asks = request.method() == Method::OPTIONS && request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    let allowed = policy.cors.allows(&origin);
    if asks {
        let mut response = StatusCode::NO_CONTENT.into_response();
        if allowed {
            permit(&policy, &request, &origin, &mut response);
        }
        return vary(&policy, response);
    }

    let mut response = next.run(request).await;
    if allowed {
        response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, policy.cors.allow_origin(&origin));
        if response.headers().contains_key(STATE_HEADER) {
            response.headers_mut().insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(STATE_HEADER));
        }
        if response.headers().contains_key(ERASED_HEADER) {
            response.headers_mut().append(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(ERASED_HEADER));
        }
    }
    vary(&policy, response)
}

/// Adds the headers of a successful preflight.
fn permit(policy: &Policy, request: &Request, origin: &HeaderValue, response: &mut Response) {
    let asked = |name| request.headers().get(name).cloned();
    let (methods, headers) = match (&policy.cors, policy.token) {
        (Cors::Any, _) => (asked(ACCESS_CONTROL_REQUEST_METHOD), asked(ACCESS_CONTROL_REQUEST_HEADERS)),
        (_, true) => (
            Some(HeaderValue::from_static("GET,POST,PUT,DELETE")),
            Some(HeaderValue::from_static("content-type,authorization,last-event-id")),
        ),
        (_, false) => (
            Some(HeaderValue::from_static("GET,POST,PUT,DELETE")),
            Some(HeaderValue::from_static("content-type,last-event-id")),
        ),
    };
    let answer = response.headers_mut();
    answer.insert(ACCESS_CONTROL_ALLOW_ORIGIN, policy.cors.allow_origin(origin));
    answer.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static(PREFLIGHT_SECONDS));
    for (name, value) in [(ACCESS_CONTROL_ALLOW_METHODS, methods), (ACCESS_CONTROL_ALLOW_HEADERS, headers)] {
        if let Some(value) = value {
            answer.insert(name, value);
        }
    }
}

/// Tells caches that the response depends on the `Origin` header.
fn vary(policy: &Policy, mut response: Response) -> Response {
    if let Cors::Origins(_) = policy.cors {
        response.headers_mut().append(VARY, HeaderValue::from_static("origin"));
    }
    response
}

/// Returns true for a request with a read token, or for its preflight, on a route that such a token opens.
pub(crate) fn is_for_read_token(request: &Request) -> bool {
    // An application may nest the router under a prefix.
    let is_opened = |route: &MatchedPath| {
        leasehold_operations::all().any(|row| OF_READ_TOKEN.contains(&row.name) && route.as_str().ends_with(row.path))
    };
    (is_preflight(request) || request.method().is_safe() && has_read_token(request))
        && request.extensions().get().is_some_and(is_opened)
}

fn is_preflight(request: &Request) -> bool {
    request.method() == Method::OPTIONS
        && request.headers().get(ACCESS_CONTROL_REQUEST_METHOD).is_some_and(|method| method == "GET")
}

/// Allows a preflight on a route that read tokens can use, from any origin.
///
/// A preflight does not show which credentials will follow. If they are an API key, the response still lacks the header
/// that lets a foreign page read it.
pub(crate) fn token_preflight(request: &Request) -> Option<Response> {
    is_preflight(request).then(|| {
        let asked = request.headers().get(ACCESS_CONTROL_REQUEST_HEADERS).cloned();
        let allowed = [(ACCESS_CONTROL_ALLOW_METHODS, "GET"), (ACCESS_CONTROL_MAX_AGE, PREFLIGHT_SECONDS)];
        (StatusCode::NO_CONTENT, allowed, asked.map(|asked| [(ACCESS_CONTROL_ALLOW_HEADERS, asked)]), ())
            .into_response()
    })
}

/// Lets any origin read a response, and forbids caching it.
pub(crate) fn for_any_origin(mut response: Response) -> Response {
    response.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

#[cfg(test)]
mod tests;
