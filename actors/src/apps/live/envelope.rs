//! Defines a message in a mailbox, and the ways in which it ends.
//!
//! An [ask](crate::apps::live) carries a channel for its reply, and a tell has none. Every accepted message is counted,
//! so that its kind's messages are bounded and a shutdown can wait for them.
//!
//! While a message is [`Queued`], its mailbox is responsible for that count. When it leaves, the permit in its
//! [`Receipt`] takes the count over. The permit is settled once the message has been handled, forwarded to another
//! node or returned to its sender. A message that is dropped before that counts as lost.

use super::chain::Chain;
use super::mailbox::Mailbox;
use super::payload::{Message, Payload};
use leasehold_contract::EngineError;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{SemaphorePermit, oneshot};
use tracing::Span;

/// The outcome of a message on this node.
pub(super) enum Delivery {
    /// An ask has its reply, or a tell is in the mailbox.
    Done(Option<Payload>),
    /// The mailbox closed before the message started.
    Returned(Box<Message>),
}

/// The rare outcomes are boxed, so that every reply is small.
type Outcome = Result<Delivery, Box<EngineError>>;

pub(super) type ReplyChannel = oneshot::Sender<Outcome>;
pub(super) type ReplyReceiver = oneshot::Receiver<Outcome>;

/// The span of a message. It is `None` while spans are disabled, and boxed so that an envelope is small then.
#[derive(Default)]
pub(super) struct MessageSpan(Option<Box<Span>>);

impl MessageSpan {
    pub fn new(span: Span) -> Self {
        Self((!span.is_none()).then(|| Box::new(span)))
    }

    #[inline]
    pub fn in_scope<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = self.0.as_deref().map(Span::enter);
        work()
    }

    pub fn to_span(&self) -> Span {
        self.0.as_deref().cloned().unwrap_or_else(Span::none)
    }
}

/// Counts a message toward `messages_max` until its mailbox has accepted it.
pub(super) struct MessageCount<'a>(&'a Mailbox);

impl<'a> MessageCount<'a> {
    /// Returns `None` if the mailbox's kind is at its limit.
    #[inline]
    pub fn take(mailbox: &'a Mailbox) -> Option<Self> {
        let kind = &mailbox.kind;
        let has_room = kind.counters.begin_message(kind.options.messages_max as u64);
        // The message is counted even at the limit, and dropping the value undoes that.
        has_room.then_some(Self(mailbox))
    }
}

impl Drop for MessageCount<'_> {
    fn drop(&mut self) {
        self.0.kind.counters.end_message();
        self.0.kind.activity.note_change();
    }
}

/// The capacity that a sender has taken for one message.
pub(super) struct Reserved<'a> {
    pub count: MessageCount<'a>,
    /// A permit of the mailbox's `room`, if the sender has waited for one.
    pub room: Option<SemaphorePermit<'a>>,
    /// A permit of its `later_room`, if the method may reply late.
    pub later: Option<SemaphorePermit<'a>>,
}

/// A prepared message in a mailbox.
///
/// It has only what differs between two calls of a method, because it is copied several times. A reference to the
/// mailbox would also make the senders and the actor contend for the reference count.
pub(super) struct Queued {
    pub argument: Payload,
    /// The index of its method.
    pub method: usize,
    pub chain: Chain,
    pub span: MessageSpan,
    /// `None` for a tell.
    pub reply_to: Option<ReplyChannel>,
}

impl Queued {
    #[inline]
    pub fn new(message: Message, span: MessageSpan, reply_to: Option<ReplyChannel>) -> Self {
        Self { argument: message.argument, method: message.index, chain: message.chain, span, reply_to }
    }

    /// Returns true for an ask whose caller no longer waits.
    #[inline]
    pub fn is_abandoned(&self) -> bool {
        self.reply_to.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    /// Restores the whole message, for one that leaves this mailbox without running.
    pub fn into_envelope(self, mailbox: &Arc<Mailbox>) -> Envelope {
        let Self { argument, method: index, chain, span, reply_to } = self;
        let message = Message { method: mailbox.kind.methods[index].name.clone(), argument, index, chain };
        let mut receipt = Receipt::blank(mailbox);
        receipt.take_over(index, reply_to);
        Envelope { message, span, receipt }
    }
}

/// A message that has left its mailbox without running.
pub(super) struct Envelope {
    pub message: Message,
    pub span: MessageSpan,
    pub receipt: Receipt,
}

impl Envelope {
    /// Leaves the message's count to another mailbox of its kind.
    pub fn requeue(self) -> Queued {
        let Receipt { reply_to, mut permit, .. } = self.receipt;
        permit.count = Count::None;
        permit.settle();
        Queued::new(self.message, self.span, reply_to)
    }

