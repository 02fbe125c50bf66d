//! `GET /metrics`: the metrics of the node, behind the same token as `/v1`.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::routing::{MethodRouter, get};
use futures::future::BoxFuture;
use leasehold_wire::openapi::{Content, Endpoint};
use std::sync::Arc;
use std::time::Duration;

pub(crate) const PATH: &str = "/metrics";

/// Supplies `/metrics`, and counts the requests of the router.
pub trait Metrics: Send + Sync {
    /// Returns the metrics in the text format of Prometheus.
    fn scrape(&self) -> BoxFuture<'_, String>;

    /// Counts a request. `route` is its pattern, or `other` if none matches.
    fn observe(&self, route: &str, status: u16, took: Duration);
}

pub(crate) fn route<S: Clone + Send + Sync + 'static>(metrics: Arc<dyn Metrics>) -> MethodRouter<S> {
    get(move || async move {
        let text = metrics.scrape().await;
        ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8"), (CACHE_CONTROL, "no-store")], text)
    })
}

pub(crate) fn endpoint() -> Endpoint {
    Endpoint { answers: vec![(200, Content::Media("text/plain"))], ..Endpoint::new("stats", "metrics", "GET", PATH) }
}
