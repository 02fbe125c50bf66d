//! Reads the calls of a [shared stream](super), runs the handler for all of them at once, and writes the answers.

use super::frames::{CANCEL, GOODBYE, Outgoing, PIECE_BYTES, Reader, Received};
use crate::message::Kind;
use crate::respond::{Content, content, not_single};
use crate::{Answer, Duplex, Handler};
use futures::future::{AbortHandle, FusedFuture, abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use leasehold_core::ids::NodeId;
use leasehold_platform::background::Background;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use tokio::io::AsyncRead;
use tokio::task::coop::unconstrained;
use tokio_util::sync::CancellationToken;

/// Serves a connection until it ends, and says goodbye at `closing`. Dropping the future cancels all its calls.
pub(crate) async fn serve(
    stream: Box<dyn Duplex>,
    caller: NodeId,
    handler: &Handler,
    closing: CancellationToken,
) -> io::Result<Infallible> {
    let (handler, background) = (handler.clone(), Background::current());
    let serve = async move {
        let (reader, writer) = tokio::io::split(stream);
        let outgoing = Outgoing::default();
        tokio::select! {
            biased;
            ended = outgoing.write_to(writer) => ended,
            ended = answer_calls(reader, &outgoing, caller, &handler, &background, &closing) => ended,
        }
    };
    Background::current().run_near_application(serve).await
}

async fn answer_calls(
    stream: impl AsyncRead + Unpin,
    outgoing: &Outgoing,
    caller: NodeId,
    handler: &Handler,
    background: &Background,
    closing: &CancellationToken,
) -> io::Result<Infallible> {
    let mut reader = Reader::new(stream);
    let mut answers = FuturesUnordered::new();
    let mut running = BTreeMap::<u64, AbortHandle>::new();
    let mut goodbye = pin!(closing.cancelled().fuse());
    loop {
        let message = tokio::select! {
            biased;
            Some(ended) = answers.next() => {
                // Only a cancelled call has no answer.
                let ended: Result<(u64, Content), _> = ended;
                if let Ok((number, (kind, body))) = ended && running.remove(&number).is_some() {
                    outgoing.push(kind as u8, "", number, body);
                }
                continue;
            }
            message = reader.next(outgoing) => message?,
            () = &mut goodbye => {
                let started = running.keys().copied().chain(outgoing.numbers());
                outgoing.push(GOODBYE, "", 0, started.flat_map(u64::to_be_bytes).collect());
                continue;
            }
        };

        let number = message.number;
        if message.frame_type == CANCEL {
            match running.remove(&number) {
                Some(call) => call.abort(),
                None => drop(outgoing.withdraw(number)),
            }
            continue;
        }
        if goodbye.is_terminated() {
            continue;
        }

        let (answer, abort) = abortable(async move {
            // Decoding a large call takes long, and would hold up the stream.
            let is_large = message.body.len() > PIECE_BYTES;
            let content = if is_large {
                let handler = handler.clone();
                let answer = async move { answer(&handler, caller, message).await };
                let content = background.begin_apart(answer.boxed()).boxed().await;
                content.unwrap_or_else(|| (Kind::Fault, "the other node is stopping".into()))
            } else {
                answer(handler, caller, message).await
            };
            (number, content)
        });
        running.insert(number, abort);
        // Only the reader uses the task's Tokio budget. Without any left, each answer would be polled in vain.
        answers.push(unconstrained(answer));
    }
}

/// Runs the handler for one call. A panic fails only that call.
async fn answer(handler: &Handler, caller: NodeId, call: Received) -> Content {
    let handle = async move {
        let route = String::from_utf8_lossy(&call.route);
        let Answer::One(answer) = handler(caller, &route, call.body) else { return not_single(&route) };
        // The route would keep the connection's read buffer alive for as long as the answer takes.
        drop(route);
        drop(call.route);
        content(answer.await)
    };
    let answered = AssertUnwindSafe(handle).catch_unwind().await;
    answered.unwrap_or_else(|_| (Kind::Fault, "the other node's handler has panicked".into()))
}
