//! Delivers the one-way messages (tells) that a live actor sends to other actors, so that its methods need not wait.
//!
//! Each address has its own queue and its own task, so an unreachable address delays no other. The outbox belongs to
//! the mailbox, and the key's next mailbox waits until it is empty. So messages keep their order across instances.
//!
//! An address has one request under way at a time. A request to another node also carries the messages that wait behind
//! its first (`delivery/followers.rs`).

use super::delivery::{FollowerLimit, Mode, encode_followers};
use super::envelope::MessagePermit;
use super::errors::{full, has_not_run};
use super::mailbox::Mailbox;
use super::payload::Message;
use super::scope::{self, Code};
use super::target::Target;
use crate::cluster::protocol::MethodCall;
use crate::engine::EngineHandle;
use crate::shared::meters::table::Metric;
use futures::FutureExt;
use leasehold_contract::EngineResult;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tracing::{Instrument, Span};

/// The timeout of a message. `Target::send` starts no try in its last 3 seconds, so the retries last for 30.
const TIMEOUT: Duration = Duration::from_secs(33);

/// The unfinished messages of one key.
#[derive(Default)]
#[repr(C)]
pub(super) struct Outbox {
    /// True while `state` has a queue. Every tell checks this, so it needs no lock.
    is_busy: AtomicBool,
    state: Mutex<State>,
    /// Is notified when a message is finished.
    finished: Notify,
}

#[derive(Default)]
struct State {
    /// The number of the last accepted message.
    accepted: u64,
    queues: BTreeMap<Target, Queue>,
}

/// The messages to one address.
#[derive(Default)]
struct Queue {
    /// The numbers of those that wait for a commit, are queued, or are being sent.
    unfinished: BTreeSet<u64>,
    letters: VecDeque<Letter>,
    has_task: bool,
}

/// A message that an outbox has accepted.
pub(super) struct Letter {
    message: Message,
    /// The span of the method that has told it.
    span: Span,
    /// The time at which it was queued.
    queued_at: Duration,
    permit: MessagePermit,
    ticket: Ticket,
}

/// Keeps a message among the unfinished ones until it is dropped.
struct Ticket {
    mailbox: Arc<Mailbox>,
    to: Target,
    number: u64,
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let outbox = &self.mailbox.outbox;
        let mut state = outbox.state.lock();
        let Some(queue) = state.queues.get_mut(&self.to) else { return };
        queue.unfinished.remove(&self.number);
        if queue.unfinished.is_empty() {
            state.queues.remove(&self.to);
            outbox.is_busy.store(!state.queues.is_empty(), Ordering::Release);
        }
        outbox.finished.notify_waiters();
    }
}

impl Outbox {
    /// Returns the number of the last accepted message.
    pub fn accepted(&self) -> u64 {
        self.state.lock().accepted
    }

    /// Returns true if a message to this address with a number up to `last` is unfinished.
    pub fn owes(&self, to: &Target, last: u64) -> bool {
        let state = self.state.lock();
        state.queues.get(to).and_then(|queue| queue.unfinished.first()).is_some_and(|first| *first <= last)
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        !self.is_busy.load(Ordering::Acquire)
    }

    /// Returns the addresses to which a message is being sent.
    pub fn addresses(&self) -> Vec<Target> {
        self.state.lock().queues.iter().filter(|(_, queue)| queue.has_task).map(|(to, _)| to.clone()).collect()
    }

    /// Waits for a condition, which is checked whenever a message is finished.
    pub async fn until(&self, condition: impl Fn(&Self) -> bool) {
        loop {
            let finished = self.finished.notified();
            if condition(self) {
                return;
            }
            finished.await;
        }
    }

    /// Drops the queued messages at the node's end. They refer to the mailbox, and would keep it in memory.
    pub fn clear(&self) {
        let queues = std::mem::take(&mut self.state.lock().queues);
        self.is_busy.store(false, Ordering::Release);
        drop(queues);
    }

    /// Takes the next message to an address. If there is none, the caller's task must end.
    fn next(&self, to: &Target) -> Option<Letter> {
        let mut state = self.state.lock();
        let queue = state.queues.get_mut(to)?;
        queue.has_task = !queue.letters.is_empty();
        queue.letters.pop_front()
    }

