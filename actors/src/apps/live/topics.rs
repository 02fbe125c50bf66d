//! Passes published items on without ever waiting: from an actor to each node, and from a node to its subscribers.
//!
//! A live actor publishes items to named topics, and a slow subscriber must not block it. So each reader has a bounded
//! buffer. A reader that falls too far behind loses its items, and gets a `None` instead, which marks the gap.

use super::payload::Item;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// The bytes by which a reader may fall behind.
const BUFFER_BYTES: usize = 16 << 20;
/// An item counts toward [`BUFFER_BYTES`] only if this many are already unread.
///
/// Measuring an item means encoding it, and a reader that keeps up should not cause that cost.
const UNMEASURED_ITEMS: usize = 8;

/// An item, or `None` for a gap.
pub(super) type Event = Option<Item>;

/// The unread events of one reader.
#[derive(Default)]
pub(super) struct Buffer(Mutex<Unread>);

#[derive(Default)]
pub(super) struct Unread {
    /// Each event, with the bytes that it adds to `bytes`.
    events: VecDeque<(Event, usize)>,
    bytes: usize,
    waker: Option<Waker>,
    is_closed: bool,
}

impl Unread {
    fn push(&mut self, event: &Event) {
        if self.bytes > BUFFER_BYTES {
            self.events = [(None, 0)].into();
            self.bytes = 0;
        }
        // Merge consecutive gaps.
        if event.is_none() && matches!(self.events.back(), Some((None, _))) {
            return;
        }

        let bytes = event.as_ref().filter(|_| self.events.len() >= UNMEASURED_ITEMS).map_or(0, |item| item.bytes());
        self.bytes += bytes;
        self.events.push_back((event.clone(), bytes));
    }
}

impl Iterator for Unread {
    type Item = Event;

    fn next(&mut self) -> Option<Event> {
        let (event, bytes) = self.events.pop_front()?;
        self.bytes -= bytes;
        Some(event)
    }
}

impl Buffer {
    /// Appends events. A full buffer drops all its items, and starts again with a gap.
    pub fn push(&self, events: &[Event]) {
        self.change(|unread| events.iter().for_each(|event| unread.push(event)));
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
    pub fn poll<T>(&self, context: &Context<'_>, read: impl FnOnce(&mut Unread) -> Option<T>) -> Poll<Option<T>> {
        let mut unread = self.0.lock();
        if !unread.events.is_empty() {
            return Poll::Ready(read(&mut unread));
        }
        if unread.is_closed {
            return Poll::Ready(None);
        }
        // Give back the memory of a burst.
        unread.events.shrink_to(128);
        unread.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

/// Returns true if a buffer's reader still exists. Its writer has the other reference.
pub(super) fn has_reader(buffer: &Arc<Buffer>) -> bool {
    Arc::strong_count(buffer) > 1
}

/// The subscriptions to one key, one for each node and topic. They outlive its instances, and end with its mailbox.
#[derive(Default)]
pub(super) struct Topics(Mutex<Subscriptions>);

#[derive(Default)]
struct Subscriptions {
    list: Vec<Subscription>,
    is_closed: bool,
}

struct Subscription {
    topic: Box<str>,
    buffer: Arc<Buffer>,
    /// True if an instance has ended since it began, or since its last gap.
    needs_gap: bool,
}

impl Topics {
    pub fn subscribe(&self, topic: &str) -> Arc<Buffer> {
        let buffer = Arc::<Buffer>::default();
        let mut subscriptions = self.0.lock();
        if subscriptions.is_closed {
            buffer.close();
        }
        subscriptions.list.retain(|one| has_reader(&one.buffer));
        subscriptions.list.push(Subscription { topic: topic.into(), buffer: buffer.clone(), needs_gap: false });
        buffer
    }

    pub fn publish(&self, topic: &str, item: Item) {
        let events = [Some(item)];
        for one in self.0.lock().list.iter().filter(|one| *one.topic == *topic && has_reader(&one.buffer)) {
            one.buffer.push(&events);
        }
    }

    /// Records that an instance has ended. The gap waits for the next start, because the mailbox may close instead.
    pub fn note_end(&self) {
        self.0.lock().list.iter_mut().for_each(|one| one.needs_gap = true);
    }

    /// Sends a gap to the subscribers of earlier instances.
    pub fn note_start(&self) {
        for one in &mut self.0.lock().list {
            if std::mem::take(&mut one.needs_gap) {
                one.buffer.push(&[None]);
            }
        }
    }

    pub fn close(&self) {
        let mut subscriptions = self.0.lock();
        subscriptions.is_closed = true;
        subscriptions.list.drain(..).for_each(|one| one.buffer.close());
    }
}
