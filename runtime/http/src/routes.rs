//! Collects routes together with their descriptions.

use crate::api::Api;
use crate::signature::Signature;
use axum::Router;
use axum::handler::Handler;
use axum::http::Method;
use axum::routing::{MethodFilter, MethodRouter, on};
use leasehold_wire::openapi::Endpoint;

#[derive(Default)]
pub(crate) struct Routes {
    pub router: Router<Api>,
    pub endpoints: Vec<Endpoint>,
}

impl Routes {
    /// Adds a route with the types of its handler's signature.
    pub fn add<T: 'static, A>(&mut self, endpoint: Endpoint, handler: impl Handler<T, Api> + Signature<A>) {
        self.mount(handler.described(endpoint), handler);
    }

    /// Adds a route whose endpoint already has its types.
    pub fn mount<T: 'static>(&mut self, endpoint: Endpoint, handler: impl Handler<T, Api>) {
        self.insert(on(filter(endpoint.method), handler), endpoint);
    }

    /// Rows that share a route also share its handler. The first one names the route.
    fn insert(&mut self, handler: MethodRouter<Api>, endpoint: Endpoint) {
        if self.endpoints.iter().all(|known| (known.method, known.path) != (endpoint.method, endpoint.path)) {
            self.router = std::mem::take(&mut self.router).route(endpoint.path, handler);
            self.endpoints.push(endpoint);
        }
    }
}

fn filter(method: &str) -> MethodFilter {
    method.parse::<Method>().ok().and_then(|method| method.try_into().ok()).expect("a route has an HTTP method")
}
