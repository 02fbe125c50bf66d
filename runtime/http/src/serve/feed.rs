//! Serves a *feed*, a stream of items from the engine, as server-sent events.
//!
//! Each item is an unnamed event. The last event is named `end` or `refusal`. A server that stops sends neither, which
//! tells the client to resume. The connection also closes without either event if the client does not read for 75 s.
//!
//! A comment is sent as a keep-alive after 10 s of silence. The header `X-Accel-Buffering: no` turns off buffering in
//! nginx.
//!
//! The last item in the feed of a finished execution has the id `end`. Sent as `Last-Event-ID`, that id gets status
//! 204, which closes a browser's `EventSource`.
//!
//! Each feed occupies a connection, and so needs a [`Seat`]. Feeds may use three quarters of the connections. The
//! engine also limits the readers of executions' output on each node, to 64 concurrent reads (pool `stream_ops`) and
//! 10,000 tails (pool `stream_tails`), and then responds with `resource_exhausted`.

use super::Closing;
use crate::error::Refusal;
use axum::Extension;
use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::Next;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures::stream::{self, BoxStream, StreamExt};
use leasehold_contract::{CursorRolledBack, CursorTooOld, EngineError, EngineResult, Feed, Resumable};
use leasehold_wire::ItemError;
use leasehold_wire::openapi::EVENT_STREAM;
use serde::Serialize;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// The longest time without data. After a longer silence, proxies and clients would assume that the connection is dead.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// The id of the last item of a feed that has ended.
const LAST_ID: &str = "end";

const NO_SEAT: &str =
    "no connection is free for an event stream; raise the limit of open files (ulimit -n) or http.max_connections";

/// The permission for one feed to occupy a connection, with the request's `Last-Event-ID`.
pub(crate) struct Seat {
    closing: Option<Closing>,
    permit: Option<OwnedSemaphorePermit>,
    last_id: String,
}

impl Seat {
    /// Takes a seat, or fails with 503 if none is free. There is no limit if the application runs its own server.
    pub fn take(request: &Request) -> Result<Self, Refusal> {
        let closing = request.extensions().get::<Closing>().cloned();
        let permit = permit(closing.as_ref())?;
        let last_id = request.headers().get("last-event-id").map(|id| String::from_utf8_lossy(id.as_bytes()));
        Ok(Self { closing, permit, last_id: last_id.unwrap_or_default().trim().to_owned() })
    }

    /// Applies `Last-Event-ID`. It overrides the query, which a browser repeats unchanged.
    pub fn resume<A: Resumable<T>, T>(&self, args: &mut A) -> Result<(), Refusal> {
        if self.last_id.is_empty() {
            return Ok(());
        }
        args.resume(&self.last_id).map_err(|error| Refusal::from(error).at("Last-Event-ID"))
    }

    /// Answers with the items of a feed.
    pub fn serve<A: Resumable<T> + 'static, T: Serialize + 'static>(
        self,
        feed: EngineResult<Feed<T>>,
    ) -> Result<Response, Refusal> {
        if self.last_id == LAST_ID && feed.is_ok() {
            // After a 200 a browser would connect again, for ever.
            return Ok(StatusCode::NO_CONTENT.into_response());
        }
        let event = |item: T| A::id(&item).into_iter().fold(Event::default(), Event::id).json_data(&item);
        Ok(self.respond(feed.map_err(refusal)?.map(move |item| item.map(event)).boxed()))
    }

    fn respond(self, items: BoxStream<'static, EngineResult<Result<Event, axum::Error>>>) -> Response {
        let events = stream::unfold(Some((items, self.permit)), |open| async move {
            let (mut items, permit) = open?;
            Some(match items.next().await {
                Some(Ok(event)) => (event, Some((items, permit))),
                Some(Err(error)) => {
                    (Event::default().event("refusal").json_data(ItemError::from(refusal(error))), None)
                }
                None => (Ok(Event::default().event("end").data("{}")), None),
            })
        });
        // Begin with a `retry` field, because some proxies hold the headers back until the body begins.
        let opening = stream::iter([Ok(Event::default().retry(Duration::from_secs(1)))]);
        let events = opening.chain(events).take_until(Closing::closed(self.closing.map(Extension)));
        ([("x-accel-buffering", "no")], Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE)))
            .into_response()
    }
}

fn permit(closing: Option<&Closing>) -> Result<Option<OwnedSemaphorePermit>, Refusal> {
    let free = |closing: &Closing| closing.feed_seats.clone()?.try_acquire_owned().ok();
    closing.map(|closing| free(closing).ok_or_else(|| Refusal::overloaded(NO_SEAT))).transpose()
}

/// A middleware for the dashboard. It takes a seat for each event stream, and ends the stream when the server stops.
pub(crate) async fn seat_pages(request: Request, next: Next) -> Result<Response, Refusal> {
    let closing = request.extensions().get::<Closing>().cloned();
    let response = next.run(request).await;
    if response.headers().get(CONTENT_TYPE).is_none_or(|media| media != EVENT_STREAM) {
        return Ok(response);
    }
    let permit = permit(closing.as_ref())?;
    let closed = async move {
        Closing::closed(closing.map(Extension)).await;
        drop(permit);
    };
    Ok(response.map(|body| Body::from_stream(body.into_data_stream().take_until(closed))))
}

/// Converts an error, with status 410 if the cursor can no longer be resumed.
fn refusal(error: EngineError) -> Refusal {
    let is_gone = CursorTooOld::of(&error).is_some() || CursorRolledBack::of(&error).is_some();
    let refusal = Refusal::from(error);
    if is_gone { refusal.with_status(StatusCode::GONE) } else { refusal }
}