    /// Sends an ask back to its caller, who looks for the next owner. A tell has no caller, so it is returned as
    /// `Some`.
    pub fn return_ask(mut self) -> Option<Self> {
        if self.receipt.reply_to.is_none() {
            return Some(self);
        }
        self.receipt.respond(Ok(Delivery::Returned(Box::new(self.message))));
        None
    }
}

/// The reply channel of a message, and the permit that counts it among the messages of its kind.
///
/// An actor uses one receipt for all its messages, so that they need no new reference to the mailbox.
pub(super) struct Receipt {
    /// `None` for a tell.
    pub reply_to: Option<ReplyChannel>,
    pub permit: MessagePermit,
    /// Only for a method that may reply late.
    pub later: Option<LaterSlot>,
}

impl Receipt {
    /// Returns a receipt that stands for no message.
    pub fn blank(mailbox: &Arc<Mailbox>) -> Self {
        Self { reply_to: None, permit: MessagePermit::uncounted(mailbox.clone()), later: None }
    }

    /// Fills a blank receipt with the capacity that was [`Reserved`] for a message, which has just left the mailbox.
    #[inline]
    pub fn take_over(&mut self, method: usize, reply_to: Option<ReplyChannel>) {
        self.reply_to = reply_to;
        self.permit.count = Count::Pending;
        self.permit.is_owed = true;
        let mailbox = &self.permit.mailbox;
        if mailbox.kind.methods[method].may_reply_late {
            self.later = Some(LaterSlot { mailbox: mailbox.clone(), tick: None });
        }
    }

    /// Returns true for an ask whose caller no longer waits.
    #[inline]
    pub fn is_abandoned(&self) -> bool {
        self.reply_to.as_ref().is_some_and(oneshot::Sender::is_closed)
    }

    /// Settles the message, and sends the outcome to its asker, if it has one. The receipt is then blank.
    #[inline]
    pub fn respond(&mut self, outcome: Outcome) {
        // Release the permit first, because the caller may need it for its next message.
        self.permit.is_owed = false;
        self.permit.release();
        self.later = None;
        if let Some(reply_to) = self.reply_to.take() {
            drop(reply_to.send(outcome));
        }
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
    count: Count,
    /// True from the time that the mailbox accepts the message until it is settled. If the permit is dropped in
    /// between, the message counts as lost.
    is_owed: bool,
}

/// The counter that a permit has raised.
#[derive(Clone, Copy)]
enum Count {
    None,
    Pending,
    /// The message is pending in an outbox.
    Outgoing,
    /// Its reply is being computed after the method has returned.
    Late,
}

impl MessagePermit {
    /// Returns a permit whatever the limit, for a call that has another bound.
    pub fn unbounded(mailbox: Arc<Mailbox>) -> Self {
        mailbox.kind.counters.begin_unlimited_message();
        Self { mailbox, count: Count::Pending, is_owed: false }
    }

    /// Returns the permit of a timer's or a stream's call, which is no message that a shutdown must wait for.
    pub const fn uncounted(mailbox: Arc<Mailbox>) -> Self {
        Self { mailbox, count: Count::None, is_owed: false }
    }

    /// Returns the permit of a message in an outbox, which takes no room from the messages to the sender's kind.
    pub fn outgoing(mailbox: Arc<Mailbox>) -> Self {
        mailbox.kind.counters.outgoing.fetch_add(1, Ordering::Relaxed);
        let mut permit = Self::unbounded(mailbox);
        permit.count = Count::Outgoing;
        permit
    }

    /// Records that the outbox has accepted the message.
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
        // A shutdown reads both numbers under this lock, and must count the message exactly once.
        let state = kind.activity.lock();
        kind.counters.late.fetch_add(1, Ordering::SeqCst);
        kind.counters.end_message();
        drop(state);

        self.count = Count::Late;
        kind.activity.note_change();
    }

    /// Lowers the counter that this permit has raised.
    #[inline]
    fn release(&mut self) {
        let kind = &self.mailbox.kind;
        match std::mem::replace(&mut self.count, Count::None) {
            Count::Pending => kind.counters.end_message(),
            Count::None => {}
            Count::Outgoing => {
                kind.counters.end_message();
                kind.counters.outgoing.fetch_sub(1, Ordering::Relaxed);
            }
            Count::Late => drop(kind.counters.late.fetch_sub(1, Ordering::SeqCst)),
        }
        kind.activity.note_change();
    }
}

impl Drop for MessagePermit {
    fn drop(&mut self) {
        // A shutdown reads both numbers under this lock, and must count the message exactly once.
        let activity = self.is_owed.then(|| self.mailbox.kind.activity.clone());
        let mut state = activity.as_ref().map(|activity| activity.lock());
        self.release();
        if let Some(state) = &mut state {
            state.dropped += 1;
        }
    }
}
