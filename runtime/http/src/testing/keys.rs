//! The harness of a server that asks for keys.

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

    /// A server with a token and with `/metrics`. The requests carry that token.
    pub async fn keyed(change: impl FnOnce(&mut HttpOptions)) -> Self {
        let api = Self::with(|options| {
            options.token = Some(Secret::try_new(Self::ROOT).unwrap());
            options.metrics = Some(Arc::new(NoMetrics));
            change(options);
        });
        api.await.bearing(Some(Self::ROOT))
    }

    /// Returns the same server for another caller.
    pub fn bearing(&self, bearer: Option<&str>) -> Self {
        Self { bearer: bearer.map(str::to_owned), ..self.clone() }
    }

    /// Returns the same server without the comparison with the document.
    pub fn unchecked(&self) -> Self {
        Self { router: self.unchecked.clone(), ..self.clone() }
    }

    pub fn bearer(&self) -> &str {
        self.bearer.as_deref().unwrap_or_default()
    }

    /// Creates an API key, and returns the server for its holder.
    pub async fn key(&self, name: &str, mut terms: Value) -> Self {
        terms["name"] = json!(name);
        let issued = self.send(Method::POST, "/v1/api-keys", Some(terms)).await;
        assert_eq!(issued.status, StatusCode::OK, "{}", issued.body);
        self.bearing(issued.body["secret"].as_str())
    }

    /// Returns a response whose body is still open.
    pub async fn open(&self, mut request: Request<Body>) -> Response {
        if let Some(bearer) = &self.bearer {
            request.headers_mut().insert("authorization", format!("Bearer {bearer}").parse().unwrap());
        }
        self.router.clone().oneshot(request).await.unwrap()
    }

    /// Lets all reads fail, or work again.
    pub fn store_is_away(&self, is_away: bool) {
        let rates = Rates { read_busy: f64::from(u8::from(is_away)), ..Rates::NONE };
        self.faults.random(rates, Arc::new(SeededEntropy::new(1)));
    }
}
