//! Responds with a burst of 429s to the first requests of every route.

use bytes::Bytes;
use http_body_util::Full;
use hyper::Response;
use hyper::header::{CONTENT_TYPE, RETRY_AFTER};
use serde::Deserialize;
use serde_json::json;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The length of a burst. A client that obeys `Retry-After` survives it, and one with a few quick retries does not.
const BURST: Duration = Duration::from_millis(900);

/// The sender of a 429.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Throttler {
    /// A node whose write queue is full.
    Node,
    /// A rate-limiting proxy, which responds with a page of its own.
    Proxy,
}

impl Throttler {
    pub fn response(self) -> hyper::http::Result<Response<Full<Bytes>>> {
        let head = Response::builder().status(429).header(RETRY_AFTER, "1");
        match self {
            Self::Node => {
                let error = json!({
                    "error": "the write queue is full", "code": "resource_exhausted", "retryable": true,
                    "retry_after_ms": 1000, "facts": {"subject": "write queue", "number": 1000},
                });
                head.header(CONTENT_TYPE, "application/json").body(error.to_string().into())
            }
            Self::Proxy => head.header(CONTENT_TYPE, "text/html").body("<h1>429 Too Many Requests</h1>".into()),
        }
    }
}

pub struct Throttle {
    throttler: Throttler,
    /// The time of the first request of each route.
    bursts: Mutex<HashMap<String, Instant>>,
}

impl Throttle {
    pub fn new(throttler: Throttler) -> Self {
        Self { throttler, bursts: Mutex::default() }
    }

    /// Returns the sender of the 429 if any route of a request is in its burst.
    pub fn refuses(&self, routes: &[String]) -> Option<Throttler> {
        let now = Instant::now();
        let mut bursts = self.bursts.lock().unwrap();
        let latest = routes.iter().map(|route| *bursts.entry(route.clone()).or_insert(now)).max()?;
        (now < latest + BURST).then_some(self.throttler)
    }
}
