//! Carries the items of one topic from a live actor to one subscribing node.
//!
//! Each subscribing node has one `Upstream` for each topic, from which it copies the items to all its subscribers. A
//! `None` in place of an item marks a gap, where items were missed.

use super::{Mode, Target};
use crate::apps::live::mailbox::Keeper;
use crate::apps::live::payload::{Content, Encoded, Item, Message, Payload, take};
use crate::apps::live::topics::{Buffer, Event};
use crate::cluster::ResponseStream;
use crate::cluster::protocol::Subscribe;
use crate::engine::EngineHandle;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryFutureExt, stream};
use leasehold_contract::{EngineError, EngineResult};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;

/// The most items that travel together.
const BATCH_ITEMS: usize = 128;

/// A subscription that an instance has registered. It travels to its caller as the reply of a message.
pub(in crate::apps::live) enum Upstream {
    /// The instance is on this node. The `Keeper` prevents it from stopping for being idle.
    Local(Arc<Buffer>, #[expect(dead_code, reason = "it is only held")] Keeper),
    /// The instance is on another node.
    Remote(ResponseStream<Vec<Option<Bytes>>>),
}

impl Content for Upstream {
    fn encode(&self) -> EngineResult<Bytes> {
        Err(EngineError::invalid_input("a subscription cannot leave its node"))
    }
}

impl Upstream {
    /// Takes the subscription out of the reply to a `Subscribe` message.
    pub fn of(reply: Option<Payload>) -> EngineResult<Self> {
        reply.map(take).ok_or(EngineError::OutcomeUnknown { op: Mode::Subscribe.op() })
    }

    /// Subscribes to an actor on this node.
    pub async fn here(engine: &EngineHandle, target: &Target, topic: Cow<'static, str>) -> EngineResult<Self> {
        Self::of(target.deliver_here(engine, &mut Some(Message::Subscribe(topic)), Mode::Subscribe).await?)
    }

    /// Waits for the next events. Returns `None` once the instance or the connection has ended.
    pub async fn next(&mut self) -> Option<Vec<Event>> {
        match self {
            Self::Local(buffer, _) => {
                // A fast publisher must not keep the reader's task from ever yielding.
                tokio::task::coop::consume_budget().await;
                let read = |events: &mut VecDeque<Event>| Some(events.drain(..events.len().min(BATCH_ITEMS)).collect());
                poll_fn(|context| buffer.poll(context, read)).await
            }
            Self::Remote(responses) => {
                let events =
                    responses.next().await.inspect_err(|error| tracing::debug!(%error, "a subscription ended"));
                Some(events.ok()?.into_iter().map(|bytes| Some(Arc::new(Encoded(bytes?)) as Item)).collect())
            }
        }
    }
}

/// Serves the subscription of a peer. The first response is empty, and confirms it.
pub(crate) fn stream_topic(
    engine: EngineHandle,
    request: Subscribe,
) -> impl Stream<Item = EngineResult<Vec<Option<Bytes>>>> {
    let subscribed = async move {
        let target = Target { kind: request.kind.into(), key: request.key.into() };
        let upstream = Upstream::here(&engine, &target, request.topic.into()).await?;

        let batches = stream::unfold(upstream, |mut upstream| async { Some((upstream.next().await?, upstream)) });
        let encoded = batches.map(move |events| events.into_iter().map(|event| encode(&target, &event?)).collect());
        Ok(stream::iter([Vec::new()]).chain(encoded).map(Ok))
    };
    subscribed.try_flatten_stream()
}

/// Encodes an item for another node. One that cannot be encoded becomes a gap.
fn encode(target: &Target, item: &Item) -> Option<Bytes> {
    let encoded = item.encode().inspect_err(|error| {
        let kind = &*target.kind;
        tracing::error!(kind, %error, "a published item cannot be encoded, so subscribers on other nodes get a gap");
    });
    encoded.ok()
}
