//! Defines `Feed`, the stream that an operation such as `subscribe_events` returns, and how to resume one.

use crate::EngineResult;
use futures::stream::{BoxStream, Stream, StreamExt};
use std::pin::Pin;
use std::task::{Context, Poll};

/// A stream of items. An error is its last item. Dropping it frees what it holds in the engine.
pub struct Feed<T>(BoxStream<'static, EngineResult<T>>);

impl<T> Feed<T> {
    /// Wraps a stream.
    pub fn new(items: impl Stream<Item = EngineResult<T>> + Send + 'static) -> Self {
        Self(items.fuse().boxed())
    }

    /// Waits for the next item. Returns `None` at the end.
    pub async fn next(&mut self) -> Option<EngineResult<T>> {
        self.0.next().await
    }
}

impl<T> Stream for Feed<T> {
    type Item = EngineResult<T>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl<T> std::fmt::Debug for Feed<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Feed")
    }
}

/// Continues a feed of `T` on a new connection. The arguments of its operation implement it.
///
/// The defaults suit a feed that cannot be resumed.
pub trait Resumable<T> {
    /// Returns the `id` under which an item is sent as a server-sent event: one line of ASCII.
    fn id(_item: &T) -> Option<String> {
        None
    }

    /// Changes the arguments so that the feed starts after the item with this id.
    fn resume(&mut self, _id: &str) -> EngineResult<()> {
        Err(crate::EngineError::invalid_input("this feed cannot be resumed"))
    }

    /// Changes the arguments so that the feed starts after an item that the caller has received.
    fn pass(&mut self, item: &T) -> EngineResult<()> {
        Self::id(item).map_or(Ok(()), |id| self.resume(&id))
    }
}
