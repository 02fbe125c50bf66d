//! Puts a server on a real socket, and its client, between a test and the engine.

use super::ROOT_KEY;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use leasehold_access::AccessOptions;
use leasehold_backend::Clock;
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::Engine;
use leasehold_http::{BodyLimits, HttpOptions, Secret};
use std::sync::{Arc, Weak};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// Exceeds every limit of the engine, so that a case reaches the engine's own refusal.
const BODY: usize = 64 << 20;

pub(super) struct Http {
    pub client: HttpEngine,
    /// Has one more owner for each request that the server has read and not yet answered.
    handlers: Arc<()>,
    server: JoinHandle<std::io::Result<()>>,
}

impl Http {
    pub async fn start(
        engine: Arc<dyn Engine>,
        options: HttpOptions,
        access: AccessOptions,
        clock: Arc<dyn Clock>,
    ) -> Self {
        let limits = BodyLimits { create: BODY, bulk: BODY, complete: BODY, signal: BODY, flow: BODY, other: BODY };
        let handlers = Arc::new(());
        let token = Some(Secret::try_new(ROOT_KEY).expect("the key is valid"));
        let router = leasehold_http::router(engine, HttpOptions { token, limits, access, ..options })
            .layer(from_fn_with_state(Arc::downgrade(&handlers), count));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("the listener has an address"));
        let server = tokio::spawn(leasehold_http::serve(listener, router, std::future::pending()));
        let client = HttpEngine::new(Client::new(&url, Some(ROOT_KEY)).expect("the address is valid"));
        // The cases check the engine's refusals, which further rounds would delay or hide.
        let client = client.patience(std::time::Duration::ZERO).timed_by(move || clock.monotonic());
        client.connect().await.expect("the server answers");
        Self { client, handlers, server }
    }

    /// Returns true if no request, answer or hang-up is on its way through a socket.
    pub fn is_quiet(&self) -> bool {
        self.client.requests_in_flight() == Arc::strong_count(&self.handlers) - 1
    }
}

impl Drop for Http {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn count(State(handlers): State<Weak<()>>, request: Request, next: Next) -> Response {
    let (head, body) = request.into_parts();
    let body = axum::body::to_bytes(body, BODY).await.expect("the client sends its whole body");
    let _counted = handlers.upgrade();
    next.run(Request::from_parts(head, body.into())).await
}
