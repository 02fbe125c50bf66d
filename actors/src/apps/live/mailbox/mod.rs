//! The message queue of one live actor, shared between its senders and the task that runs it.
//!
//! A sender takes a permit from `room`, and pushes an envelope. The key's task pops it, and returns the permit. A
//! closed mailbox accepts nothing, so its senders look for the key's owner again. Unlike the mailbox of a durable
//! actor, this one exists only in memory.
//!
//! The mailbox outlives each [`Instance`](crate::apps::live::Instance) of its actor. An actor stops when it has been
//! idle for a while, unless a [`Keeper`] prevents that. When the partition moves, the queued messages are forwarded to
//! the key's next owner.

mod guards;
mod stop_turn;

pub(super) use guards::{Holder, Keeper};
pub(super) use stop_turn::{Away, StopTurn};

use super::StopReason;
use super::chain::{Chain, Waits};
use super::commits::Commits;
use super::envelope::Envelope;
use super::kind::Kind;
use super::outbox::Outbox;
use super::payload::Message;
use super::target::Target;
use super::topics::Topics;
use crate::apps::flag::Flag;
use crate::apps::ownership_term::OwnershipTerm;
use parking_lot::{Mutex, MutexGuard};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// An empty queue shrinks to this capacity, to free the memory of a backlog.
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
    /// One permit for each further call that may reply late, that is, after its method has returned.
    pub later_room: Semaphore,
    pub topics: Topics,
    pub outbox: Outbox,
    /// The commits of the current instance, until its writes are settled.
    pub commits: Mutex<Option<Arc<Commits>>>,
    /// The error of the last start hook, until a later one succeeds.
    pub start_error: Mutex<Option<Box<str>>>,
    /// The stop hook's permit to run, which bounds the hooks that run at once.
    pub stop_turn: StopTurn,
    /// Wakes the key's task, whatever it is waiting for.
    pub task: OnceLock<Waker>,
    /// The number of [`Holder`]s. It changes only under the lock of the queue.
    holders: AtomicU32,
    /// Is notified when the actor has stopped for its holders, and when the mailbox closes.
    stopped: Notify,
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
    /// The keepers that are subscriptions, which also start the actor.
    subscribers: u32,
    /// True if a keeper has been dropped since `pop` last found the queue empty.
    was_released: bool,
    status: Status,
    /// The asks that the running call waits for, and those that wait for it. They reveal a deadlock.
    waits: Waits,
    /// The time at which the current instance started.
    started_at: Option<Duration>,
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
    /// It has no instance, and starts none for now, even for a message.
    Paused,
    /// It has stopped for a [`Holder`].
    Held,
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

/// The reason to start an instance.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Demand {
    Ask,
    Tell,
    Subscriber,
}

impl Mailbox {
    pub fn new(kind: Arc<Kind>, key: Arc<str>, term: OwnershipTerm) -> Arc<Self> {
        Arc::new(Self {
            target: Target { kind: kind.name.clone(), key },
            term,
            progress: Progress::default(),
            is_direct: AtomicBool::new(false),
            room: Semaphore::new(kind.options.mailbox),
            later_room: Semaphore::new(kind.options.laters),
            topics: Topics::default(),
            outbox: Outbox::default(),
            commits: Mutex::default(),
            start_error: Mutex::default(),
            stop_turn: StopTurn::default(),
            task: OnceLock::new(),
            holders: AtomicU32::new(0),
            stopped: Notify::new(),
            queue: Mutex::new(Queue { envelopes: VecDeque::with_capacity(1), ..Queue::default() }),
            kind,
        })
    }

