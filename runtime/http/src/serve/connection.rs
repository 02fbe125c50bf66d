//! Serves the requests of one connection. [`super`] explains spare connections and the phases of a shutdown.

use super::socket::Socket;
use super::unread::RequestProgress;
use super::{Closing, Shared};
use crate::error::Refusal;
use axum::Extension;
use axum::extract::ConnectInfo;
use axum::http::header::{CONNECTION, EXPECT};
use axum::http::{HeaderValue, Request};
use axum::response::{IntoResponse, Response};
use futures::future::{Either, select};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until};
use tower::ServiceExt;

/// The time for which a spare connection waits for a slow client while no other spare is free.
const SPARE_PATIENCE: Duration = Duration::from_millis(250);

/// A socket with or without TLS. It is used as a trait object, so that hyper's connection is compiled only once.
trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Serves a connection until it closes, or until a slow client must give up its spare connection.
pub(super) async fn answer(stream: TcpStream, shared: &Shared, is_spare: bool) {
    let progress = Arc::new(RequestProgress::default());
    tokio::select! {
        biased;
        () = serve_requests(stream, shared, &progress, is_spare) => {}
        () = displaced(shared, &progress), if is_spare => {}
    }
}

/// Ends when a slow client holds a spare connection that others need.
async fn displaced(shared: &Shared, progress: &RequestProgress) {
    loop {
        sleep_until(Instant::now() + SPARE_PATIENCE).await;
        if shared.spares.available_permits() == 0 && !progress.is_being_answered() {
            return;
        }
    }
}

/// Runs the TLS handshake and the HTTP protocol on a connection, and then closes it.
async fn serve_requests(stream: TcpStream, shared: &Shared, progress: &Arc<RequestProgress>, is_spare: bool) {
    // Turn off Nagle's algorithm, or an event in a stream would wait until the previous one is acknowledged.
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "failed to set TCP_NODELAY on a connection");
    }
    // A connection without a peer has already been reset.
    let Ok(peer) = stream.peer_addr() else { return };
    let mut socket = Socket::new(stream, shared.idle_timeout);

    let spread = |age| varied(age, shared.opened.fetch_add(1, Ordering::Relaxed));
    let retires_at = shared.max_age.and_then(|age| Instant::now().checked_add(spread(age)));

    // Completes when the server stops. A lingering server first gives the client time to begin one last request.
    let mut closed = pin!(async {
        Closing::closed(Some(Extension(shared.closing.clone()))).await;
        if let Some(last_call) = shared.last_call {
            sleep_until(Instant::now() + last_call).await;
        }
    });

    // `is_unread` is true if the client sent something that was rejected without being read to its end.
    let is_unread = 'talk: {
        let mut secured;
        let stream: &mut dyn Duplex = match &shared.tls {
            None => &mut socket,
            Some(tls) => {
                secured = match select(Box::pin(tls.accept(&mut socket)), closed.as_mut()).await {
                    Either::Left((Ok(secured), _)) => Box::new(secured),
                    Either::Left((Err(error), _)) => {
                        tracing::debug!(%error, %peer, "TLS handshake failed");
                        break 'talk error.kind() == ErrorKind::InvalidInput;
                    }
                    Either::Right(_) => return,
                };
                &mut *secured
            }
        };

        let service = service_fn(|request| respond(request, peer, shared, progress, is_spare, retires_at));
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(shared.idle_timeout);
        let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
        let ended = tokio::select! {
            biased;
            ended = connection.as_mut() => ended,
            () = closed => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = &ended {
            tracing::debug!(%error, "a connection ended");
        }
        ended.is_err_and(|error| error.is_parse())
    };

    // Closing with unread bytes would reset the connection, and the client could miss the error response.
    if is_unread || progress.is_cut_short() {
        socket.linger().await;
    }
}

/// Returns 80 % to 120 % of an age, so that connections that opened together do not close together.
///
/// The factor takes 401 values. Each connection advances it by 248, which is 401 divided by the golden ratio, so
/// consecutive connections get distant values.
fn varied(age: Duration, number: u32) -> Duration {
    (age / 1000).saturating_mul(800 + number % 401 * 248 % 401)
}

/// Recognizes the routes that hold a connection until something happens.
fn may_wait(path: &str) -> bool {
    path.contains("/v1/workers/") || path.ends_with("/wait")
}

/// Passes one request to the router, and decides whether the connection closes afterwards.
async fn respond(
    request: Request<Incoming>,
    peer: SocketAddr,
    shared: &Shared,
    progress: &Arc<RequestProgress>,
    is_spare: bool,
    retires_at: Option<Instant>,
) -> Result<Response, Infallible> {
    let awaits_consent = request.headers().contains_key(EXPECT);
    let mut request = request.map(|body| progress.begin(body));

    // Choose the signal that ends this request's wait. Normally that is the start of the leaving phase. A request that
    // arrives during that phase may wait until the server closes, because ending its wait immediately would make
    // workers poll in a tight loop.
    let interruption = if *shared.leaving.borrow() { &shared.closing.signal } else { &shared.leaving };
    let feed_seats = shared.closing.feed_seats.clone().filter(|_| !is_spare);
    request.extensions_mut().insert(Closing { signal: interruption.clone(), feed_seats });
    request.extensions_mut().insert(shared.listening);
    request.extensions_mut().insert(ConnectInfo(peer));
    if shared.tls.is_some() {
        // An HTTP/1 request has no scheme. The dashboard detects TLS by the header that a terminating proxy would set.
        request.headers_mut().insert("x-forwarded-proto", HeaderValue::from_static("https"));
    }

    let mut response = if is_spare && (may_wait(request.uri().path()) || super::blocks(request.uri())) {
        drop(request);
        Refusal::overloaded(&shared.limit_reached()).into_response()
    } else {
        shared.router.clone().oneshot(request).await?
    };

    // Reading the rest would invite a client that sent `Expect: 100-continue` to upload its rejected body.
    let may_skip_body = !awaits_consent && !is_spare;
    let is_reusable = progress.end(may_skip_body).await;
    if is_spare || !is_reusable || *shared.leaving.borrow() || retires_at.is_some_and(|at| at <= Instant::now()) {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_spread_over_a_fifth_either_way() {
        let ages: Vec<_> = (0..401).map(|number| varied(Duration::from_secs(600), number).as_secs()).collect();
        assert_eq!((ages.iter().min(), ages.iter().max()), (Some(&480), Some(&720)));
        assert!(ages.windows(2).all(|pair| pair[0].abs_diff(pair[1]) > 60));
    }
}
