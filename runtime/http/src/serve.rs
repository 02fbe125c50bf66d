//! Accepts connections, up to a limit, until the server is stopped.
//!
//! # Connections
//!
//! Beyond the limit, a few spare connections each serve one request that does not wait. So `/healthz`, submits and
//! results still get through while polling workers hold all the regular connections.
//!
//! In a cluster, a node closes each connection after 8 to 12 minutes with `Connection: close`, so that a load balancer
//! spreads clients to new nodes.
//!
//! # Shutdown
//!
//! 1. A *lingering* server, one that was given `linger` in [`serve_on`], first keeps accepting for a while. It ends the
//!    requests that are waiting, and closes each connection after its next response, so that clients move to other
//!    nodes. This phase is called *leaving*.
//! 2. The server is then *closing*: it stops accepting, and ends all waits and event streams (*feeds*).
//! 3. Requests that are still running get [`DRAIN`] to finish.
//!
//! # Proxies
//!
//! A proxy must allow for requests that wait before anything is sent: up to 60 s for a `wait`, poll or claim, 30 s for
//! a stream's `tail`, 300 s for a flow's `cancel` with `wait`, and 120 s for rotating the signing key. The Rust client
//! waits at most 25 s per request by default.
//!
//! The SDKs need a proxy to let `/v1/exchange`, `/v1/placement` and `/v1/executions/bulk` through.

mod connection;
pub(crate) mod feed;
mod mounted;
mod socket;
mod tls;
mod unread;

pub use mounted::mounted_router;
pub use tls::{Tls, TlsError};

use crate::guard::Listening;
use crate::throttle::Throttle;
use axum::{Extension, Router};
use futures::future::OptionFuture;
use rustix::process::{Resource, getrlimit};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep_until};

/// Time that requests may still take after the server is stopped.
const DRAIN: Duration = Duration::from_secs(10);

/// Time that the open connections of a lingering server have to begin their last request.
const LAST_CALL: Duration = Duration::from_millis(500);

/// Connections accepted beyond the limit.
const SPARES: usize = 32;

/// File handles left to the store, the spare connections and the rest of the process.
const HANDLES_RESERVED: u64 = 160;

/// The highest automatic limit; bounds memory where file handles do not.
const AUTOMATIC_MAX: u64 = 65_536;

/// Pause after a failed `accept`, which would otherwise fail again at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Bounds on the connections of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionLimits {
    /// The maximum number of open connections. By default it is the open file limit minus 160, and at most 65,536. A
    /// value that the open file limit does not allow is lowered.
    ///
    /// At the limit, claims and `wait` get 503, and other connections are closed after one response.
    pub max_connections: Option<usize>,
    /// Time a client has to send the headers of its next request, or to read more of an answer.
    /// The default outlasts the 60 s for which load balancers commonly keep an idle connection.
    pub idle_timeout: Duration,
    /// The age from which the next answer closes a connection. It varies by 20 % between connections.
    pub max_age: Option<Duration>,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self { max_connections: None, idle_timeout: Duration::from_secs(75), max_age: None }
    }
}

impl ConnectionLimits {
    /// Returns the connection limit for a process that may open this many files. A very low file limit still leaves a
    /// quarter for connections.
    fn connections(&self, handles: u64) -> usize {
        let room = handles.saturating_sub(HANDLES_RESERVED).max(handles / 4);
        let wanted = self.max_connections.map_or(AUTOMATIC_MAX, |max| max as u64);
        wanted.min(room).min(Semaphore::MAX_PERMITS as u64) as usize
    }
}

/// A request extension that tells waiting handlers when the server stops.
#[derive(Clone, Debug)]
pub(crate) struct Closing {
    signal: watch::Receiver<bool>,
    /// The [seats](feed::Seat) for event feeds. A spare connection has none.
    feed_seats: Option<Arc<Semaphore>>,
}

impl Closing {
    /// Completes when the server stops. It never completes for a request that does not have this extension.
    pub async fn closed(closing: Option<Extension<Self>>) {
        if let Some(Extension(Self { mut signal, .. })) = closing
            && signal.wait_for(|is_closing| *is_closing).await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }
}

/// Returns true if the query asks a read to wait for data.
pub(crate) fn blocks(uri: &axum::http::Uri) -> bool {
    let waits = |(name, ms): (&str, &str)| matches!(name, "block_ms" | "wait_ms") && ms != "0";
    uri.query().is_some_and(|query| query.split('&').filter_map(|pair| pair.split_once('=')).any(waits))
}

/// State that all connections share.
struct Shared {
    router: Router,
    listening: Listening,
    tls: Option<Tls>,
    closing: Closing,
    /// Turns true with `closing`, or earlier on a lingering server.
    leaving: watch::Receiver<bool>,
    /// [`LAST_CALL`] on a lingering server, and otherwise `None`.
    last_call: Option<Duration>,
    idle_timeout: Duration,
    max_age: Option<Duration>,
    /// Counts the connections, to vary their age.
    opened: AtomicU32,
    max_connections: usize,
    spares: Arc<Semaphore>,
}

