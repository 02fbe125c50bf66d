//! Builds the router and its OpenAPI document from the table of operations.

use crate::api::Api;
use crate::cors::{Cors, Policy};
use crate::error::Refusal;
use crate::options::{Extras, HttpOptions};
use crate::routes::Routes;
use crate::signature::Signature as _;
use crate::{batch, cors, fallback, gate, health, maintenance, metrics, probes, suspension, test_clock, work};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Router, middleware};
use leasehold_contract::Engine;
use leasehold_wire::openapi::{Content, Endpoint};
use std::sync::{Arc, LazyLock};

/// The engine behind `/v1`, and `/healthz`.
pub fn router(engine: Arc<dyn Engine>, options: HttpOptions) -> Router {
    router_with(engine, options, Extras::default())
}

/// Builds the routes of [`router`] with further settings and hooks.
pub fn router_with(engine: Arc<dyn Engine>, options: HttpOptions, extras: Extras) -> Router {
    let Routes { mut router, endpoints } = routes();
    if let Some(source) = extras.metrics.clone() {
        router = router.route(metrics::PATH, metrics::route(source));
    }
    if let Some(clock) = extras.test_clock.clone() {
        router = router.route(test_clock::PATH, test_clock::route(clock));
    }
    let api = Api::new(engine, &options, extras, endpoints);
    let routes = router
        .fallback(fallback::no_route)
        .method_not_allowed_fallback(fallback::no_method)
        .layer(middleware::from_fn_with_state(api.clone(), gate::apply));
    let policy = Policy { cors: options.cors, token: options.token.is_some() };
    let mut open = Router::new().route("/healthz", get(health::handle));
    if api.extras.readiness.is_some() {
        open = open.route("/livez", get(probes::live)).route("/readyz", get(probes::ready));
    }
    let router = routes.merge(open.method_not_allowed_fallback(fallback::no_method)).with_state(api);
    if policy.cors == Cors::Off {
        return router;
    }
    // Outside of everything else: a preflight carries no token.
    router.layer(middleware::from_fn_with_state(policy, cors::apply))
}

/// Returns the routes under `/v1`.
fn routes() -> Routes {
    let mut routes = Routes::default();
    macro_rules! add_rows {
        ($($concern:ident { $($name:ident: $method:ident $path:literal $attributes:tt;)* })*) => {$($(
            let row = const { leasehold_operations::named(stringify!($name)) };
            routes.add(Endpoint::of(row), crate::$concern::$name::handle);
        )*)*};
    }
    leasehold_operations::operations!(add_rows);
    crate::derived::mount(&mut routes);

    // Second routes of operations.
    routes.add(Endpoint::new("work", "batch", "POST", leasehold_wire::BATCH_PATH), batch::handle);
    routes.add(
        Endpoint::new("work", "claim_or_poll", "POST", "/v1/workers/{worker_id}/claim"),
        work::claim_or_poll::handle,
    );
    let token = "/v1/executions/{execution_id}/waitpoints/{waitpoint_id}/token";
    routes.add(
        Endpoint::new("suspension", "read_waitpoint_token_of_execution", "GET", token),
        suspension::read_waitpoint_token::of_execution,
    );

    // Routes of the server itself.
    let file = |name, method, path, media| Endpoint {
        answers: vec![(200, Content::Media(media))],
        ..Endpoint::new("maintenance", name, method, path)
    };
    routes.mount(file("backup", "POST", "/v1/admin/backup", maintenance::backup::MEDIA), maintenance::backup::handle);
    routes.mount(file("openapi", "GET", "/v1/openapi.json", "application/json"), openapi);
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
