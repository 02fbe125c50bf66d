//! Passes one request from another node to this node's handler, and sends back what it answers.
//!
//! A call gets one whole response. A [standing question](crate) stays open, and gets each answer as an item with its
//! kind, length and content. An error that the handler returns is sent as a refusal, and any other failure as a fault.

use crate::MESSAGE_BYTES_MAX;
use crate::message::{self, ITEMS, Kind, MSGPACK, PATH_PREFIX, TEXT};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, stream};
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response};
use leasehold_core::ids::NodeId;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// An item up to this size is copied behind its head, so that both share a frame.
const COPY_BYTES_MAX: usize = 16 << 10;

/// A handler's answer. It is dropped when the caller cancels or the connection ends.
pub enum Answer {
    /// One answer, or the text of a refusal. It suits [`call`](crate::Link::call) and [`open`](crate::Link::open).
    One(BoxFuture<'static, Result<Bytes, String>>),
    /// Any number of answers to [`open`](crate::Link::open). The stream is polled only while the caller keeps up.
    Many(BoxStream<'static, Bytes>),
}

/// Answers a request, given the proven caller, the route and the body.
pub type Handler = Arc<dyn Fn(NodeId, &str, Bytes) -> Answer + Send + Sync>;

/// The body of a response or of an item, with its meaning.
pub(crate) type Content = (Kind, Bytes);

/// Serves one stream. An error means that the caller is gone.
pub(crate) async fn respond(
    handler: Handler,
    caller: NodeId,
    request: Request<RecvStream>,
    mut reply: SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let (head, body) = request.into_parts();
    let Some(route) = head.uri.path().strip_prefix(PATH_PREFIX).filter(|_| head.method == Method::POST) else {
        return send_whole(reply, content(Err(format!("a call between nodes must be POST {PATH_PREFIX}<route>"))));
    };
    let Some(body) = message::read_body(body).await? else {
        return send_whole(reply, content(Err(message::too_large("request"))));
    };

    let standing = head.headers.get(ACCEPT).is_some_and(|accept| accept == ITEMS);
    let answer = handler(caller, route, body);
    if !standing && matches!(answer, Answer::Many(_)) {
        return send_whole(reply, not_single(route));
    }

    // The request's headers would keep the connection's read buffer alive for as long as the answer takes.
    drop(head);
    match answer {
        Answer::Many(answers) => send_items(reply, answers.map(|answer| content(Ok(answer)))).await,
        // Poll once, so that an immediate refusal fails the caller's `open` instead of arriving as an item.
        Answer::One(mut answer) if standing => match futures::poll!(&mut answer).map(content) {
            Poll::Ready(item @ (Kind::Answer, _)) => send_items(reply, stream::iter([item])).await,
            Poll::Ready(failure) => send_whole(reply, failure),
            Poll::Pending => send_items(reply, answer.map(content).into_stream()).await,
        },
        // Stop working on the answer if the caller cancels the request.
        Answer::One(answer) => tokio::select! {
            biased;
            reset = poll_fn(|cx| reply.poll_reset(cx)) => reset.map(drop),
            outcome = answer => send_whole(reply, content(outcome)),
        },
    }
}

/// Classifies a handler's outcome. One that is too large to send becomes a fault.
pub(crate) fn content(outcome: Result<Bytes, String>) -> Content {
    let (kind, bytes) = match outcome {
        Ok(answer) => (Kind::Answer, answer),
        Err(text) => (Kind::Refusal, text.into()),
    };
    if bytes.len() > MESSAGE_BYTES_MAX { (Kind::Fault, message::too_large("answer").into()) } else { (kind, bytes) }
}

/// Returns the fault for a call of a route that has many answers.
pub(crate) fn not_single(route: &str) -> Content {
    (Kind::Fault, format!("the route {route} streams its responses; use `open` instead of `call`").into())
}

fn response(kind: Kind, content_type: &'static str) -> Response<()> {
    let mut response = Response::new(());
    *response.status_mut() = kind.status();
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn send_whole(mut reply: SendResponse<Bytes>, (kind, body): Content) -> Result<(), h2::Error> {
    let content_type = if kind == Kind::Answer { MSGPACK } else { TEXT };
    reply.send_response(response(kind, content_type), false)?.send_data(body, true)
}

/// Sends each item as soon as the caller has room for it, and ends the response after the last.
async fn send_items(
    mut reply: SendResponse<Bytes>,
    mut items: impl Stream<Item = Content> + Unpin,
) -> Result<(), h2::Error> {
    let mut body = reply.send_response(response(Kind::Answer, ITEMS), false)?;
    loop {
        // Ask for any room at all. `poll_item` waits for it, so a caller that does not read pauses the stream.
        body.reserve_capacity(1);
        let Some((kind, bytes)) = poll_fn(|cx| poll_item(&mut body, &mut items, cx)).await? else {
            return body.send_data(Bytes::new(), true);
        };
        let kind = &[kind as u8][..];
        let length = &(bytes.len() as u32).to_be_bytes()[..];
        if bytes.len() <= COPY_BYTES_MAX {
            body.send_data([kind, length, &bytes].concat().into(), false)?;
        } else {
            body.send_data([kind, length].concat().into(), false)?;
            body.send_data(bytes, false)?;
        }
        // A stream that is always ready must still let other tasks run.
        tokio::task::coop::consume_budget().await;
    }
}

/// Polls for the next item once the caller's window has room.
fn poll_item(
    body: &mut SendStream<Bytes>,
    items: &mut (impl Stream<Item = Content> + Unpin),
    cx: &mut Context<'_>,
) -> Poll<Result<Option<Content>, h2::Error>> {
    if let Poll::Ready(reason) = body.poll_reset(cx)? {
        return Poll::Ready(Err(reason.into()));
    }
    while body.capacity() == 0 {
        ready!(body.poll_capacity(cx)).ok_or(h2::Reason::STREAM_CLOSED)??;
    }
    items.poll_next_unpin(cx).map(Ok)
}
