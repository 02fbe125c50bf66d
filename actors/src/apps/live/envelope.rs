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
use tokio::sync::{SemaphorePermit, oneshot};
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
    /// Sends an ask back to its caller, who looks for the next owner. A tell has no caller, so it is returned as
    /// `Some`.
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
    /// Only for a method that may reply late.
    pub later: Option<LaterSlot>,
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
        drop(self.later);
        drop(self.reply_to.map(|reply_to| reply_to.send(outcome)));
    }
}

/// Counts a call toward its actor's limit on *late* replies, which are computed after their method has returned.
///
/// The sender takes the slot before it queues the message. So at the limit the sender gets an error, and the actor
/// never has to wait.
pub(super) struct LaterSlot {
    mailbox: Arc<Mailbox>,
    /// Set if a periodic timer made the call. The timer skips its ticks for as long as this reference exists.
    pub tick: Option<Arc<()>>,
}

impl LaterSlot {
    /// Takes over a permit of the mailbox's `later_room`.
    pub fn new(mailbox: &Arc<Mailbox>, permit: SemaphorePermit<'_>) -> Self {
        permit.forget();
        Self { mailbox: mailbox.clone(), tick: None }
    }

    pub fn try_take(mailbox: &Arc<Mailbox>) -> Option<Self> {
        mailbox.later_room.try_acquire().ok().map(|permit| Self::new(mailbox, permit))
    }
}

impl Drop for LaterSlot {
    fn drop(&mut self) {
        self.mailbox.later_room.add_permits(1);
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
    /// True if it is counted in `Counters::outgoing`.
    is_outgoing: bool,
}

impl MessagePermit {
    /// Takes a permit, unless the kind is at its limit.
    #[inline]
    pub fn take(mailbox: Arc<Mailbox>) -> EngineResult<Self> {
        let kind = &mailbox.kind;
        let max = kind.options.messages_max;
        let is_full =
            kind.counters.add(Counters::PENDING) >= max as u64 + kind.counters.outgoing.load(Ordering::Relaxed);

        // Create the permit even at the limit, because dropping it undoes the count.
        let permit = Self { mailbox, weight: Counters::PENDING, is_owed: false, is_outgoing: false };
        if is_full { Err(full("actor_messages", max)) } else { Ok(permit) }
    }

    /// Returns a permit whatever the limit, for a call that has another bound.
    pub fn unbounded(mailbox: Arc<Mailbox>) -> Self {
        mailbox.kind.counters.add(Counters::PENDING);
        Self { mailbox, weight: Counters::PENDING, is_owed: false, is_outgoing: false }
    }

    /// Returns the permit of a message in an outbox, which takes no room from the messages to the sender's kind.
    pub fn outgoing(mailbox: Arc<Mailbox>) -> Self {
        mailbox.kind.counters.outgoing.fetch_add(1, Ordering::Relaxed);
        let mut permit = Self::unbounded(mailbox);
        permit.is_outgoing = true;
        permit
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
        if self.is_outgoing {
            kind.counters.outgoing.fetch_sub(1, Ordering::Relaxed);
        }
        if let Some(mut state) = state {
            state.dropped += 1;
        }
        kind.activity.note_change();
    }
}
