//! Serves an embedded node from the application's own axum router.

use crate::Node;
use crate::health::http_defaults;
use axum::Router;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_http::{Hosts, Secret, mounted_router};
use std::sync::Arc;

/// A node's HTTP API, dashboard, health checks and metrics, for your own axum application.
///
/// Mount it so that the CLI and remote clients and workers can reach an embedded node:
///
/// ```no_run
/// use axum::{Router, routing::get};
/// use leasehold::{HttpApi, Node};
/// use tokio::signal::unix::{SignalKind, signal};
///
/// async fn shutdown_signal() {
///     // Docker, Kubernetes and systemd stop a service with SIGTERM.
///     let mut terminate = signal(SignalKind::terminate()).expect("cannot listen for SIGTERM");
///     tokio::select! {
///         _ = terminate.recv() => {}
///         _ = tokio::signal::ctrl_c() => {}
///     }
/// }
///
/// # async fn example(node: Node, token: String) -> Result<(), Box<dyn std::error::Error>> {
/// let jobs = HttpApi::new(&node, token)?.router(shutdown_signal());
/// let app = Router::new().route("/", get("Welcome")).nest("/jobs", jobs);
///
/// let listener = tokio::net::TcpListener::bind("127.0.0.1:3000").await?;
/// axum::serve(listener, app).with_graceful_shutdown(shutdown_signal()).await?;
/// # Ok(())
/// # }
/// ```
///
/// Then set `LEASEHOLD_URL=http://127.0.0.1:3000/jobs` and `LEASEHOLD_TOKEN`, or open `/jobs/ui` in a browser.
/// API keys, roles, namespaces and the audit log work as they do with `leasehold serve`.
/// `leasehold cluster` connects to the store instead of this API, so give it the store's settings with `--config`.
///
/// | Path | Serves | Requires |
/// |---|---|---|
/// | `/v1/…` | The API | The token or an API key |
/// | `/ui` | The dashboard, with the Cargo feature `dashboard` | A login with the token or an API key |
/// | `/metrics` | Prometheus metrics | The token, or an API key that may read all namespaces |
/// | `/healthz`, `/livez`, `/readyz` | Health checks | Nothing |
///
/// Your axum server is responsible for TLS, CORS, connection limits and socket timeouts. To record client addresses in
/// the audit log, serve `app.into_make_service_with_connect_info::<SocketAddr>()`.
///
/// Timeout middleware can cut off workers' long polls. Add that middleware before you mount these routes, so that it
/// covers only your own routes, or make the timeout longer than a poll.
#[derive(Clone, Debug)]
#[must_use = "call `router`, and mount the result in your application"]
pub struct HttpApi {
    node: Node,
    token: Option<Secret>,
    hosts: Hosts,
}

impl HttpApi {
    /// Requires callers to present `token`, which may do everything, or an API key.
    ///
    /// # Errors
    ///
    /// `invalid_input` if the token is empty, or contains a space or anything but printable ASCII.
    pub fn new(node: &Node, token: impl Into<String>) -> EngineResult<Self> {
        let token = Secret::try_new(token).map_err(|error| {
            EngineError::invalid_input(format!("token: {error}; generate one with `openssl rand -hex 32`"))
        })?;
        Ok(Self { node: node.clone(), token: Some(token), hosts: Hosts::default() })
    }

    /// Requires no credentials: **anyone who can reach the routes can read, change and delete everything.**
    ///
    /// Use it for local development, or behind your own authentication. To keep other websites out, it rejects
    /// cross-origin writes, and any `Host` except `localhost`, IP addresses and [`Self::hosts`].
    pub fn insecure(node: &Node) -> Self {
        Self { node: node.clone(), token: None, hosts: Hosts::default() }
    }

    /// Sets the other host names that an [insecure](Self::insecure) API accepts, or `"*"` for all.
    /// An API with a token accepts every host name.
    ///
    /// # Errors
    ///
    /// `invalid_input` if an entry is not a host name.
    pub fn hosts(mut self, names: &[&str]) -> EngineResult<Self> {
        self.hosts = Hosts::parse(names.iter().copied()).map_err(|_| {
            EngineError::invalid_input(format!("hosts: expected names like jobs.example.com, but got {names:?}"))
        })?;
        Ok(self)
    }

    /// Returns the routes. `nest` them under a fixed prefix, or `merge` them if their paths are free.
    ///
    /// Pass the same signal as to axum's `with_graceful_shutdown`, or [`std::future::pending()`] if you have none.
    /// Axum waits for all open requests, and an event stream never finishes by itself. So when `shutdown` completes or
    /// the node stops, long polls and streams end, and their clients reconnect. `/readyz` then returns 503, and other
    /// requests to these routes get ten seconds to finish.
    ///
    /// Requests that take longer fail with `outcome_unknown`. Axum has no write timeout, so a client that stops reading
    /// a large response delays the shutdown.
    ///
    /// The signal does not stop the node. Stop it after `axum::serve` has returned, so your last requests can use it.
    ///
    /// # Panics
    ///
    /// Outside a tokio runtime.
    pub fn router<S>(self, shutdown: impl Future<Output = ()> + Send + 'static) -> Router<S> {
        self.build(Box::pin(shutdown)).with_state(())
    }

    fn build(self, shutdown: BoxFuture<'static, ()>) -> Router {
        let mut options = http_defaults(&self.node);
        options.token = self.token;
        options.hosts = self.hosts;
        #[cfg(feature = "dashboard")]
        {
            let mut dashboard = crate::embed::dashboard::Options::default();
            dashboard.hosts = options.hosts.names().to_vec();
            dashboard.is_mounted_with_api = true;
            options.pages = Some(crate::embed::dashboard::pages(dashboard));
        }

        let node_stopped = self.node.engine().ended();
        let closing = Box::pin(async move {
            tokio::select! {
                () = shutdown => {}
                () = node_stopped => {}
            }
        });
        mounted_router(Arc::new(self.node.engine().clone()), options, closing)
    }
}
