//! Collects the routes, together with their descriptions for the OpenAPI document.
//!
//! Every route needs a [row](crate), whose [`Operation`] gives its method, its path and the scope that its caller must
//! have. So no route can be added without an access check.

use crate::api::{Api, Server};
use crate::gate;
use crate::signature::Signature;
use axum::Router;
use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::http::Method;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_backend::urgency;
use leasehold_operations::Operation;
use leasehold_wire::openapi::Endpoint;
use std::sync::Arc;

/// A type-erased handler, so that axum's services around a handler are compiled once, and not for each route.
type Boxed = Arc<dyn Fn(Request, Api) -> BoxFuture<'static, Response> + Send + Sync>;

#[derive(Default)]
pub(crate) struct Routes {
    pub router: Router<Server>,
    pub endpoints: Vec<Endpoint>,
}

impl Routes {
    /// Adds the route of a row, and derives its description from the handler's signature.
    pub fn add<T: 'static, A>(&mut self, row: &'static Operation, handler: impl Handler<T, Api> + Signature<A>) {
        self.mount(row, handler.described(Endpoint::of(row)), handler);
    }

    /// Adds the route of a row, with a description that the caller has built.
    pub fn mount<T: 'static>(&mut self, row: &'static Operation, endpoint: Endpoint, handler: impl Handler<T, Api>) {
        self.insert(row, Arc::new(move |request, api| Box::pin(handler.clone().call(request, api))), endpoint);
    }

    /// Adds a route with its access check. If several rows share a route and its handler, only the first call adds it.
    fn insert(&mut self, row: &'static Operation, handler: Boxed, endpoint: Endpoint) {
        if self.endpoints.iter().any(|known| (known.method, known.path) == (row.method, row.path)) {
            return;
        }
        // The caller may be allowed by any row of this route. `row` comes first, so that a denial names its scope.
        let is_sibling = |other: &&Operation| (other.method, other.path) == (row.method, row.path) && *other != row;
        let rows: Arc<[_]> = std::iter::once(row).chain(leasehold_operations::all().filter(is_sibling)).collect();
        let admitted = move |State(server), mut request: Request| match gate::admit(server, &rows, &mut request) {
            // This is a write, or a read that running work depends on, so an overloaded store must not refuse its
            // reads.
            Ok(api) if row.is_needed() => urgency::needed(handler(request, api)).boxed(),
            Ok(api) => handler(request, api),
            Err(refusal) => Box::pin(std::future::ready(refusal.into_response())),
        };
        self.router = std::mem::take(&mut self.router).route(row.path, on(filter(row.method), admitted));
        self.endpoints.push(endpoint);
    }
}

fn filter(method: &str) -> MethodFilter {
    method.parse::<Method>().ok().and_then(|method| method.try_into().ok()).expect("a route has an HTTP method")
}
