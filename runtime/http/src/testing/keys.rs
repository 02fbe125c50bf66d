//! Extends the test [`Harness`] for servers that require an API key.

use super::{Harness, json};
use crate::{HttpOptions, Metrics, Secret};
use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use axum::response::Response;
use futures::future::BoxFuture;
use leasehold_backend::SeededEntropy;
use leasehold_memory::Rates;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tower::ServiceExt;

struct NoMetrics;

impl Metrics for NoMetrics {
    fn scrape(&self) -> BoxFuture<'_, String> {
        Box::pin(std::future::ready(String::new()))
    }

    fn observe(&self, _: &str, _: u16, _: Duration) {}
}

impl Harness {
    /// The root key of [`Harness::keyed`].
    pub const ROOT: &str = "hunter2";

    /// Starts a server that has a root key and serves `/metrics`. The harness sends the root key with each request.
    pub async fn keyed(change: impl FnOnce(&mut HttpOptions)) -> Self {
        let api = Self::with(|options| {
            options.token = Some(Secret::try_new(Self::ROOT).unwrap());
            options.metrics = Some(Arc::new(NoMetrics));
            change(options);
        });
        api.await.bearing(Some(Self::ROOT))
    }

    /// Returns a harness for the same server that sends another bearer token, or none.
    pub fn bearing(&self, bearer: Option<&str>) -> Self {
        Self { bearer: bearer.map(str::to_owned), ..self.clone() }
    }

    /// Returns a harness for the same server that does not check requests and responses against the OpenAPI document.
    pub fn unchecked(&self) -> Self {
        Self { router: self.unchecked.clone(), ..self.clone() }
    }

    pub fn bearer(&self) -> &str {
        self.bearer.as_deref().unwrap_or_default()
    }

    /// Creates an API key with the fields of `terms`, and returns a harness that sends this key.
    pub async fn key(&self, name: &str, mut terms: Value) -> Self {
        terms["name"] = json!(name);
        let issued = self.send(Method::POST, "/v1/api-keys", Some(terms)).await;
        assert_eq!(issued.status, StatusCode::OK, "{}", issued.body);
        self.bearing(issued.body["secret"].as_str())
    }

    /// Sends a request, and returns the response without reading its body.
    pub async fn open(&self, mut request: Request<Body>) -> Response {
        if let Some(bearer) = &self.bearer {
            request.headers_mut().insert("authorization", format!("Bearer {bearer}").parse().unwrap());
        }
        self.router.clone().oneshot(request).await.unwrap()
    }

    /// Makes all reads of the store fail if `is_away` is true, and lets them succeed again otherwise.
    pub fn store_is_away(&self, is_away: bool) {
        let rates = Rates { read_busy: f64::from(u8::from(is_away)), ..Rates::NONE };
        self.faults.random(rates, Arc::new(SeededEntropy::new(1)));
    }
}
