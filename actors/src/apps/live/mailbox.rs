//! The queue of one key, which its senders share with its task.
//!
//! A sender takes a permit from `room`, and pushes an envelope. The key's task pops it, and returns the permit. A
//! closed mailbox accepts nothing, so its senders look for the key's owner again. Unlike the mailbox of a durable
//! actor, this one exists only in memory.
//!
//! The mailbox outlives each [`Instance`](crate::apps::live::Instance) of its actor. An actor stops when it has been
//! idle for a while, unless a [`Keeper`] prevents that. When the partition moves, the queued messages are forwarded to
//! the key's next owner.

use super::envelope::Envelope;
use super::kind::Kind;
use super::payload::Message;
use super::target::Target;
use crate::apps::flag::Flag;
use crate::apps::ownership_term::OwnershipTerm;
use parking_lot::{Mutex, MutexGuard};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The room for envelopes that an empty mailbox keeps after a burst.
const KEPT_CAPACITY: usize = 64;

pub(super) struct Mailbox {
    pub kind: Arc<Kind>,
    pub target: Target,
    /// The period of this node's ownership of the partition to which the mailbox belongs.
    pub term: OwnershipTerm,
    /// The steps of the handover, for which the key's next owner waits.
    pub progress: Progress,
    /// True once the key's earlier owners have forwarded their messages, so that a sender need not wait for them.
    pub is_direct: AtomicBool,
    /// One permit for each message that still fits into the queue. Senders wait for permits in order.
    pub room: Semaphore,
    queue: Mutex<Queue>,
}

/// The progress of an actor's handover.
#[derive(Default)]
pub(super) struct Progress {
    /// Its queued messages have left.
    pub forwarded: Flag,
    /// Its stop hook has ended.
    pub stopped: Flag,
}

#[derive(Default)]
struct Queue {
    envelopes: VecDeque<Envelope>,
    /// True if the first envelope has already returned its permit to `room`.
    has_first_returned_room: bool,
    is_closed: bool,
    /// Wakes the key's task when a message arrives.
    waker: Option<Waker>,
    /// The number of [`Keeper`]s: subscriptions and late replies, which prevent an idle stop.
    keepers: u32,
    /// True if a keeper has been dropped since `pop` last found the queue empty.
    was_released: bool,
    status: Status,
}

/// The current activity of the actor.
#[derive(Clone, Default)]
pub(super) enum Status {
    /// It is between two calls.
    #[default]
    Between,
    /// It is running a method or a hook.
    Running {
        method: Cow<'static, str>,
        /// The time at which the task that looks for hung calls first saw this call.
        seen_at: Option<Duration>,
        /// True once the call has been reported as hung.
        is_logged: bool,
    },
    /// It has nothing to do before this time. Only a test node records this.
    Waiting(Option<Duration>),
    /// Its start hook has failed, and will run again.
    Retrying,
}

impl Status {
    pub const fn running(method: Cow<'static, str>) -> Self {
        Self::Running { method, seen_at: None, is_logged: false }
    }
}

/// The result of [`Mailbox::pop`].
pub(super) enum Popped {
    Envelope(Envelope),
    /// The first message may not start now.
    Blocked,
    Empty {
        is_closed: bool,
        /// True if a [`Keeper`] prevents an idle stop.
        is_kept: bool,
        /// True if a keeper was dropped, which restarts the idle time.
        was_released: bool,
    },
}

/// The sort of the first message in a mailbox that has no instance yet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FirstMessage {
    Ask,
    Tell,
}

impl Mailbox {
    pub fn new(kind: Arc<Kind>, key: Arc<str>, term: OwnershipTerm) -> Arc<Self> {
        Arc::new(Self {
            target: Target { kind: kind.name.clone(), key },
            term,
            progress: Progress::default(),
            is_direct: AtomicBool::new(false),
            room: Semaphore::new(kind.options.mailbox),
            queue: Mutex::new(Queue { envelopes: VecDeque::with_capacity(1), ..Queue::default() }),
            kind,
        })
    }

