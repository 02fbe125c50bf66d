//! Defines the topics of a live actor, and the stream of a subscriber.

use super::LiveValue;
use futures::Stream;
use leasehold_actors::apps::live::{Receiver, read_item};
use std::fmt::{self, Debug, Display, Formatter};
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// A stream of items `T` that the live actor `A` publishes, separately for each of its keys.
///
/// Declare it as a constant. It needs no registration. [`LiveActor`](super::LiveActor) has an example.
///
/// ```
/// # use leasehold_sdk::HookError;
/// # use leasehold_sdk::live::{Live, LiveActor, LiveContext, LiveHandle, Topic};
/// # #[derive(Default)] struct Room { lines: Vec<String> }
/// # impl LiveActor for Room {
/// #     const NAME: &str = "room";
/// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
/// # }
/// # async fn example(me: &mut Live<Room>, room: LiveHandle<Room>) -> anyhow::Result<()> {
/// const LINES: Topic<Room, String> = Topic::new("lines");
///
/// let mut lines = room.subscribe(LINES).await?; // on any node
/// me.publish(LINES, "hello".to_owned()); // in a method
/// # Ok(())
/// # }
/// ```
pub struct Topic<A, T> {
    name: &'static str,
    types: PhantomData<fn(A) -> T>,
}

impl<A, T> Topic<A, T> {
    /// Defines a topic. Its name must be unique among the topics of `A`.
    pub const fn new(name: &'static str) -> Self {
        Self { name, types: PhantomData }
    }

    /// Returns its name.
    pub const fn name(&self) -> &'static str {
        self.name
    }
}

impl<A, T> Clone for Topic<A, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A, T> Copy for Topic<A, T> {}

impl<A, T> Debug for Topic<A, T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Topic").field(&self.name).finish()
    }
}

/// Tells a [`Subscriber`] that it may have missed items. Ask the actor for its current state, and keep reading.
///
/// The subscriber has fallen 16 MiB behind, or the actor has restarted or moved. The subscription is already
/// working again when you get this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Gap;

impl Display for Gap {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("the subscriber may have missed items")
    }
}

impl std::error::Error for Gap {}

/// The items of a topic in their order, as a [`Stream`]. It follows the actor to other nodes.
///
/// Items are not ordered against the replies to your calls. To combine a reply with the items that follow it, number
/// the items. Dropping the subscriber ends the subscription.
///
/// ```
/// # use leasehold_sdk::HookError;
/// # use leasehold_sdk::live::{LiveActor, LiveContext, LiveHandle, Topic};
/// # #[derive(Default)] struct Room { lines: Vec<String> }
/// # impl LiveActor for Room {
/// #     const NAME: &str = "room";
/// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
/// # }
/// # const LINES: Topic<Room, String> = Topic::new("lines");
/// # async fn example(room: LiveHandle<Room>) -> anyhow::Result<()> {
/// let mut lines = room.subscribe(LINES).await?;
/// while let Some(item) = lines.next().await {
///     match item {
///         Ok(line) => println!("{line}"),
///         Err(_gap) => println!("missed some lines, so ask the room for its history"),
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Subscriber<T> {
    receiver: Receiver,
    item: PhantomData<fn() -> T>,
}

impl<T: LiveValue + Clone> Subscriber<T> {
    pub(super) const fn new(receiver: Receiver) -> Self {
        Self { receiver, item: PhantomData }
    }

    /// Waits for the next item or gap. Returns `None` only after this node has stopped. It is safe in `select!`.
    pub async fn next(&mut self) -> Option<Result<T, Gap>> {
        futures::StreamExt::next(self).await
    }
}

impl<T: LiveValue + Clone> Stream for Subscriber<T> {
    type Item = Result<T, Gap>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let read = |item| {
            read_item(&item).map_err(|error| {
                tracing::error!(%error, "a published item cannot be decoded, so its subscriber gets a gap");
                Gap
            })
        };
        // The receiver yields `None` as an event where items may have been lost.
        Poll::Ready(ready!(self.receiver.poll_next(context)).map(|event| event.ok_or(Gap).and_then(read)))
    }
}