    /// Takes up to `max` of the next messages to an address, and encodes them as followers.
    fn take_followers(&self, to: &Target, max: usize) -> (Vec<Letter>, Vec<MethodCall>) {
        let take = |queue: &mut Queue| queue.letters.drain(..max.min(queue.letters.len())).collect();
        let mut letters: Vec<_> = self.state.lock().queues.get_mut(to).map_or_default(take);
        let calls = encode_followers(letters.iter().map(|letter| (letter.span.clone(), &letter.message)));
        self.put_back(to, letters.split_off(calls.len()));
        (letters, calls)
    }

    /// Returns messages to the front of their queue.
    fn put_back(&self, to: &Target, letters: Vec<Letter>) {
        let mut state = self.state.lock();
        // The queue is gone only at the node's end. The letters are then dropped after the lock is released.
        let Some(queue) = state.queues.get_mut(to) else { return drop(state) };
        letters.into_iter().rev().for_each(|letter| queue.letters.push_front(letter));
    }
}

impl Letter {
    /// Accepts a message, unless its address has too many unfinished ones.
    pub fn accept(mailbox: &Arc<Mailbox>, to: Target, message: Message) -> EngineResult<Self> {
        let max = mailbox.kind.options.outbox;
        let mut state = mailbox.outbox.state.lock();
        let number = state.accepted + 1;
        let queue = state.queues.entry(to.clone()).or_default();
        if queue.unfinished.len() >= max {
            return Err(full("actor_outbox", max));
        }
        queue.unfinished.insert(number);
        state.accepted = number;
        mailbox.outbox.is_busy.store(true, Ordering::Release);
        drop(state);

        let ticket = Ticket { mailbox: mailbox.clone(), to, number };
        let permit = MessagePermit::outgoing(mailbox.clone());
        Ok(Self { message, span: Span::current(), queued_at: Duration::ZERO, permit, ticket })
    }

    /// Queues the message, and starts the task of its address unless that runs.
    pub fn send(mut self, engine: &Arc<EngineHandle>, mailbox: &Arc<Mailbox>) {
        self.permit.accept();
        self.queued_at = engine.env.clock.monotonic();
        let mut state = mailbox.outbox.state.lock();
        let queue = state.queues.entry(self.ticket.to.clone()).or_default();
        if std::mem::replace(&mut queue.has_task, true) {
            return queue.letters.push_back(self);
        }
        drop(state);

        let (owner, mailbox) = (engine.clone(), mailbox.clone());
        let task = async move {
            let deliver = scope::enter(mailbox.clone(), Code::Outbox, deliver(&owner, &mailbox, self));
            owner.env.terms.node_ended.unless(deliver).await;
        };
        engine.env.tasks.spawn_application(task.boxed());
    }
}

/// Sends a message, and then the others to its address.
async fn deliver(engine: &EngineHandle, mailbox: &Mailbox, first: Letter) {
    let outbox = &mailbox.outbox;
    let partition = first.ticket.to.partition(engine);
    let mut next = Some(first);
    let mut delivered_at = Duration::ZERO;
    let mut is_failing = false;
    let mut limit = FollowerLimit::new();
    while let Some(Letter { message, span, queued_at, permit, ticket }) = next {
        let to = &ticket.to;
        // After a failure, this message may be close to its timeout, which must not take later ones with it.
        let may_lead = !is_failing && engine.router.peer_of(partition).is_some();
        let (mut followers, calls) = outbox.take_followers(to, if may_lead { limit.0 } else { 0 });

        // The timeout starts again after each successful delivery, so a receiver that is only slow loses nothing.
        let began = queued_at.max(delivered_at);
        let sent = to.send(engine, &mut Some(message), &calls, Mode::Outbox, began, TIMEOUT).instrument(span).await;
        let accepted = sent.and_then(|answer| limit.note_answer(calls.len(), answer));

        match &accepted {
            Ok(accepted) => {
                delivered_at = engine.env.clock.monotonic();
                permit.settle();
                followers.drain(..*accepted).for_each(|letter| letter.permit.settle());
            }
            Err(error) => {
                // The followers may have arrived only if their leader may have, and are then never sent again.
                let lost_followers = if has_not_run(error) { 0 } else { followers.drain(..).count() };
                (0..=lost_followers).for_each(|_| mailbox.kind.count(Metric::LiveDroppedTells, ""));
                if !is_failing {
                    tracing::warn!(
                        from = %mailbox.target,
                        %to,
                        %error,
                        "a live actor's message is dropped and may be lost; further ones in a row are only counted"
                    );
                }
                drop(permit);
            }
        }
        is_failing = accepted.is_err();
        outbox.put_back(to, followers);
        // The ticket keeps the queue in the outbox until now, so no second task can have started.
        next = outbox.next(to);
    }
}