    /// Returns a closed mailbox with these tells, so that this node can run them after the key has moved.
    pub fn extended(&self, tells: Vec<Envelope>) -> Arc<Self> {
        let mailbox = Self::new(self.kind.clone(), self.target.key.clone(), self.term.extended());
        *mailbox.queue() = Queue { envelopes: tells.into(), is_closed: true, ..Queue::default() };
        mailbox
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    pub fn is_closed(&self) -> bool {
        self.queue().is_closed
    }

    /// Queues an envelope in the room of a permit. Returns its message if the mailbox is closed.
    #[inline]
    pub fn push(&self, room: SemaphorePermit<'_>, mut envelope: Envelope) -> Result<(), Message> {
        let mut queue = self.queue();
        if queue.is_closed {
            return Err(envelope.message);
        }
        room.forget();
        // A subscription is repeated until it succeeds, so it cannot be lost.
        if !matches!(envelope.message, Message::Subscribe(_)) {
            envelope.receipt.permit.accept();
        }
        queue.envelopes.push_back(envelope);
        wake(queue);
        Ok(())
    }

    /// Takes the first envelope if it may start or nobody waits for it. Otherwise the next push wakes the task.
    #[inline]
    pub fn pop(&self, context: &Context<'_>, may_start: bool) -> Popped {
        let mut queue = self.queue();
        if let Some(envelope) = self.pop_if(&mut queue, |first| may_start || first.receipt.is_abandoned()) {
            queue.status = Status::running(envelope.message.method());
            return Popped::Envelope(envelope);
        }

        queue.status = Status::Between;
        if !queue.envelopes.is_empty() {
            return Popped::Blocked;
        }
        queue.envelopes.shrink_to(KEPT_CAPACITY);
        queue.waker.get_or_insert_with(|| context.waker().clone());
        let was_released = std::mem::take(&mut queue.was_released);
        Popped::Empty { is_closed: queue.is_closed, is_kept: queue.keepers > 0, was_released }
    }

    /// Takes the first envelope if `condition` accepts it, and returns its room to the senders.
    #[inline]
    fn pop_if(&self, queue: &mut Queue, condition: impl FnOnce(&mut Envelope) -> bool) -> Option<Envelope> {
        let envelope = queue.envelopes.pop_front_if(condition)?;
        if !std::mem::take(&mut queue.has_first_returned_room) {
            self.room.add_permits(1);
        }
        Some(envelope)
    }

    /// Takes the first envelope, which fails because its actor cannot start.
    pub fn take_first(&self) -> Option<Envelope> {
        self.pop_if(&mut self.queue(), |_| true)
    }

    /// Returns the sort of the first message that somebody still wants. It stays queued, so that a handover can still
    /// forward it first, but it takes no room.
    pub fn poll_first(&self, context: &Context<'_>) -> Poll<FirstMessage> {
        loop {
            let mut queue = self.queue();
            if let Some(abandoned) = self.pop_if(&mut queue, |first| first.receipt.is_abandoned()) {
                drop(queue);
                abandoned.receipt.permit.settle();
                continue;
            }

            let Some(first) = queue.envelopes.front() else {
                queue.waker.get_or_insert_with(|| context.waker().clone());
                return Poll::Pending;
            };
            let first_message = if first.receipt.reply_to.is_some() { FirstMessage::Ask } else { FirstMessage::Tell };
            if !std::mem::replace(&mut queue.has_first_returned_room, true) {
                self.room.add_permits(1);
            }
            return Poll::Ready(first_message);
        }
    }

    /// Closes the mailbox if it is empty, and returns true in that case.
    pub fn retire(&self) -> bool {
        let mut queue = self.queue();
        queue.is_closed |= queue.envelopes.is_empty();
        queue.envelopes.is_empty()
    }

    /// Closes the mailbox. Returns asks to their callers, and collects the tells in their order.
    pub fn close(self: &Arc<Self>) -> Vec<Envelope> {
        let envelopes = {
            let mut queue = self.queue();
            queue.is_closed = true;
            std::mem::take(&mut queue.envelopes)
        };
        self.room.close();
        self.kind.forget(self);
        envelopes.into_iter().filter_map(Envelope::return_ask).collect()
    }

    pub fn set_status(&self, status: Status) {
        self.queue().status = status;
    }

    /// Reads or changes the status. The second argument is true if a message is queued.
    pub fn inspect<T>(&self, read: impl FnOnce(&mut Status, bool) -> T) -> T {
        let mut queue = self.queue();
        let has_messages = !queue.envelopes.is_empty();
        read(&mut queue.status, has_messages)
    }

    /// Prevents an idle stop until the result is dropped.
    pub fn keep(self: &Arc<Self>) -> Keeper {
        self.queue().keepers += 1;
        Keeper(self.clone())
    }
}

/// Releases the lock, and then wakes the key's task if it is waiting.
fn wake(mut queue: MutexGuard<'_, Queue>) {
    let waker = queue.waker.take();
    drop(queue);
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// Prevents an idle stop. The idle time starts again when it is dropped.
pub(super) struct Keeper(Arc<Mailbox>);

impl Drop for Keeper {
    fn drop(&mut self) {
        let mut queue = self.0.queue();
        queue.keepers -= 1;
        queue.was_released = true;
        wake(queue);
    }
}
