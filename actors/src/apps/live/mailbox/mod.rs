//! The message queue of one live actor, shared between its senders and the task that runs it.
//!
//! Senders push envelopes, and the key's task pops them (`queue.rs`). A closed mailbox accepts nothing, so its senders
//! look for the key's owner again. Unlike the mailbox of a durable actor, this one exists only in memory.
//!
//! The mailbox outlives each [`Instance`](crate::apps::live::Instance) of its actor. An actor stops when it has been
//! idle for a while, unless a [`Keeper`] prevents that. When the partition moves, the queued messages are forwarded to
//! the key's next owner.

mod envelopes;
mod guards;
mod lending;
mod queue;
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
use super::preload::preload;
use super::target::Target;
use super::topics::Topics;
use crate::apps::flag::Flag;
use crate::apps::ownership_term::OwnershipTerm;
use crate::engine::EngineHandle;
use envelopes::Envelopes;
use lending::Lending;
use parking_lot::{Mutex, MutexGuard};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Waker;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};

/// The fields that every message touches come first, so that they share few cache lines. Their order keeps what the
/// task writes (the reference count and `queue`) away from what the senders write (`incoming`).
#[repr(C)]
pub(super) struct Mailbox {
    /// Whoever needs both this lock and that of `incoming` takes this one first.
    queue: Mutex<Queue>,
    pub engine: Arc<EngineHandle>,
    pub kind: Arc<Kind>,
    /// The period of this node's ownership of the partition to which the mailbox belongs.
    pub term: OwnershipTerm,
    /// Wakes the key's task, whatever it is waiting for.
    pub task: OnceLock<Waker>,
    /// True once the key's earlier owners have forwarded their messages, so that a sender need not wait for them.
    pub is_direct: AtomicBool,
    /// It is set under the lock of `incoming`.
    is_closed: AtomicBool,
    /// The number of [`Holder`]s. It changes only under the lock of the queue.
    holders: AtomicU32,
    pub target: Target,
    pub outbox: Outbox,
    incoming: Mutex<Incoming>,

    /// The steps of the handover, for which the key's next owner waits.
    pub progress: Progress,
    /// With `Incoming::spare_room`, one permit for each message that still fits. Senders wait for permits in order.
    pub room: Semaphore,
    /// One permit for each further call that may reply late, that is, after its method has returned.
    pub later_room: Semaphore,
    pub topics: Topics,
    /// The commits of the current instance, until its writes are settled.
    pub commits: Mutex<Option<Arc<Commits>>>,
    /// The error of the last start hook, until a later one succeeds.
    pub start_error: Mutex<Option<Box<str>>>,
    /// The stop hook's permit to run, which bounds the hooks that run at once.
    pub stop_turn: StopTurn,
    /// Is notified when the actor has stopped for its holders, and when the mailbox closes.
    stopped: Notify,
}

/// The progress of an actor's handover.
#[derive(Default)]
pub(super) struct Progress {
    /// Its queued messages have left.
    pub forwarded: Flag,
    /// Its stop hook has ended.
    pub stopped: Flag,
}

/// The part of a mailbox that its senders lock. What they write in a burst comes first, next to the lock.
#[derive(Default)]
#[repr(C)]
struct Incoming {
    /// The permits that no waiting sender needs. Passing them through `room` would cost a further lock.
    spare_room: u32,
    /// The senders that wait for a permit of `room`.
    waiting_senders: u32,
    /// True if the key's task has found no message, so that the next sender must wake it.
    is_awaited: bool,
    envelopes: Envelopes,
}

