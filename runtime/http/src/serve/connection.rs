//! Answers the requests of one connection.

use super::socket::Socket;
use super::unread::Exchange;
use super::{Closing, Shared};
use crate::error::Refusal;
use axum::Extension;
use axum::http::header::{CONNECTION, EXPECT};
use axum::http::{HeaderValue, Request};
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until};
use tower::ServiceExt;

/// Time a spare connection may wait for its client while no other spare is free.
const SPARE_PATIENCE: Duration = Duration::from_millis(250);

pub(super) async fn answer(stream: TcpStream, shared: &Shared, is_spare: bool) {
    let exchange = Arc::new(Exchange::default());
    tokio::select! {
        biased;
        () = converse(stream, shared, &exchange, is_spare) => {}
        () = displaced(shared, &exchange), if is_spare => {}
    }
}

/// Ends when a slow client holds a spare connection that others need.
async fn displaced(shared: &Shared, exchange: &Exchange) {
    loop {
        sleep_until(Instant::now() + SPARE_PATIENCE).await;
        if shared.spares.available_permits() == 0 && !exchange.is_being_answered() {
            return;
        }
    }
}

async fn converse(stream: TcpStream, shared: &Shared, exchange: &Arc<Exchange>, is_spare: bool) {
    // An item of a feed must not wait for the acknowledgement of the one before.
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, "a connection keeps delaying small writes");
    }
    let mut socket = Socket::new(stream, shared.idle_timeout);
    let ended = {
        let service = service_fn(|request| respond(request, shared, exchange, is_spare));
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(shared.idle_timeout);
        let mut connection = pin!(builder.serve_connection(TokioIo::new(&mut socket), service));
        tokio::select! {
            biased;
            ended = connection.as_mut() => ended,
            () = Closing::closed(Some(Extension(shared.closing.clone()))) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    };
    if let Err(error) = &ended {
        tracing::debug!(%error, "a connection ended");
    }
    if exchange.is_cut_short() || ended.is_err_and(|error| error.is_parse()) {
        socket.linger().await;
    }
}

/// Recognizes the routes that hold a connection until something happens.
fn may_wait(path: &str) -> bool {
    path.contains("/v1/workers/") || path.ends_with("/wait")
}

async fn respond(
    request: Request<Incoming>,
    shared: &Shared,
    exchange: &Arc<Exchange>,
    is_spare: bool,
) -> Result<Response, Infallible> {
    let awaits_consent = request.headers().contains_key(EXPECT);
    let mut request = request.map(|body| exchange.begin(body));
    request.extensions_mut().insert(Closing(shared.closing.0.clone(), shared.closing.1.clone().filter(|_| !is_spare)));
    request.extensions_mut().insert(shared.listening);
    let mut response = if is_spare && (may_wait(request.uri().path()) || super::blocks(request.uri())) {
        drop(request);
        Refusal::overloaded(&shared.limit_reached()).into_response()
    } else {
        shared.router.clone().oneshot(request).await?
    };
    // Reading would invite a client that sent `Expect: 100-continue` to send the refused body.
    let is_reusable = exchange.end(!awaits_consent && !is_spare).await;
    if is_spare || !is_reusable || *shared.closing.0.borrow() {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}
