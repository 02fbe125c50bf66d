//! `GET /metrics`: the node's metrics in the Prometheus text format, for an API key that may read the whole server.
//!
//! The route appends a counter of the requests that were denied access.

use crate::api::Api;
use crate::options::Metrics;
use crate::routes::Routes;
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use leasehold_operations::{Operation, row};
use leasehold_wire::openapi::{Content, Endpoint};
use std::sync::Arc;

static ROW: Operation = row!(stats metrics: GET "/metrics" [needs(Read, Server)]);

const DENIALS: &str = "leasehold_access_denials_total";

pub(crate) fn mount(routes: &mut Routes, metrics: Arc<dyn Metrics>) {
    routes.mount(&ROW, endpoint(), move |State(api): State<Api>| async move {
        let head = format!(
            "# HELP {DENIALS} Requests denied by authentication or authorization, \
             by error code\n# TYPE {DENIALS} counter\n"
        );
        let counts =
            api.access.denials().into_iter().map(|(code, count)| format!("{DENIALS}{{code=\"{code}\"}} {count}\n"));
        let text: String = [metrics.scrape().await, head].into_iter().chain(counts).collect();
        ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8"), (CACHE_CONTROL, "no-store")], text)
    });
}

pub(crate) fn endpoint() -> Endpoint {
    Endpoint { answers: vec![(200, Content::Media("text/plain"))], ..Endpoint::of(&ROW) }
}
