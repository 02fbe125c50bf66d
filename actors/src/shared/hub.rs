//! Publishes the node's events to subscribers in this process, once they are durable.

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
    /// So many were lost, because the subscriber was slower than the bound.
    Lagged(u64),
    /// The node is gone.
    Closed,
}

/// A bounded view of durable events, from now on.
#[derive(Debug)]
pub struct Subscription {
    receiver: broadcast::Receiver<Arc<Event>>,
    /// Has the events of other nodes relayed.
    pub(crate) attending: Option<super::logs::SubscriberGuard>,
}

impl EventHub {
    /// A hub whose subscribers may lag `capacity` events behind.
    pub fn new(capacity: usize) -> Self {
        Self { sender: broadcast::channel(capacity.max(1)).0 }
    }

    /// Returns true if there is a subscriber.
    pub fn is_heard(&self) -> bool {
        self.sender.receiver_count() > 0
    }

    /// Listens from now on.
    pub fn subscribe(&self) -> Subscription {
        Subscription { receiver: self.sender.subscribe(), attending: None }
    }

    /// Tells everybody who listens.
    pub fn publish(&self, event: Arc<Event>) {
        // Nobody listening is no failure.
        drop(self.sender.send(event));
    }
}

impl Subscription {
    /// The next event.
    pub async fn next(&mut self) -> Received {
        match self.receiver.recv().await {
            Ok(event) => Received::Event(event),
            Err(broadcast::error::RecvError::Lagged(lost)) => Received::Lagged(lost),
            Err(broadcast::error::RecvError::Closed) => Received::Closed,
        }
    }
}