/// Serves `router` on `listener` until `shutdown` completes.
///
/// The server then stops accepting connections. Requests that are waiting for work get an empty response, and the
/// others have ten seconds to finish.
///
/// # Errors
///
/// The listener has no address.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    serve_on(listener, None, router, ConnectionLimits::default(), shutdown, None::<std::future::Ready<()>>).await
}

/// Serves like [`serve()`], under `limits`. With `tls` the port speaks only HTTPS.
///
/// If you pass `linger`, it starts when `shutdown` completes, and the server keeps accepting until `linger` completes
/// too. Requests that are waiting when it starts are answered at once, and every later response closes its connection.
/// Clients of a load balancer therefore move to other servers before this one stops.
///
/// # Errors
///
/// The listener has no address.
pub async fn serve_on(
    listener: TcpListener,
    tls: Option<Tls>,
    router: Router,
    limits: ConnectionLimits,
    shutdown: impl Future<Output = ()>,
    linger: Option<impl Future<Output = ()>>,
) -> io::Result<()> {
    let (close, closing) = watch::channel(false);
    let (leave, leaving) = watch::channel(false);
    let max_connections = limits.connections(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX));
    // Feeds leave a quarter of the connections to workers and other callers.
    let feeds = Arc::new(Semaphore::new(max_connections - max_connections / 4));
    let shared = Arc::new(Shared {
        // Builds the routes' services once instead of for each request.
        router: router.with_state(()),
        listening: Listening::On(listener.local_addr()?.ip()),
        tls,
        closing: Closing { signal: closing, feed_seats: Some(feeds) },
        leaving,
        last_call: linger.is_some().then_some(LAST_CALL),
        idle_timeout: limits.idle_timeout,
        max_age: limits.max_age,
        opened: AtomicU32::new(0),
        max_connections,
        spares: Arc::new(Semaphore::new(SPARES)),
    });

    let stopped = async {
        shutdown.await;
        if let Some(linger) = linger {
            // Poll `linger` once before leaving, so that a client that sees `Connection: close` also sees the effects
            // of its start.
            let mut linger = std::pin::pin!(linger);
            let is_over = futures::FutureExt::now_or_never(&mut linger).is_some();
            leave.send_replace(true);
            if !is_over {
                linger.await;
            }
        }
    };

    tokio::select! {
        () = accept(&listener, &shared) => {}
        () = stopped => {}
        Some(()) = OptionFuture::from(shared.tls.as_ref().map(Tls::follow)) => {}
    }

    close_listener(listener, shared);
    leave.send_replace(true);
    close.send_replace(true);
    // Every connection holds a receiver of `close`, so `closed` completes when the last connection has ended.
    if tokio::time::timeout(DRAIN, close.closed()).await.is_err() {
        tracing::warn!(
            "requests were still in progress when the server stopped; their clients may get no response, even if a \
             request took effect"
        );
    }
    Ok(())
}

/// Closes the listener. A lingering server first takes the queued connections, which the close would reset.
fn close_listener(listener: TcpListener, shared: Arc<Shared>) {
    let Some(listener) = shared.last_call.and_then(|_| listener.into_std().ok()) else { return };
    for stream in listener.incoming().map_while(Result::ok).take(shared.max_connections) {
        if let Ok(stream) = stream.set_nonblocking(true).and_then(|()| TcpStream::from_std(stream)) {
            let shared = shared.clone();
            tokio::spawn(async move {
                let is_spare = false;
                connection::answer(stream, &shared, is_spare).await;
            });
        }
    }
}

async fn accept(listener: &TcpListener, shared: &Arc<Shared>) {
    let regular = Arc::new(Semaphore::new(shared.max_connections));
    let warnings = Throttle::default();
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            // The client gave up before its connection was accepted.
            Err(error) if matches!(error.kind(), ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset) => continue,
            Err(error) => {
                if let Some(repeats) = warnings.admit("accept") {
                    tracing::warn!(%error, repeats, "cannot accept connections; check the limit of open files");
                }
                sleep_until(Instant::now() + ACCEPT_PAUSE).await;
                continue;
            }
        };

        let (permit, is_spare) = tokio::select! {
            biased;
            permit = regular.clone().acquire_owned() => (permit, false),
            permit = shared.spares.clone().acquire_owned() => (permit, true),
        };
        if is_spare && let Some(repeats) = warnings.admit("limit") {
            tracing::warn!(repeats, "{}", shared.limit_reached());
        }
        let shared = shared.clone();
        tokio::spawn(async move {
            connection::answer(stream, &shared, is_spare).await;
            drop(permit);
        });
    }
}

impl Shared {
    fn limit_reached(&self) -> String {
        format!(
            "all {} connections are in use, so new long-polling requests are rejected; \
             raise the limit of open files (ulimit -n) or http.max_connections",
            self.max_connections
        )
    }
}

#[cfg(test)]
mod client_tests;
#[cfg(test)]
mod feed_tests;
#[cfg(test)]
mod proxy_tests;
#[cfg(test)]
mod tests;
