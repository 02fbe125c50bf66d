//! Sends requests over a pool of connections.

use crate::address::{Address, bearer};
use crate::error::Error;
use crate::message::{Download, Request, Response, within};
use crate::tls::Authority;
use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, USER_AGENT};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

/// The time limit for a TCP connection.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// The time for which an idle connection is reused. A node that shuts down first responds with `Connection: close` for
/// 5 s. So a connection that was used more recently than this is not about to close, and a planned shutdown causes no
/// unknown outcomes.
const IDLE_MAX: Duration = Duration::from_secs(3);

/// The silence after which TCP probes a connection.
const KEEPALIVE: Duration = Duration::from_secs(20);

/// The maximum read buffer of a connection, which also limits a response's headers. An idle feed keeps its buffer.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// Firewalls in front of servers often refuse requests without this header.
const AGENT: &str = concat!("leasehold/", env!("CARGO_PKG_VERSION"));

type Pool = legacy::Client<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// A client of one server. Clones share their connections.
#[derive(Clone)]
pub struct Client {
    address: Address,
    authorization: Option<HeaderValue>,
    pool: Arc<Pool>,
    /// The runtime that drives the connections, if it is not the caller's.
    runtime: Option<Handle>,
}

impl Client {
    /// Creates a client of `http://host[:port]` or `https://host[:port]` that trusts the system's authorities.
    /// `SSL_CERT_FILE` and `SSL_CERT_DIR` replace those. An empty token counts as none.
    pub fn new(url: &str, token: Option<&str>) -> Result<Self, Error> {
        let address = Address::parse(url)?;
        let authority = if address.is_https { Authority::of_system() } else { Authority::none() };
        Ok(Self { address, authorization: bearer(token)?, pool: pool(&authority)?, runtime: None })
    }

    /// Returns a client that trusts only this authority.
    pub fn trusting(&self, authority: &Authority) -> Result<Self, Error> {
        Ok(Self { pool: pool(authority)?, ..self.clone() })
    }

    /// Opens all connections on this runtime, so that a caller whose own runtime is blocked delays no other caller.
    #[must_use]
    pub fn on_runtime(self, runtime: Handle) -> Self {
        Self { runtime: Some(runtime), ..self }
    }

    /// Returns the server's address.
    pub fn url(&self) -> &str {
        &self.address.base
    }

    /// Sends a request and reads the whole response within the request's deadline.
    pub async fn send(&self, request: Request<'_>) -> Result<Response, Error> {
        within(request.deadline, async { self.start(request).await?.collect().await }).await
    }

    /// Sends a request for a body of any size. The request's deadline covers the response's headers.
    pub async fn download(&self, request: Request<'_>) -> Result<Download, Error> {
        within(request.deadline, self.start(request)).await
    }

    async fn start(&self, request: Request<'_>) -> Result<Download, Error> {
        let mut head = hyper::Request::builder()
            .method(request.method)
            .uri([self.url(), request.path].concat())
            .header(USER_AGENT, HeaderValue::from_static(AGENT));
        if let Some(authorization) = &self.authorization {
            head = head.header(AUTHORIZATION, authorization);
        }
        let (media, body) = request.body.unzip();
        if let Some(media) = media {
            head = head.header(CONTENT_TYPE, HeaderValue::from_static(media));
        }
        let wrong = |_| Error::Url { url: self.url().to_owned(), reason: "the path is too long or not URL-encoded" };
        let request = head.body(Full::new(body.unwrap_or_default())).map_err(wrong)?;

        let sending = self.pool.request(request);
        let response = match self.runtime.as_ref().filter(|runtime| runtime.id() != Handle::current().id()) {
            None => sending.await,
            Some(runtime) => {
                // The set aborts the request if the caller gives up.
                let mut task = JoinSet::new();
                task.spawn_on(sending, runtime);
                task.join_next().await.expect("the set has one task").map_err(|error| Error::broken(&error))?
            }
        };
        response.map(Download).map_err(|error| Error::of_request(&error))
    }
}

fn pool(authority: &Authority) -> Result<Arc<Pool>, Error> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_connect_timeout(Some(CONNECT_MAX));
    tcp.set_keepalive(Some(KEEPALIVE));
    tcp.set_nodelay(true);
    let connector = HttpsConnector::from((tcp, authority.config()?));
    let mut builder = legacy::Client::builder(TokioExecutor::new());
    builder.http1_max_buf_size(BUFFER_BYTES_MAX);
    Ok(Arc::new(builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_MAX).build(connector)))
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("url", &self.url()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_never_shown() {
        assert!(!format!("{:?}", Client::new("http://h", Some("hunter2")).unwrap()).contains("hunter2"));
    }

    #[tokio::test]
    async fn the_deadline_covers_a_silent_server_and_a_silent_handshake() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let deadline = Duration::from_millis(20);
        for scheme in ["http", "https"] {
            let client = Client::new(&format!("{scheme}://{}", silent.local_addr().unwrap()), None).unwrap();
            let request = Request::get("/").deadline(deadline);
            assert_eq!(client.send(request.clone()).await.unwrap_err(), Error::Late(deadline));
            assert_eq!(client.download(request).await.unwrap_err(), Error::Late(deadline));
        }
    }
}