/// The part of a mailbox that its task locks for each call. Others rarely do.
#[derive(Default)]
#[repr(C)]
struct Queue {
    /// The envelopes that come before the incoming ones.
    batch: Envelopes,
    /// The permits of `room` that belong to envelopes which have left the batch.
    unreturned_room: u32,
    /// The number of [`Keeper`]s: subscriptions and late replies, which prevent an idle stop.
    keepers: u32,
    /// True if a keeper has been dropped since `pop` last found the queue empty.
    was_released: bool,
    /// True if the first envelope has already returned its permit to `room`.
    has_first_returned_room: bool,
    status: Status,
    /// The asks that the running call waits for, and those that wait for it. They reveal a deadlock.
    waits: Waits,
    lending: Lending,
    /// The keepers that are subscriptions, which also start the actor.
    subscribers: u32,
    /// The time at which the current instance started.
    started_at: Option<Duration>,
}

/// The current activity of the actor.
#[derive(Clone, Copy, Default)]
pub(super) enum Status {
    /// It is between two calls.
    #[default]
    Between,
    /// It is running a method or a hook.
    Running {
        method: CallName,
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

/// A method or a hook.
#[derive(Clone, Copy)]
pub(super) enum CallName {
    /// It holds the method's index.
    Method(usize),
    Hook(&'static str),
}

impl CallName {
    pub fn text(self, kind: &Kind) -> &str {
        match self {
            Self::Method(index) => &kind.methods[index].name,
            Self::Hook(name) => name,
        }
    }
}

impl Status {
    pub const fn running(method: CallName) -> Self {
        Self::Running { method, seen_at: None, is_logged: false }
    }
}

/// The result of [`Mailbox::pop`].
pub(super) enum Popped {
    Message,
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
    pub fn new(engine: Arc<EngineHandle>, kind: Arc<Kind>, target: Target, term: OwnershipTerm) -> Arc<Self> {
        Arc::new(Self {
            engine,
            target,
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
            is_closed: AtomicBool::new(false),
            holders: AtomicU32::new(0),
            stopped: Notify::new(),
            queue: Mutex::default(),
            incoming: Mutex::default(),
            kind,
        })
    }

    /// Returns a closed mailbox with these tells, so that this node can run them after the key has moved.
    pub fn extended(&self, tells: Vec<Envelope>) -> Arc<Self> {
        let mailbox = Self::new(self.engine.clone(), self.kind.clone(), self.target.clone(), self.term.extended());
        drop(self.task.get().map(|task| mailbox.task.set(task.clone())));
        mailbox.incoming.lock().envelopes = tells.into_iter().map(Envelope::requeue).collect();
        mailbox.is_closed.store(true, Ordering::Release);
        mailbox
    }

    /// Starts to load the fields that every message touches.
    #[inline]
    pub fn preload(&self) {
        preload(self, std::mem::offset_of!(Self, progress));
    }

    #[inline]
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    /// Returns true if a sender may queue this message without looking for the key's owner, or waiting for an earlier
    /// one. It also converts the message to the actor's types. `now` is the coarse time.
    #[inline(always)]
    pub fn admits_directly(&self, message: &mut Message, now: Duration) -> bool {
        let is_ending = self.kind.activity.phases.closed.is_set() || self.engine.env.terms.node_ended.is_set();
        let is_open = !is_ending && self.is_direct.load(Ordering::Acquire) && self.term.holds_at(now);
        is_open && self.kind.prepare(message).is_ok()
    }

    pub fn set_status(&self, status: Status) {
        self.queue().status = status;
    }

    /// Records the start of a hook, or of a call from a timer or a stream. No ask waits for those.
    pub fn begin_call(&self, method: CallName) {
        let mut queue = self.queue();
        queue.status = Status::running(method);
        queue.waits.chain = Chain::default();
    }

    /// Reads or changes the status. The second argument is the number of queued messages.
    pub fn inspect<T>(&self, read: impl FnOnce(&mut Status, usize) -> T) -> T {
        let mut queue = self.queue();
        let queued = queue.batch.len() + self.incoming.lock().envelopes.len();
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
    #[inline]
    pub fn cycle(&self, message: &Message) -> Option<String> {
        if message.chain.is_empty() {
            return None;
        }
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
