//! Connects the metrics of a node to the HTTP router.

use leasehold_actors::EngineHandle;
use leasehold_http::Metrics;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

struct Source(EngineHandle);

impl Metrics for Source {
    fn scrape(&self) -> Pin<Box<dyn Future<Output = String> + Send + '_>> {
        Box::pin(self.0.metrics())
    }

    fn observe(&self, route: &str, status: u16, took: Duration) {
        self.0.observe_request(route, status, took);
    }
}

/// Returns the value for [`leasehold_http::HttpOptions::metrics`], which adds `/metrics` to the router.
pub(crate) fn http_metrics(engine: EngineHandle) -> Arc<dyn Metrics> {
    Arc::new(Source(engine))
}
