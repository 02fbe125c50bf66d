//! The middleware around all routes except `/healthz` and the probes.
//!
//! [`apply`] resolves the caller, reserves memory for the body and records the metrics. After the handler, it adds the
//! cause to an error and logs the server's own failures. All this is one layer, because each layer costs every request
//! several allocations.
//!
//! Each route then calls [`admit`] to check the caller's scopes.

use crate::api::{Api, Server};
use crate::bound::Share;
use crate::error::Refusal;
use crate::{auth, cors, query};
use axum::body::HttpBody;
use axum::extract::{MatchedPath, NestedPath, Request, State};
use axum::http::Method;
use axum::http::header::ACCEPT;
use axum::middleware::Next;
use axum::response::{IntoResponse, Redirect, Response};
use leasehold_access::Caller;
use leasehold_operations::Operation;

/// The caller that this layer has found. An application cannot name the type, so it cannot supply one.
#[derive(Clone)]
struct Resolved(Caller);

/// Checks that the caller may use the route, and returns the state for its handler. No body has been read yet.
///
/// `rows` are the operations that share the route. The caller must be allowed to use at least one of them.
pub(crate) fn admit(server: Server, rows: &[&Operation], request: &mut Request) -> Result<Api, Refusal> {
    let Resolved(caller) = request.extensions_mut().remove().ok_or_else(Refusal::unauthorized)?;
    server.access.admit(&caller, rows)?;
    query::refuse_unread(request, &server.endpoints)?;
    Ok(server.api(caller))
}

pub(crate) async fn apply(State(server): State<Server>, request: Request, next: Next) -> Response {
    let metrics = server.options.metrics.as_ref();
    let begun = metrics.map(|_| (RouteLabel::of(&request), tokio::time::Instant::now()));
    let is_for_read_token = cors::is_for_read_token(&request);

    // Pages of any origin may use a read token, so CORS for those requests is handled here, whatever the settings.
    let response = if is_for_read_token {
        let preflight = cors::token_preflight(&request);
        cors::for_any_origin(match preflight {
            Some(preflight) => preflight,
            None => respond(&server, request, is_for_read_token, next).await,
        })
    } else if let Some(home) = home_of_browser(&server, &request) {
        Redirect::to(home).into_response()
    } else {
        respond(&server, request, is_for_read_token, next).await
    };

    if let Some((metrics, (route, at))) = metrics.zip(begun) {
        metrics.observe(route.as_str(), response.status().as_u16(), at.elapsed());
    }
    response
}

/// The route of a request in the metrics. It omits the application's prefix, so that queries work for every node.
struct RouteLabel {
    route: Option<MatchedPath>,
    prefix: Option<NestedPath>,
}

impl RouteLabel {
    fn of(request: &Request) -> Self {
        Self { route: request.extensions().get().cloned(), prefix: request.extensions().get().cloned() }
    }

    fn as_str(&self) -> &str {
        let route = self.route.as_ref().map_or("other", MatchedPath::as_str);
        let prefix = self.prefix.as_ref().map_or("", |prefix| prefix.as_str().trim_end_matches('/'));
        route.strip_prefix(prefix).unwrap_or(route)
    }
}

/// Returns the dashboard's first page, if a browser asks for `/`.
fn home_of_browser<'a>(server: &'a Server, request: &Request) -> Option<&'a str> {
    let pages =
        server.options.pages.as_ref().filter(|_| request.uri().path() == "/" && request.method() == Method::GET)?;
    request.headers().get(ACCEPT)?.to_str().ok()?.contains("text/html").then_some(pages.home())
}

async fn respond(server: &Server, mut request: Request, accepts_query_token: bool, next: Next) -> Response {
    match auth::caller(server, &mut request, accepts_query_token).await {
        Ok(caller) => request.extensions_mut().insert(Resolved(caller)),
        Err(refusal) => return report(server, refusal),
    };

    let uri = request.uri().clone();
    // The share is this request's part of the memory limit for bodies. The handler keeps the body's content until it
    // responds, so the share is held here until then.
    let share = (!request.body().is_end_stream()).then(|| Share::new(&server.bound));
    if let Some(share) = &share {
        request.extensions_mut().insert(share.clone());
    }
    let mut response = next.run(request).await;
    drop(share);

    // An error response carries its `Refusal` if there may be something to add or to log.
    let Some(refusal) = response.extensions_mut().remove::<Refusal>() else { return response };
    if refusal.may_be_removed() {
        return Box::pin(crate::horizon::explain(server, uri.path(), refusal)).await.into_response();
    }
    report(server, server.with_cause(refusal))
}

/// Answers with a refusal, and logs it if the server is at fault.
fn report(server: &Server, refusal: Refusal) -> Response {
    let status = refusal.status();
    if status.is_server_error()
        && let Some(repeats) = server.failures.admit(refusal.code())
    {
        tracing::warn!(%status, code = %refusal.code(), error = ?refusal.message(), repeats, "a request failed");
    }
    refusal.into_response()
}

#[cfg(test)]
mod key_tests;

#[cfg(test)]
mod tests {
    use crate::testing::Harness;
    use axum::http::Method;
    use std::sync::Arc;

    #[tokio::test]
    async fn only_a_failure_of_the_store_gets_its_cause() {
        const CAUSE: &str = "the disk is full";
        let api = Harness::with(|options| options.store_trouble = Some(Arc::new(|| Some(CAUSE.into())))).await;
        api.break_store();
        let failed = api.send(Method::GET, "/v1/ping", None).await.body;
        assert_eq!(failed["cause"], CAUSE, "{failed}");
        assert!(failed["message"].as_str().unwrap().ends_with(CAUSE));
        let missing = api.send(Method::GET, &format!("/v1/executions/{}", Harness::UNKNOWN), None).await.body;
        assert_eq!(missing.get("cause"), None);
    }
}
