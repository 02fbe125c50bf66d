//! Adapts the router to an application's own server.
//!
//! `axum::serve` waits for every open request when it shuts down, and does not tell the routes. So this layer gives
//! each request the shutdown signal and the deadline that our own server would.

use super::{Closing, DRAIN};
use crate::error::Refusal;
use crate::guard::Listening;
use crate::options::{HealthCheck, HttpOptions};
use crate::router::{UnknownPaths, build};
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use futures::future::BoxFuture;
use leasehold_contract::{Engine, EngineError};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep_until};

/// The wait of a poll or stream that arrives during the shutdown. An instant response would make workers spin.
const LATE_WAIT: Duration = Duration::from_secs(1);

/// Builds the routes of [`router`](crate::router()) for `nest` or `merge`.
///
/// When `shutdown` completes, long polls and streams end, `/readyz` fails, and other requests get ten more seconds.
///
/// # Panics
///
/// Outside a tokio runtime.
pub fn mounted_router(engine: Arc<dyn Engine>, mut options: HttpOptions, shutdown: BoxFuture<'static, ()>) -> Router {
    let is_closing = flag_after(shutdown);
    options.readiness = options.readiness.map(|check| fail_when_closing(check, is_closing.clone()));

    // Limiting connections is up to the application.
    let seats = Arc::new(Semaphore::new(Semaphore::MAX_PERMITS));
    build(engine, options, UnknownPaths::UnderV1)
        .layer(middleware::from_fn_with_state(Closing { signal: is_closing, feed_seats: Some(seats) }, respond))
        // Layers also wrap the default fallback. After a merge, the application's own 404 would ask for our token.
        .reset_fallback()
}

/// Returns a flag that turns true when `event` completes.
fn flag_after(event: BoxFuture<'static, ()>) -> watch::Receiver<bool> {
    let (sender, flag) = watch::channel(false);
    tokio::spawn(async move {
        tokio::select! {
            () = event => { sender.send_replace(true); }
            () = sender.closed() => {}
        }
    });
    flag
}

fn fail_when_closing(check: HealthCheck, is_closing: watch::Receiver<bool>) -> HealthCheck {
    Arc::new(move || {
        if *is_closing.borrow() {
            return Box::pin(std::future::ready(Err("the application is shutting down".to_owned())));
        }
        check()
    })
}

async fn respond(State(mut closing): State<Closing>, mut request: Request, next: Next) -> Response {
    if *closing.signal.borrow() {
        closing.signal = flag_after(Box::pin(sleep_until(Instant::now() + LATE_WAIT)));
    }
    request.extensions_mut().insert(closing.clone());
    request.extensions_mut().insert(Listening::Mounted);

    let deadline = async {
        Closing::closed(Some(Extension(closing))).await;
        sleep_until(Instant::now() + DRAIN).await;
    };
    tokio::select! {
        biased;
        response = next.run(request) => response,
        () = deadline => {
            tracing::warn!("a request was cancelled because it was still running {DRAIN:?} after the shutdown began");
            Refusal::from(EngineError::OutcomeUnknown { op: "request" }).into_response()
        }
    }
}
