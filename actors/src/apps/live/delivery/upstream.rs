//! Carries the items of one topic from a live actor to one subscribing node.
//!
//! Each subscribing node has one `Upstream` for each topic, from which it copies the items to all its subscribers. A
//! `None` in place of an item marks a gap, where items were missed.

use super::{Mode, Target, timed_out};
use crate::apps::live::errors::LACKS_CODE;
use crate::apps::live::mailbox::Keeper;
use crate::apps::live::payload::{Encoded, Item, Published};
use crate::apps::live::topics::{Buffer, Event};
use crate::cluster::protocol::Subscribe;
use crate::cluster::{Peer, ResponseStream};
use crate::engine::EngineHandle;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryFutureExt, stream};
use leasehold_contract::{EngineError, EngineResult};
use std::future::poll_fn;
use std::sync::Arc;

/// The most items that travel together.
const BATCH_ITEMS: usize = 128;
/// A batch for another node ends once it has this many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// A subscription that the key's owner has registered.
pub(in crate::apps::live) enum Upstream {
    /// The key is on this node. The `Keeper` starts its actor, and prevents an idle stop.
    Local(Arc<Buffer>, #[expect(dead_code, reason = "it is only held")] Keeper),
    /// The key is on another node.
    Remote(ResponseStream<Vec<Option<Bytes>>>),
}

impl Upstream {
    /// Subscribes at the key's owner. This waits for no method and no start hook.
    pub async fn open(engine: &EngineHandle, target: &Target, topic: &str) -> EngineResult<Self> {
        let kinds = &engine.node.kinds;
        // Makes one try. `peer` is the key's owner, or `None` if that is this node.
        let once = |peer: Option<Arc<Peer>>| async move {
            let Some(peer) = peer else { return Self::here(engine, target, topic).await };
            // Limit how many subscriptions are opened at once. After a broken connection, all would otherwise reopen
            // together.
            let _permit = kinds.feeds.renewals.acquire().await;
            let request =
                Subscribe { kind: target.kind.to_string(), key: target.key.to_string(), topic: topic.to_owned() };
            let mut responses = peer.open(&request).await?;
            // The first response only confirms the subscription.
            responses.next().await?;
            Ok(Self::Remote(responses))
        };
        let may_retry = |error: &EngineError| match error {
            // Wait for the partition to get an owner, unless this node has begun to shut down.
            EngineError::PartitionUnavailable { .. } => !kinds.activity.phases.begun.is_set(),
            // The owner has not registered this kind of actor. If this node has, the owner is probably about to be
            // replaced in a rollout.
            EngineError::Transport { backend: LACKS_CODE, .. } => kinds.get(&target.kind).is_some(),
            _ => false,
        };

        let (began, timeout) = (engine.env.clock.monotonic(), engine.env.options.command_deadline);
        let opened = target.at_owner(engine, began, timeout, once, may_retry).await;
        opened.unwrap_or(Err(timed_out(Mode::Subscribe, timeout)))
    }

    /// Subscribes to an actor on this node.
    pub async fn here(engine: &EngineHandle, target: &Target, topic: &str) -> EngineResult<Self> {
        // The loop repeats only if the mailbox closes between the two calls. `open_here` then opens a new mailbox, or
        // fails if the key has moved or the node is shutting down.
        loop {
            let open = target.open_here(engine, Mode::Subscribe, None).await?;
            // Subscribe before the actor is started, so that the buffer gets the items that the start hook publishes.
            let buffer = open.mailbox.topics.subscribe(topic);
            if let Some(keeper) = open.mailbox.keep_for_subscriber() {
                return Ok(Self::Local(buffer, keeper));
            }
        }
    }

    /// Waits for the next events. Returns `None` once the mailbox or the connection has ended.
    pub async fn next(&mut self) -> Option<Vec<Event>> {
        match self {
            Self::Local(buffer, _) => {
                // A fast publisher must not keep the reader's task from ever yielding.
                tokio::task::coop::consume_budget().await;
                poll_fn(|context| buffer.poll(context, |unread| Some(unread.take(BATCH_ITEMS).collect()))).await
            }
            Self::Remote(responses) => {
                let events =
                    responses.next().await.inspect_err(|error| tracing::debug!(%error, "a subscription ended"));
                Some(events.ok()?.into_iter().map(|bytes| Some(Published::item(Encoded(bytes?)))).collect())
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
        let target = Target::new(&request.kind, &request.key);
        let upstream = Upstream::here(&engine, &target, &request.topic).await?;

        let events = stream::unfold(upstream, |mut upstream| async { Some((upstream.next().await?, upstream)) });
        let batches = events.flat_map(move |events| stream::iter(batches(&target, events)));
        Ok(stream::iter([Vec::new()]).chain(batches).map(Ok))
    };
    subscribed.try_flatten_stream()
}

/// Encodes events, and splits them into batches of about [`BATCH_BYTES`].
fn batches(target: &Target, events: Vec<Event>) -> Vec<Vec<Option<Bytes>>> {
    let mut batches = Vec::new();
    let mut batch = Vec::new();
    let mut bytes = 0;
    for event in events {
        if bytes >= BATCH_BYTES {
            batches.push(std::mem::take(&mut batch));
            bytes = 0;
        }
        let encoded = event.and_then(|item| encode(target, &item));
        bytes += encoded.as_ref().map_or(0, Bytes::len);
        batch.push(encoded);
    }
    batches.push(batch);
    batches
}

/// Encodes an item for another node. One that cannot be encoded becomes a gap.
fn encode(target: &Target, item: &Item) -> Option<Bytes> {
    let encoded = item.value.encode().inspect_err(|error| {
        let kind = &*target.kind;
        tracing::error!(kind, %error, "a published item cannot be encoded, so subscribers on other nodes get a gap");
    });
    encoded.ok()
}
