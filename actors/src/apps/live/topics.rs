//! Passes published items on without ever waiting: from an actor to each node, and from a node to its subscribers.
//!
//! A live actor publishes items to named topics, and a slow subscriber must not block it. So each reader has a bounded
//! buffer. A reader that falls too far behind loses its items, and gets a `None` instead, which marks the gap.

use super::payload::Item;
use parking_lot::Mutex;
use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// The number of items by which a reader may fall behind.
const BUFFER_ITEMS: usize = 1024;

/// An item, or `None` for a gap.
pub(super) type Event = Option<Item>;

/// The unread events of one reader.
#[derive(Default)]
pub(super) struct Buffer(Mutex<Unread>);

#[derive(Default)]
struct Unread {
    events: VecDeque<Event>,
    waker: Option<Waker>,
    is_closed: bool,
}

impl Buffer {
    /// Appends events. A full buffer drops all its items, and starts again with a gap.
    pub fn push(&self, events: &[Event]) {
        self.change(|unread| {
            for event in events {
                if unread.events.len() >= BUFFER_ITEMS {
                    unread.events.clear();
                    unread.events.push_back(None);
                }
                // Merge consecutive gaps.
                if event.is_some() || !matches!(unread.events.back(), Some(None)) {
                    unread.events.push_back(event.clone());
                }
            }
        });
    }

    pub fn close(&self) {
        self.change(|unread| unread.is_closed = true);
    }

    /// Changes the buffer, and wakes its reader after releasing the lock.
    fn change(&self, change: impl FnOnce(&mut Unread)) {
        let mut unread = self.0.lock();
        change(&mut unread);
        let waker = unread.waker.take();
        drop(unread);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Lets `read` take some events, once there is one. Returns `None` when the buffer is closed and empty.
    pub fn poll<T>(
        &self,
        context: &Context<'_>,
        read: impl FnOnce(&mut VecDeque<Event>) -> Option<T>,
    ) -> Poll<Option<T>> {
        let mut unread = self.0.lock();
        if !unread.events.is_empty() {
            return Poll::Ready(read(&mut unread.events));
        }
        if unread.is_closed {
            return Poll::Ready(None);
        }
        unread.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

/// Returns true if a buffer's reader still exists. Its writer has the other reference.
pub(super) fn has_reader(buffer: &Arc<Buffer>) -> bool {
    Arc::strong_count(buffer) > 1
}

/// The subscriptions of one instance, one for each node and topic. They end when this is dropped.
#[derive(Default)]
pub(super) struct Topics(Vec<(Cow<'static, str>, Arc<Buffer>)>);

impl Topics {
    pub fn subscribe(&mut self, topic: Cow<'static, str>) -> Arc<Buffer> {
        let buffer = Arc::<Buffer>::default();
        self.0.retain(|(_, buffer)| has_reader(buffer));
        self.0.push((topic, buffer.clone()));
        buffer
    }

    pub fn publish(&self, topic: &str, item: Item) {
        let events = [Some(item)];
        for (_, buffer) in self.0.iter().filter(|(name, buffer)| name == topic && has_reader(buffer)) {
            buffer.push(&events);
        }
    }
}

impl Drop for Topics {
    fn drop(&mut self) {
        self.0.iter().for_each(|(_, buffer)| buffer.close());
    }
}
