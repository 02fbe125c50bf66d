//! Defines a message in a mailbox, and the ways in which it ends.

use super::activity::Accepted;
use super::payload::Payload;
use leasehold_contract::EngineResult;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tracing::Span;

/// The outcome of a message on this node.
pub(super) enum Delivery {
    /// An ask has its reply, or a tell is in the mailbox.
    Done(Option<Payload>),
    /// The mailbox closed before the message started.
    Returned(Payload),
}

/// A message in a mailbox.
pub(super) struct Envelope {
    pub message: Payload,
    pub span: Span,
    pub receipt: Receipt,
}

impl Envelope {
    /// Returns an ask to its caller, who looks for the next owner. A tell has no caller, so it stays.
    pub fn return_ask(self) -> Option<Self> {
        if self.receipt.port.is_none() {
            return Some(self);
        }
        self.receipt.respond(Ok(Delivery::Returned(self.message)));
        None
    }
}

/// The reply port and the resources that a message holds until it ends.
pub(super) struct Receipt {
    /// A tell has none.
    pub port: Option<oneshot::Sender<EngineResult<Delivery>>>,
    /// A tell gives it up when it is forwarded.
    pub permit: Option<OwnedSemaphorePermit>,
    pub accepted: Accepted,
}

impl Receipt {
    /// Returns true for an ask whose caller no longer waits.
    pub fn is_abandoned(&self) -> bool {
        self.port.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    pub fn respond(self, outcome: EngineResult<Delivery>) {
        drop(self.permit);
        drop(self.port.map(|port| port.send(outcome)));
        self.accepted.settle();
    }
}
