//! Builds the router and its OpenAPI document from the table of operations.

use crate::api::Server;
use crate::cors::{Cors, Policy};
use crate::error::Refusal;
use crate::maintenance::backup;
use crate::options::HttpOptions;
use crate::routes::Routes;
use crate::serve::feed::seat_pages;
use crate::signature::Signature as _;
use crate::{batch, cors, fallback, gate, health, metrics, probes, read_token, suspension, test_clock, whoami, work};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::{any, get};
use axum::{Router, middleware};
use leasehold_contract::Engine;
use leasehold_operations::{Operation, row};
use leasehold_wire::openapi::{Content, Endpoint};
use std::sync::{Arc, LazyLock};

static BATCH: Operation = row!(work batch: POST "/v1/batch" [needs(Work, Nothing)]);
static CLAIM: Operation = row!(work claim_or_poll: POST "/v1/workers/{worker_id}/claim" [needs(Work, Nothing)]);
static WAITPOINT_TOKEN: Operation = row!(suspension read_waitpoint_token_of_execution:
    GET "/v1/executions/{execution_id}/waitpoints/{waitpoint_id}/token" [needs(Operate, Execution)]);
static OPENAPI: Operation = row!(maintenance openapi: GET "/v1/openapi.json" [needs(Any, Nothing)]);

/// Builds the router that serves the engine under `/v1`, together with `/healthz`.
pub fn router(engine: Arc<dyn Engine>, options: HttpOptions) -> Router {
    build(engine, options, UnknownPaths::All)
}

/// Selects which unknown paths get the error `route_not_found`. That code makes an SDK check the server's version.
#[derive(Clone, Copy)]
pub(crate) enum UnknownPaths {
    All,
    /// Only the paths under `/v1`. The application handles all others.
    UnderV1,
}

pub(crate) fn build(engine: Arc<dyn Engine>, options: HttpOptions, unknown: UnknownPaths) -> Router {
    let Routes { router, endpoints } = routes_with(&options);
    let server = Server::new(engine, options, endpoints);
    let router = match unknown {
        UnknownPaths::All => router.fallback(fallback::no_route),
        UnknownPaths::UnderV1 => router.route("/v1/{*other}", any(fallback::no_route)),
    };
    let routes = router
        .method_not_allowed_fallback(fallback::no_method)
        .layer(middleware::from_fn_with_state(server.clone(), gate::apply));

    let policy = Policy { cors: server.options.cors.clone(), token: server.access.has_token() };
    // The health checks are outside the gate, the middleware that authenticates callers, so they need no token.
    let mut open = Router::new().route("/healthz", get(health::handle));
    if server.options.readiness.is_some() {
        open = open.route("/livez", get(probes::live)).route("/readyz", get(probes::ready));
    }
    let pages = server.options.pages.as_ref().map(|pages| (pages.routes)(server.access.clone()));
    let mut router = routes.merge(open.method_not_allowed_fallback(fallback::no_method)).with_state(server);
    if policy.cors != Cors::Off {
        // This layer is outside the gate too, because a browser's preflight request carries no token.
        router = router.layer(middleware::from_fn_with_state(policy, cors::apply));
    }
    // The dashboard is merged after the CORS layer, because no other origin may read its pages.
    pages.map(|pages| pages.layer(middleware::from_fn(seat_pages))).into_iter().fold(router, Router::merge)
}

/// Returns all routes behind the gate.
fn routes_with(options: &HttpOptions) -> Routes {
    let mut routes = routes();
    if let Some(source) = options.metrics.clone() {
        metrics::mount(&mut routes, source);
    }
    if let Some(clock) = options.test_clock.clone() {
        test_clock::mount(&mut routes, clock);
    }
    routes
}

/// Returns the routes under `/v1` that every server has.
fn routes() -> Routes {
    let mut routes = Routes::default();
    crate::table::mount(&mut routes);

    // Additional routes to operations of the table. These rows check the scope, and the guarded engine then checks each
    // call that the handler makes.
    routes.add(&BATCH, batch::handle);
    routes.add(&crate::exchange::ROW, crate::exchange::handle);
    routes.add(&CLAIM, work::claim_or_poll::handle);
    routes.add(&WAITPOINT_TOKEN, suspension::read_waitpoint_token::of_execution);

    // Routes of the server itself.
    routes.add(&whoami::ROW, whoami::handle);
    routes.add(&crate::placement::ROW, crate::placement::handle);
    routes.add(&read_token::ROW, read_token::issue);
    routes.add(&crate::actor_token::ROW, crate::actor_token::issue);
    let file = |row, media| Endpoint { answers: vec![(200, Content::Media(media))], ..Endpoint::of(row) };
    routes.mount(&backup::ROW, file(&backup::ROW, backup::MEDIA), backup::handle);
    routes.mount(&OPENAPI, file(&OPENAPI, "application/json"), openapi);
    routes
}

/// Returns all that the OpenAPI document describes.
fn endpoints() -> Vec<Endpoint> {
    let mut endpoints = routes().endpoints;
    endpoints.push(health::handle.described(Endpoint::new("maintenance", "health", "GET", "/healthz")));
    endpoints.push(probes::live.described(Endpoint::new("maintenance", "liveness", "GET", "/livez")));
    endpoints.push(probes::ready.described(Endpoint::new("maintenance", "readiness", "GET", "/readyz")));
    endpoints.push(metrics::endpoint());
    endpoints
}

#[cfg(test)]
pub(crate) fn document() -> Result<serde_json::Value, String> {
    leasehold_wire::openapi::document(&endpoints())
}

async fn openapi() -> Result<impl IntoResponse, Refusal> {
    static TEXT: LazyLock<Result<String, String>> = LazyLock::new(|| leasehold_wire::openapi::text(&endpoints()));
    let text = TEXT
        .as_deref()
        .map_err(|error| Refusal::coded(StatusCode::INTERNAL_SERVER_ERROR, "invalid_document", error))?;
    Ok(([(CONTENT_TYPE, "application/json")], text))
}

#[cfg(test)]
pub(crate) mod tests;

#[cfg(test)]
mod document_tests;
#[cfg(test)]
mod name_tests;
#[cfg(test)]
mod scope_tests;
