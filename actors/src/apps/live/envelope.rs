//! Defines a message in a mailbox, and the ways in which it ends.
//!
//! An [ask](crate::apps::live) carries a channel for its reply, and a tell has none. Every accepted message holds a
//! permit, so that its kind's messages are bounded and a shutdown can wait for them. The permit is settled once the
//! message has been handled, forwarded to another node or returned to its sender. A message that is dropped before that
//! counts as lost.

use super::activity::Counters;
use super::errors::full;
use super::mailbox::Mailbox;
use super::payload::{Message, Payload};
use leasehold_contract::EngineResult;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::oneshot;
use tracing::Span;

/// The outcome of a message on this node.
pub(super) enum Delivery {
    /// An ask has its reply, or a tell is in the mailbox.
    Done(Option<Payload>),
    /// The mailbox closed before the message started.
    Returned(Message),
}

pub(super) type ReplyChannel = oneshot::Sender<EngineResult<Delivery>>;

/// A message in a mailbox.
pub(super) struct Envelope {
    pub message: Message,
    pub span: Span,
    pub receipt: Receipt,
}

impl Envelope {
    /// Returns an ask to its caller, who looks for the next owner. A tell has no caller, so it stays.
    pub fn return_ask(self) -> Option<Self> {
        if self.receipt.reply_to.is_none() {
            return Some(self);
        }
        self.receipt.respond(Ok(Delivery::Returned(self.message)));
        None
    }
}

/// The reply channel of a message, and the permit that counts it among the messages of its kind.
pub(super) struct Receipt {
    /// `None` for a tell.
    pub reply_to: Option<ReplyChannel>,
    pub permit: MessagePermit,
}

impl Receipt {
    /// Returns true for an ask whose caller no longer waits.
    pub fn is_abandoned(&self) -> bool {
        self.reply_to.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    /// Settles the message, and sends the outcome to its asker, if it has one.
    #[inline]
    pub fn respond(self, outcome: EngineResult<Delivery>) {
        // Release the permit first, because the caller may need it for its next message.
        self.permit.settle();
        drop(self.reply_to.map(|reply_to| reply_to.send(outcome)));
    }
}

/// Counts a message toward `messages_max`, and lets a shutdown wait for it.
pub(super) struct MessagePermit {
    pub mailbox: Arc<Mailbox>,
    /// The amount that this permit adds to the counters: `Counters::PENDING` or `Counters::LATE`.
    weight: u64,
    /// True from the time that the mailbox accepts the message until it is settled. If the permit is dropped in
    /// between, the message counts as lost.
    is_owed: bool,
}

impl MessagePermit {
    /// Takes a permit, unless the kind is at its limit.
    #[inline]
    pub fn take(mailbox: Arc<Mailbox>) -> EngineResult<Self> {
        let kind = &mailbox.kind;
        let taken = kind.counters.add(Counters::PENDING);
        let max = kind.options.messages_max;
        // Messages that are being forwarded to the key's next owner do not count toward the limit.
        let is_full = taken >= max as u64 + kind.counters.forwarding.load(Ordering::Relaxed);

        // Create the permit even at the limit, because dropping it undoes the count.
        let permit = Self { mailbox, weight: Counters::PENDING, is_owed: false };
        if is_full { Err(full("actor_messages", max)) } else { Ok(permit) }
    }

    /// Records that the mailbox has accepted the message.
    pub const fn accept(&mut self) {
        self.is_owed = true;
    }

    /// Records that the message was handled, forwarded or returned to its caller.
    pub fn settle(mut self) {
        self.is_owed = false;
    }

    /// Keeps the permit for a reply that is computed after the method has returned. A shutdown waits for such replies
    /// only after the stop hooks.
    pub fn make_late(&mut self) {
        let kind = &self.mailbox.kind;
        kind.counters.add(Counters::LATE - Counters::PENDING);
        self.weight = Counters::LATE;
        kind.activity.note_change();
    }
}

impl Drop for MessagePermit {
    fn drop(&mut self) {
        let kind = &self.mailbox.kind;
        // A shutdown reads both numbers under this lock, and must count the message exactly once.
        let state = self.is_owed.then(|| kind.activity.lock());
        kind.counters.remove(self.weight);
        if let Some(mut state) = state {
            state.dropped += 1;
        }
        kind.activity.note_change();
    }
}