    /// Returns a closed mailbox with these tells, so that this node can run them after the key has moved.
    pub fn extended(&self, tells: Vec<Envelope>) -> Arc<Self> {
        let mailbox = Self::new(self.kind.clone(), self.target.key.clone(), self.term.extended());
        drop(self.task.get().map(|task| mailbox.task.set(task.clone())));
        *mailbox.queue() = Queue { envelopes: tells.into(), is_closed: true, ..Queue::default() };
        mailbox
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    pub fn is_closed(&self) -> bool {
        self.queue().is_closed
    }

    /// Queues an envelope, and uses up its `room` permit.
    ///
    /// Returns the message instead if the mailbox is closed, or if it is an ask that would deadlock (`chain.rs`).
    #[inline]
    pub fn push(&self, room: SemaphorePermit<'_>, mut envelope: Envelope) -> Result<(), Message> {
        let mut queue = self.queue();
        if queue.is_closed || queue.waits.cycle(&self.target, self.term.epoch, &envelope.message.chain).is_some() {
            return Err(envelope.message);
        }
        room.forget();
        envelope.receipt.permit.accept();
        queue.envelopes.push_back(envelope);
        wake(queue);
        Ok(())
    }

    /// Takes the first envelope if `may_start` is true, or if it is an ask whose caller has given up.
    ///
    /// If the queue is empty, the next push wakes the task.
    #[inline]
    pub fn pop(&self, context: &Context<'_>, may_start: bool) -> Popped {
        let mut queue = self.queue();
        if let Some(mut envelope) = self.pop_if(&mut queue, |first| may_start || first.receipt.is_abandoned()) {
            queue.status = Status::running(envelope.message.method.clone());
            queue.waits.chain = std::mem::take(&mut envelope.message.chain);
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

    /// Waits for a message, and returns whether it is an ask or a tell. Drops the asks whose callers have given up.
    ///
    /// The message stays queued while the actor starts, so that a handover can still forward it first. But it returns
    /// its permit to `room` now, so it no longer counts toward the mailbox's capacity.
    pub fn poll_first(&self, context: &Context<'_>) -> Poll<Demand> {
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
            let demand = if first.receipt.reply_to.is_some() { Demand::Ask } else { Demand::Tell };
            // Whoever waits for this message also waits for the start hook.
            queue.waits.chain = first.message.chain.clone();
            if !std::mem::replace(&mut queue.has_first_returned_room, true) {
                self.room.add_permits(1);
            }
            return Poll::Ready(demand);
        }
    }

    /// Closes the mailbox if nobody wants its actor, and returns true in that case.
    pub fn retire(&self, ignores_subscribers: bool) -> bool {
        let mut queue = self.queue();
        let is_unwanted =
            queue.envelopes.is_empty() && !self.is_held() && (ignores_subscribers || queue.subscribers == 0);
        queue.is_closed |= is_unwanted;
        is_unwanted
    }

    /// Closes the mailbox. Returns asks to their callers, and collects the tells in their order.
    pub fn close(self: &Arc<Self>) -> Vec<Envelope> {
        let envelopes = {
            let mut queue = self.queue();
            queue.is_closed = true;
            std::mem::take(&mut queue.envelopes)
        };
        self.room.close();
        self.later_room.close();
        self.stopped.notify_waiters();
        self.kind.forget(self);
        envelopes.into_iter().filter_map(Envelope::return_ask).collect()
    }

    pub fn set_status(&self, status: Status) {
        self.queue().status = status;
    }

    /// Records the start of a hook, or of a call from a timer or a stream. No ask waits for those.
    pub fn begin_call(&self, method: Cow<'static, str>) {
        let mut queue = self.queue();
        queue.status = Status::running(method);
        queue.waits.chain = Chain::default();
    }

    /// Reads or changes the status. The second argument is the number of queued messages.
    pub fn inspect<T>(&self, read: impl FnOnce(&mut Status, usize) -> T) -> T {
        let mut queue = self.queue();
        let queued = queue.envelopes.len();
        read(&mut queue.status, queued)
    }

    pub fn started_at(&self) -> Option<Duration> {
        self.queue().started_at
    }

    pub fn set_started_at(&self, time: Option<Duration>) {
        self.queue().started_at = time;
    }

    pub fn waits<T>(&self, change: impl FnOnce(&mut Waits) -> T) -> T {
        change(&mut self.queue().waits)
    }

    /// Names the cycle of asks that this message would close, if any.
    pub fn cycle(&self, message: &Message) -> Option<String> {
        self.queue().waits.cycle(&self.target, self.term.epoch, &message.chain)
    }

    pub fn commits(&self) -> Option<Arc<Commits>> {
        self.commits.lock().clone()
    }

    pub fn wake(&self) {
        self.task.get().inspect(|task| task.wake_by_ref());
    }

    /// Returns the reason why the instance must stop although it may have messages, if there is one.
    #[inline]
    pub fn interruption(&self) -> Option<StopReason> {
        if self.term.ended.is_set() {
            Some(StopReason::Moved)
        } else if self.kind.activity.phases.expired.is_set() {
            Some(StopReason::Shutdown)
        } else {
            self.is_held().then_some(StopReason::Operator)
        }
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
