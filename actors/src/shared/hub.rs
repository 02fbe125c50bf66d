//! Publishes the node's events to subscribers in this process, once they are durable.
//!
//! Subscribers that fall behind lose events, so that they can never slow a partition down.

use leasehold_core::event::Event;
use std::sync::Arc;
use tokio::sync::broadcast;

/// Distributes durable events from partitions to subscribers.
#[derive(Clone, Debug)]
pub struct EventHub {
    sender: broadcast::Sender<Arc<Event>>,
}

/// The next item that a subscriber receives.
#[derive(Clone, Debug, PartialEq)]
pub enum Received {
    /// An event.
    Event(Arc<Event>),
    /// This many events were dropped, because the subscriber fell too far behind.
    Lagged(u64),
    /// The node is gone.
    Closed,
}

/// A bounded view of durable events, from now on.
#[derive(Debug)]
pub struct Subscription {
    receiver: broadcast::Receiver<Arc<Event>>,
    /// While this guard lives, the other nodes relay their events to this node.
    pub(crate) attending: Option<super::logs::SubscriberGuard>,
}

impl EventHub {
    /// Creates a hub whose subscribers may lag `capacity` events behind.
    pub fn new(capacity: usize) -> Self {
        Self { sender: broadcast::channel(capacity.max(1)).0 }
    }

    /// Returns true if there is a subscriber.
    pub fn is_heard(&self) -> bool {
        self.sender.receiver_count() > 0
    }

    /// Subscribes to the events from now on.
    pub fn subscribe(&self) -> Subscription {
        Subscription { receiver: self.sender.subscribe(), attending: None }
    }

    /// Sends an event to all subscribers.
    pub fn publish(&self, event: Arc<Event>) {
        // The send fails only if there is no subscriber.
        drop(self.sender.send(event));
    }
}

impl Subscription {
    /// Waits for the next event.
    pub async fn next(&mut self) -> Received {
        match self.receiver.recv().await {
            Ok(event) => Received::Event(event),
            Err(broadcast::error::RecvError::Lagged(lost)) => Received::Lagged(lost),
            Err(broadcast::error::RecvError::Closed) => Received::Closed,
        }
    }
}
